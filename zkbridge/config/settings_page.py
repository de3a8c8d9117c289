"""docs/settings.md, made from the tables of flags and of keys.

`python -m zkbridge.config.settings_page > docs/settings.md` writes it anew; a test keeps the two equal.
"""

from collections.abc import Iterator

from zkbridge.config.check import report_of
from zkbridge.config.table.flags import FLAGS, Flag
from zkbridge.config.table.zoo_keys import KEYS, Outcome, ZooKey
from zkbridge.config.zoo_cfg import read_zoo_cfg

_SECRET = " Never shown."
_SAMPLE = """tickTime=2000
initLimit=5
dataDir=data
server.1=localhost:2888:3888;2181
autopurge.purgeInterval=1"""

_HEAD = """# Settings

A setting comes from the command line, else from the environment, else from the zoo.cfg that `--config` names, else
from [JVM flags](jvm-flags.md), else it has its default. With a zoo.cfg, a key that is absent has ZooKeeper's default;
without one, the defaults are friendlier. An unknown key or `ZKBRIDGE_` variable causes a warning that names the closest
known one (for keys, in the first 500 lines).

This page is made from the code (`python -m zkbridge.config.settings_page`).

## Flags and environment

`zkbridge serve` takes these; `zkbridge serve --help` has them in groups.

| flag | environment | key in a zoo.cfg | default | meaning |
|---|---|---|---|---|
"""

_KEYS_HEAD = """
## A zoo.cfg

`zkbridge serve --config zoo.cfg` takes a ZooKeeper server's file as it is. What becomes of each of its lines is said by
`zkbridge config check`, which starts nothing and ends with status 0 if a server would start:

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

Each key of ZooKeeper 3.9's administrator's guide, and each system property that its server reads, is in one of the
tables below. A key may stand with or without `zookeeper.` in front, which ZooKeeper takes on the command line of Java
only. A key that is in none of them is passed over with a warning. The second column says how a value is read:

- *whole number*: decimal, or hexadecimal after 0x. Any other value is refused.
- *true or false*: `yes` and `no` are accepted as well. Any other value is refused.
- *whole number or the default*: decimal, 0x for hexadecimal, a leading 0 for octal. Any other value means the default.
- *..., or else false* and *yes, or else no*: only the words named turn the setting on.
- *..., or else ignored*: any other value causes a warning, and the default applies.

An empty store type, `ssl.clientAuth`, `ssl.crl`, `ssl.ocsp` or `authProvider.N` is the same as no line. An empty
address to listen on is 127.0.0.1, as in Java. `enforce.auth.enabled` and `sessionRequireClientSASLAuth` refuse a value
such as `yes`, which ZooKeeper reads as false.

This accepts more than ZooKeeper does; [differences.md](differences.md#from-zookeeper-39) lists the cases.

One `server.N` line is a standalone server, with its client address in the line or in `clientPort`. If the file `myid`
in the data directory names another server, the line's client address is not this server's. With
`standaloneEnabled=false` it is a leader that others can join. Several lines are an ensemble: the same file starts each
of its servers, and `myid` says which one it is. A `dynamicConfigFile` is read, and no file of yours is ever written.

### Keys that work

| key | value | default in a file | meaning |
|---|---|---|---|
"""

_NO_EFFECT_HEAD = """
### Keys without an effect

The start says so, one line for each reason. An invalid value of such a key causes a warning.

| keys | why |
|---|---|
"""

_IGNORED_HEAD = """
### Keys that are ignored with a warning

They ask for a feature that is missing. The server starts without it and logs `config_key_ignored`.

| keys | what happens instead | values without a warning |
|---|---|---|
"""

_REFUSED_HEAD = """
### Keys that end the start

They promise what is not done yet. A server without TLS, say, is worse than none where somebody counts on it.

| keys | why | taken all the same |
|---|---|---|
"""


def settings_page() -> str:
    """The whole page."""
    report = report_of(read_zoo_cfg(_SAMPLE), "zoo.cfg", {}, None).text()
    parts = [_HEAD, *(_flag_row(flag) for flag in FLAGS), _KEYS_HEAD.format(sample=_SAMPLE, report=report)]
    parts += [_working_row(key) for key in KEYS if key.outcome is Outcome.WORKS]
    parts += [_NO_EFFECT_HEAD, *_rows_by_reason(Outcome.NO_EFFECT)]
    parts += [_IGNORED_HEAD, *_rows_by_reason(Outcome.IGNORED)]
    parts += [_REFUSED_HEAD, *_rows_by_reason(Outcome.REFUSED)]
    return "".join(parts)


def _flag_row(flag: Flag) -> str:
    name = f"`--{flag.name}`" + (f" {_cell(flag.metavar)}" if flag.metavar else f", `--no-{flag.name}`")
    default = flag.default + (f"; with a file {flag.file_default}" if flag.file_default else "")
    keys = ", ".join(f"`{key}`" for key in flag.zoo_keys)
    meaning = _cell(flag.meaning) + _SECRET * flag.is_secret
    return f"| {name} | `{flag.variable}` | {keys} | {_cell(default)} | {meaning} |\n"


def _working_row(key: ZooKey) -> str:
    kind = " or ".join(f"`{choice}`" for choice in key.choices) or key.kind.value
    kind += ", or else ignored" if key.is_lenient else ""
    return f"| `{key.name}` | {kind} | {_cell(key.default)} | {_cell(key.text)}{_SECRET * key.is_secret} |\n"


def _rows_by_reason(outcome: Outcome) -> Iterator[str]:
    groups: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for key in KEYS:
        if key.outcome is outcome:
            groups.setdefault((key.text, key.unless), []).append(f"`{key.name}`")
    for (reason, unless), names in groups.items():
        taken = ", ".join(f"`{value}`" for value in unless)
        yield f"| {', '.join(names)} | {_cell(reason)} |" + ("\n" if outcome is Outcome.NO_EFFECT else f" {taken} |\n")


def _cell(text: str) -> str:
    return text.replace("|", "\\|").replace("*", "\\*") if "`" not in text else text


if __name__ == "__main__":
    print(settings_page(), end="")
