"""Converts flags, environment variables, a zoo.cfg and JVM flags into one validated `Config`.

- `table.settings` declares every setting. Add a new one there.
- `model` defines `Config`, and `load` builds it. Start reading at `load.load_config`.
- `zoo_cfg`, `zoo_cfg_files` and `launch` parse the inputs, and `sources` applies their precedence.
- `access`, `addresses`, `ensemble`, `external_etcd`, `monitoring`, `quorum`, `sasl` and `tls` each read one subject.
- `check` writes the report of `zkbridge config check`, and `settings_page` writes docs/settings.md.

This package imports the pure packages, but not `server`, `admin` or `zkbridge.tls`.
"""
