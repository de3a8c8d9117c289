"""Converts flags, environment variables, a zoo.cfg and JVM flags into one validated `Config`.

- `table`: the declarations of all settings. Add a new setting to `table.settings`.
- `model`: the class `Config`.
- `load`: the function `load_config`, which builds a `Config`. Start reading there.
- `zoo_cfg`, `zoo_cfg_files`, `launch`: the parsers of the inputs.
- `sources`: the order of precedence among the inputs.
- `access`, `addresses`, `ensemble`, `external_etcd`, `monitoring`, `quorum`, `sasl`, `tls`: one topic's settings each.
- `check`: the report of `zkbridge config check`.
- `settings_page`: the generator of docs/settings.md.

This package may import the packages that do no I/O, but not `server`, `admin` or `zkbridge.tls`.
"""
