"""The subcommands of `zkbridge`, one module each, and the container image's entry point (`image`). Start with `serve`.

`zkbridge.cli` imports only the subcommand that runs. These modules may import `config` at the top, but import `server`
and `etcdcore` only inside functions, so that `--help` and usage errors are fast.
"""
