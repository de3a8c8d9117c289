"""Converts flags, environment variables, a zoo.cfg and JVM flags into one validated `Config`.

- `table.settings` declares every setting. Add a new setting there.
- `model` defines `Config`, and `load` builds it. Start reading at `load.load_config`.
- `zoo_cfg`, `zoo_cfg_files` and `launch` parse the inputs, and `sources` decides which input takes precedence.
- `access`, `addresses`, `ensemble`, `external_etcd`, `monitoring`, `quorum`, `sasl` and `tls` each read the settings of
  one topic.
- `check` writes the report of `zkbridge config check`, and `settings_page` writes docs/settings.md.

This package may import the packages that do no I/O, but not `server`, `admin` or `zkbridge.tls`.
"""
