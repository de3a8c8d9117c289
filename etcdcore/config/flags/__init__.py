"""Every flag of etcd 3.6, and the conversion of a command line, the environment or a file to a `ServerConfig`.

Start with `table`, which lists each flag and its effect in etcdcore. `values` parses values as Go's flag package does.
`command_line` reads the flags and the environment, `config_file` reads the file, and `settings` builds the result.
`usage` and `docs_page` generate `--help` and the tables of docs/etcdcore.md. The package imports only `config` and the
shared modules.

Invariants:
1. Every flag of `etcd --help` is known. A flag that does not work as in etcd causes a warning or an error.
2. A setting has one source. Setting both a flag and its environment variable is an error. A configuration file
   overrides all flags and variables.
"""
