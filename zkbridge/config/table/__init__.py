"""The declarations of all settings and zoo.cfg keys. Start with `settings`.

- `settings` declares every setting that has an effect, using the classes in `setting`.
- `unused_keys` declares the zoo.cfg keys that have no effect or prevent startup, using the classes in `key`.
- `flags` and `zoo_keys` index those two tables by flag and by zoo.cfg key.

This package imports nothing else from `config` and does no I/O.
"""
