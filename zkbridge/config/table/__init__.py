"""The declarations of all settings and zoo.cfg keys.

- `settings`: the table of all settings that have an effect. Start reading there.
- `unused_keys`: the table of the zoo.cfg keys that have no effect or prevent startup.
- `setting`, `key`: the classes of the entries in those two tables.
- `flags`, `zoo_keys`: indexes by command-line flag and by zoo.cfg key.

This package imports nothing else from `config` and does no I/O.
"""
