"""The `etcdcore` command and its subcommands. Start with `main`."""
