"""Generates docs/settings.md from the tables of settings and unused keys.

Run `python -m zkbridge.config.settings_page > docs/settings.md` after a change. A test checks that the page is current.
"""

from collections.abc import Iterator
from typing import Any

from zkbridge.config.check import report_of
from zkbridge.config.table.flags import flag_of
from zkbridge.config.table.key import Outcome
from zkbridge.config.table.setting import INT32_MAX, Choice, Number, Setting
from zkbridge.config.table.settings import SECTIONS
from zkbridge.config.table.unused_keys import UNUSED_KEYS
from zkbridge.config.zoo_cfg import read_zoo_cfg

_SAMPLE = """tickTime=2000
initLimit=5
dataDir=data
server.1=localhost:2888:3888;2181
autopurge.purgeInterval=1"""

_HEAD = """# Settings

`zkbridge serve` takes each setting from the first of these sources that has it:

1. the command-line flag;
2. the flag's environment variable;
3. the zoo.cfg that `--config` names;
4. [JVM flags](jvm-flags.md);
5. the default.

With a zoo.cfg, an absent key has ZooKeeper's default. Without one, a few defaults are more convenient for development;
the tables show both. An unknown key or `ZKBRIDGE_` variable causes a warning that suggests the closest known one (for
keys, in the first 500 lines of the file).

`python -m zkbridge.config.settings_page` generates this page from `zkbridge/config/table/`.

## A zoo.cfg

`zkbridge serve --config zoo.cfg` reads a ZooKeeper server's file unchanged. `zkbridge config check` reports the effect
of each line without starting a server. It exits with status 0 if a server would start:

<!-- file: zoo.cfg -->
```text
{sample}
```

```sh
zkbridge config check zoo.cfg
```

```text
{report}
```

The tables below list every key in ZooKeeper 3.9's administrator's guide and every system property that its server
reads. A key may have the prefix `zookeeper.`, which ZooKeeper accepts only in JVM flags. The file may also set the keys
that ZooKeeper reads only from JVM flags, such as `jute.maxbuffer`. [differences.md](differences.md#from-zookeeper-39)
lists the other cases in which zkbridge accepts more than ZooKeeper.

One `server.N` line describes a standalone server, whose client address is in that line or in `clientPort`. If the file
`myid` in the data directory names another server, the line's client address is not used. With
`standaloneEnabled=false`, the server is the leader of an ensemble that others can join. Several lines describe an
ensemble: all servers use the same file, and `myid` selects each server's line. The server never writes to a
configuration file.

## Keys that work

This section lists all settings, including those that have only a flag. The column "value" gives the syntax of the key:

| value | accepted in a zoo.cfg | any other value |
|---|---|---|
| whole number | decimal, or hexadecimal after `0x` | is an error |
| whole number or the default | decimal, hexadecimal after `0x`, or octal after `0` | selects the default |
| true or false | `true`, `false`, `yes` and `no` | is an error |
| ..., or else false; yes, or else no | the words shown enable the setting | disables it |
| ..., or else ignored | the values shown | causes a warning and selects the default |

- `enforce.auth.enabled` and `sessionRequireClientSASLAuth` reject values such as `yes`, which ZooKeeper reads as false.
- An empty store type, `ssl.clientAuth`, `ssl.crl`, `ssl.ocsp` or `authProvider.N` counts as absent.
- An empty listen address means 127.0.0.1, as in Java.
- A flag without an argument is a switch. Its `--no-` form disables it, and its variable is `true` or `false`.
"""

_SECTION_HEAD = """
### {title}

| flag and variable | key | value | default | meaning |
|---|---|---|---|---|
"""

_NO_EFFECT_HEAD = """
## Keys without an effect

The server logs these keys at startup, one line for each reason. An invalid value causes a warning.

| keys | reason |
|---|---|
"""

_IGNORED_HEAD = """
## Keys that are ignored with a warning

These keys request a missing feature. The server starts without the feature and logs `config_key_ignored`.

| keys | behaviour | values without a warning |
|---|---|---|
"""

_REFUSED_HEAD = """
## Keys that prevent startup

These keys request a protection that is not implemented. An operator may rely on it, so the server refuses to start.

| keys | reason | accepted values |
|---|---|---|
"""


def settings_page() -> str:
    """Returns the Markdown text of docs/settings.md."""
    report = report_of(read_zoo_cfg(_SAMPLE), "zoo.cfg", {}, None).text()
    parts = [_HEAD.format(sample=_SAMPLE, report=report)]
    for title, settings in SECTIONS.items():
        parts += [_SECTION_HEAD.format(title=title), *map(setting_row, settings)]
    parts += [_NO_EFFECT_HEAD, *_rows_by_reason(Outcome.NO_EFFECT)]
    parts += [_IGNORED_HEAD, *_rows_by_reason(Outcome.IGNORED)]
    parts += [_REFUSED_HEAD, *_rows_by_reason(Outcome.REFUSED)]
    return "".join(parts)


def setting_row(setting: Setting[Any]) -> str:
    """Returns the Markdown table row of one setting."""
    flag = setting.flag and f"`{setting.flag}`, `{flag_of(setting).variable}`"
    key = setting.key and f"`{setting.key}`"
    meaning = _cell(setting.help)
    if setting.overrides is not None:
        meaning += f" Overrides `{setting.overrides.key}`."
    if setting.is_secret:
        meaning += " Masked in all output."
    return f"| {flag} | {key} | {_accepted_values(setting)} | {_cell(setting.shown_default)} | {meaning} |\n"


def _accepted_values(setting: Setting[Any]) -> str:
    text = setting.kind.value if setting.key else ""
    if isinstance(setting, Choice):
        text = " or ".join(f"`{choice}`" for choice in setting.choices)
    elif isinstance(setting, Number) and setting.most < INT32_MAX:
        text = f"{text or 'whole number'} ({setting.least} to {setting.most})"
    elif isinstance(setting, Number):
        text = (text or "whole number") + (f" (at least {setting.least})" if setting.least > 0 else "")
    if isinstance(setting, Number) and setting.is_clamped and setting.least >= 0:
        text += f"; in a zoo.cfg, less than {setting.least} counts as {setting.least}"
    return text + (", or else ignored" if setting.is_lenient else "")


def _rows_by_reason(outcome: Outcome) -> Iterator[str]:
    groups: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for key in UNUSED_KEYS:
        if key.outcome is outcome:
            groups.setdefault((key.text, key.unless), []).append(f"`{key.name}`")
    for (reason, unless), names in groups.items():
        taken = ", ".join(f"`{value}`" for value in unless)
        yield f"| {', '.join(names)} | {_cell(reason)} |" + ("\n" if outcome is Outcome.NO_EFFECT else f" {taken} |\n")


def _cell(text: str) -> str:
    return text.replace("|", "\\|").replace("*", "\\*") if "`" not in text else text


if __name__ == "__main__":
    print(settings_page(), end="")
