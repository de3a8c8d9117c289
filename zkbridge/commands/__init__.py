"""The subcommands of `zkbridge`, one module each, and the container image's entry point (`image`). Start with `serve`.

To keep `--help` and usage errors fast, only the subcommand that runs is imported. For the same reason, these modules
import `zkbridge.server` and `etcdcore` only inside functions. They may import `zkbridge.config` at module level.
"""
