"""The `etcdcore` command and its subcommands. Start with `main`. It may import every other package of etcdcore."""
