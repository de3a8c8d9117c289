"""Every flag of etcd 3.6, and the conversion of a command line, the environment or a file to a `ServerConfig`.

- `table`: each flag and its effect in etcdcore. Start reading here.
- `values`: parsers for flag values, compatible with Go's flag package.
- `command_line`: the parser for the command line and the environment.
- `config_file`: the reader of the configuration file.
- `settings`: the construction of the `ServerConfig`.
- `usage`, `docs_page`: generators for `--help` and for the tables of docs/etcdcore.md.

The package imports only `config` and etcdcore's small shared modules.

Invariants:
1. Every flag of `etcd --help` is known. A flag that does not work as in etcd causes a warning or an error.
2. A setting has one source. Setting both a flag and its environment variable is an error. A configuration file
   overrides all flags and variables.
"""
