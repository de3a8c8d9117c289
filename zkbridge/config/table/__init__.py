"""The declarations of all settings and zoo.cfg keys. Start with `settings`.

- `settings`: every setting that has an effect, declared once with the classes in `setting`.
- `unused_keys`: the zoo.cfg keys that have no effect, are ignored or are refused, built on `key`.
- `flags` and `zoo_keys`: lookups by flag and by key, derived from those two tables.

This package imports nothing else from `config` and does no I/O.
"""
