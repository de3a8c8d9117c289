"""Parses a zoo.cfg and classifies each line as accepted, ignored or refused, using the keys in `config.table`.

ZooKeeper's parser stores a key that it does not know as the system property `zookeeper.<key>`. ZooKeeper's guide and
JVM flags spell such keys with that prefix, so this parser accepts every key with and without the prefix.

Source: ZooKeeper QuorumPeerConfig.parseProperties.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from etcdcore.masking import MASK, mask_text, resembles_secret
from etcdcore.spelling import closest, did_you_mean
from zkbridge.config.table.flags import FLAGS
from zkbridge.config.table.key import Kind, Outcome, ZooKey
from zkbridge.config.table.setting import INT32_MAX
from zkbridge.config.table.zoo_keys import KEY_MASKER, KEYS, find_key
from zkbridge.protocol.properties import Property, parse_properties

__all__ = [
    "HAS_NO_EFFECT",
    "Entry",
    "ZooCfg",
    "entry_of",
    "is_about_members",
    "is_off",
    "java_int",
    "read_boolean",
    "read_number",
    "read_zoo_cfg",
    "with_properties",
]

PREFIX: Final = "zookeeper."
_INT64_MAX: Final = 2**63 - 1
HAS_NO_EFFECT: Final = "has no effect"
"""The phrase by which `config check` recognizes a warning about an ignored line."""
_UNKNOWN: Final = "this key is unknown and is ignored"
_SUGGESTION_LINES_MAX: Final = 500
"""The number of lines at the start of a zoo.cfg in which an unknown key gets a "did you mean" suggestion.

The limit saves time on a huge file, which is rarely a real zoo.cfg: each suggestion takes milliseconds.
"""
_EMPTY_IS_UNSET: Final = ("ssl.", "authProvider", "admin.")
"""Prefixes of the keys whose empty value ZooKeeper treats as absent. For other keys an empty value has a meaning."""


@dataclass(frozen=True, slots=True)
class Entry:
    """One zoo.cfg line or JVM system property, with the result of validating it."""

    line: int
    written: str = field(repr=False)
    """The key as the user spelled it."""
    name: str = field(repr=False)
    """The key without the prefix `zookeeper.`."""
    value: str = field(repr=False)
    key: ZooKey | None
    """The declaration of this zoo.cfg key; None if the key is unknown or the entry is ignored."""
    refusal: str = ""
    """An error message that prevents startup, or "". The message does not repeat the key."""
    warning: str = ""
    """A warning to log at startup, or "". The message does not repeat the key."""
    shown_key: str = ""
    """The key for display. It is masked if it may really be a password that follows a stray line break.
    """
    origin: str = ""
    """The environment variable and script that set this system property; empty for a zoo.cfg line."""

    @property
    def shown_value(self) -> str:
        """The value for display, with any secret masked."""
        if self.value and self.shown_key != self.written:
            return MASK
        return KEY_MASKER.value(self.name, self.value)

    @property
    def is_zookeepers_form(self) -> bool:
        """True if the key is spelled as ZooKeeper requires, with or without the prefix `zookeeper.`.

        For example, ZooKeeper requires `skipACL` in a zoo.cfg, but `zookeeper.skipACL` in a system property. zkbridge
        accepts both spellings from both sources.
        """
        is_bare = self.key is not None and self.key.is_bare
        has_prefix = self.written.startswith(PREFIX)
        return has_prefix != is_bare if self.origin else not has_prefix and not is_bare


@dataclass(frozen=True, slots=True)
class ZooCfg:
    """A parsed and validated zoo.cfg, possibly merged with JVM system properties.

    `settings` maps each valid key to its unparsed value. `refusals` are errors that prevent startup. Each message in
    `refusals` and `warnings` has the form `key: reason`. `notes` are log messages about keys that have no effect.
    """

    settings: dict[str, str] = field(repr=False)
    refusals: tuple[str, ...]
    warnings: tuple[str, ...]
    members: dict[str, str] = field(default_factory=dict)
    """The trimmed values of the membership keys: `server.N`, `group.N`, `weight.N` and `version`."""
    notes: tuple[str, ...] = ()
    entries: tuple[Entry, ...] = ()
    """All parsed settings: the JVM system properties in the JVM's order, then the zoo.cfg lines in file order."""
    winners: dict[str, Entry] = field(default_factory=dict)
    """Maps each key to the zoo.cfg line or JVM system property that determines the key's value."""
    shown_text: str | None = ""
    """The file's text with its secrets masked; None if there are only system properties and no file."""
    launch_refusals: tuple[str, ...] = ()
    """Errors in launch scripts and JVM flags that prevent startup.

    `launch_warnings` and `launch_notes` hold the warnings and informational messages from the same inputs.
    """
    launch_warnings: tuple[str, ...] = ()
    launch_notes: tuple[str, ...] = ()

    def locate(self, message: str, path: str) -> str:
        """Prepares a message of the form `path: key: reason` for display, and masks the secrets in it.

        If a JVM flag set the key, `path` is replaced by the variable or script that set the flag.
        """
        entry = self.winners.get(message.removeprefix(f"{path}: ").partition(": ")[0].removeprefix(PREFIX))
        if entry is not None and entry.shown_value not in (entry.value, MASK):
            message = message.replace(repr(entry.value.strip()), repr(entry.shown_value))
        if entry is not None and entry.origin and message.startswith(f"{path}: "):
            message = entry.origin + message.removeprefix(path)
        return mask_text(message)


def read_zoo_cfg(text: str) -> ZooCfg:
    """Parses and validates the text of a zoo.cfg. Raises ValueError if it is not in Java's properties syntax."""
    entries: list[Entry] = []
    for one in parse_properties(text):
        # A password that has slipped onto a line of its own reads as an unknown key.
        follows_secret = bool(entries) and not entries[-1].value and KEY_MASKER.is_secret(entries[-1].name)
        entries.append(entry_of(one, is_key_shown=bool(one.value.strip("= ")) and not follows_secret))
    members = {one.name: one.value.strip() for one in entries if is_about_members(one.name)}
    return replace(_merged(entries), members=members, shown_text=_shown_text(text, entries))


def with_properties(zoo_cfg: ZooCfg | None, properties: Sequence[Entry]) -> ZooCfg:
    """Merges JVM system properties into a zoo.cfg. The file's lines take precedence."""
    if zoo_cfg is None:
        return replace(_merged(properties), shown_text=None)
    merged = _merged([*properties, *zoo_cfg.entries])
    # Errors about the dynamic configuration file belong to no entry, so the merge has dropped them.
    of_entries = set(_merged(zoo_cfg.entries).refusals)
    further = [text for text in zoo_cfg.refusals if text not in of_entries]
    return replace(
        merged, members=zoo_cfg.members, refusals=(*merged.refusals, *further), shown_text=zoo_cfg.shown_text
    )


def _merged(entries: Sequence[Entry]) -> ZooCfg:
    """Builds a ZooCfg from zoo.cfg lines and system properties. If a key is repeated, its last entry takes effect.

    There is one exception. An entry that ZooKeeper would ignore, because of a wrong or missing `zookeeper.` prefix,
    does not override a system property that ZooKeeper would honor.
    """
    winners: dict[str, Entry] = {}
    for entry in entries:
        earlier = winners.get(entry.name)
        if earlier is None or earlier.key is None:
            winners[entry.name] = entry
        elif entry.key is None or (earlier.origin and earlier.is_zookeepers_form and not entry.is_zookeepers_form):
            continue
        elif _contradicts(earlier, entry):
            refusal = f"contradicts line {earlier.line}, which is the one that ZooKeeper reads; keep one of the two"
            winners[entry.name] = replace(entry, refusal=refusal)
        else:
            winners[entry.name] = entry
    last = winners.values()
    return ZooCfg(
        settings={one.name: one.value.strip() for one in last if one.key and not one.refusal and not _is_unset(one)},
        refusals=tuple(f"{one.shown_key}: {one.refusal}" for one in last if one.refusal),
        warnings=tuple(f"{one.shown_key}: {one.warning}" for one in last if one.warning),
        notes=tuple(_notes(last)),
        entries=tuple(entries),
        winners=winners,
    )


def _contradicts(earlier: Entry, later: Entry) -> bool:
    """Returns True if two entries for one access-control key conflict, so that neither can safely be chosen.

    They conflict if their values differ and ZooKeeper would ignore `later` because of a wrong or missing `zookeeper.`
    prefix. ZooKeeper would then use `earlier`, whereas this server normally uses the last entry.
    """
    is_about_access = later.key is not None and (later.key.restricts or later.key.grants)
    is_other_value = earlier.value.strip() != later.value.strip()
    return is_about_access and is_other_value and earlier.is_zookeepers_form and not later.is_zookeepers_form


def _is_unset(entry: Entry) -> bool:
    """Returns True if the entry's value is empty and its key treats an empty value as absent."""
    key = entry.key
    if key is None or entry.value.strip() or not entry.name.startswith(_EMPTY_IS_UNSET):
        return False
    return key.kind is Kind.WORD or key.outcome in (Outcome.REFUSED, Outcome.IGNORED)


def _shown_text(text: str, entries: Sequence[Entry]) -> str:
    """Returns the zoo.cfg text with its secrets masked. A comment that may contain a secret is masked too."""
    lines = re.findall(r"[^\r\n]*(?:\r\n|\r|\n)|[^\r\n]+", text)
    shown = [f"# {MASK}\n" if resembles_secret(line) or mask_text(line) != line else line for line in lines]
    for entry in entries:
        end = entry.line
        while end < len(lines) and (line := lines[end - 1].rstrip("\r\n")) and (len(line) - len(line.rstrip("\\"))) % 2:
            end += 1
        span = slice(entry.line - 1, end)
        if (entry.shown_key, entry.shown_value) == (entry.written, entry.value):
            shown[span] = lines[span]
        else:
            shown[span] = [f"{entry.shown_key}={entry.shown_value}\n"] + [""] * (end - entry.line)
    return "".join(shown)


def is_about_members(name: str) -> bool:
    """Returns True for `server.N`, `group.N`, `weight.N` and `version`: the keys of a dynamic configuration file."""
    return (name.startswith(("server.", "group", "weight")) and name != "server.realm") or name == "version"


def is_off(value: str) -> bool:
    """Returns True if a value is empty or any spelling of false."""
    return value.strip("'\" ").lower() in ("", "false", "no", "off", "0")


def entry_of(one: Property, *, is_key_shown: bool) -> Entry:
    """Validates one zoo.cfg line or system property.

    Pass `is_key_shown=False` if the key may really be a password, such as one after a stray line break. Messages then
    mask the key, unless it is a known key or resembles one.
    """
    written = one.key.strip()
    name = written.removeprefix(PREFIX)
    entry = Entry(one.line, written, name, one.value, find_key(name))
    shown_key = KEY_MASKER.name(written) if entry.key is None or entry.key.name != name else written
    if entry.key is None:
        meant = _meant_key(name) if one.line <= _SUGGESTION_LINES_MAX else None
        if meant is None and not is_key_shown and shown_key == written:
            return replace(entry, shown_key=MASK, warning=f"line {one.line} is not a known key with a value")
        return replace(entry, shown_key=shown_key, warning=_UNKNOWN + did_you_mean(meant))
    refusal, warning = ("", "") if _is_unset(entry) else _validate(entry.key, one.value.strip())
    return replace(entry, shown_key=shown_key, refusal=refusal, warning=warning)


def _meant_key(name: str) -> str | None:
    """Returns a "did you mean" suggestion for an unknown zoo.cfg key, or None.

    If the name resembles a command-line flag, the suggestion is the flag's zoo.cfg key, or the flag if it has no key.
    """
    aliases = {flag.name: flag.zoo_key or f"the flag --{flag.name}" for flag in FLAGS}
    return closest(name, (key.name for key in KEYS), aliases)


def _validate(key: ZooKey, value: str) -> tuple[str, str]:
    """Validates a key's value. Returns the error and the warning, each empty if there is none."""
    if value in key.unless or value.lower() in key.unless:
        return "", ""
    if key.outcome is Outcome.REFUSED:
        return key.text, ""
    if key.outcome is Outcome.IGNORED:
        return "", f"{HAS_NO_EFFECT}: {key.text}"
    fault = _fault(key, value)
    if not fault:
        return "", _fallback(key, value)
    if key.outcome is Outcome.NO_EFFECT or key.is_lenient:
        return "", f"{fault}; the line {HAS_NO_EFFECT}"
    return fault, ""


def _fault(key: ZooKey, value: str) -> str:
    """Returns the reason why a value does not have the key's syntax, or "" if the value is acceptable."""
    match key.kind:
        case Kind.INT | Kind.LONG if read_number(key.kind, value) is None:
            return f"{value!r}, expected a whole number"
        case Kind.BOOL if read_boolean(key.kind, value) is None:
            return f"{value!r}, expected true or false"
        case Kind.CHOICE | Kind.WORD if (value.lower() if key.kind is Kind.WORD else value) not in key.choices:
            return f"{value!r} is not a known value; use {' or '.join(key.choices)}"
        case Kind.TRUE if key.restricts and value.lower() != "true" and not is_off(value):
            return f"{value!r} would count as false and leave the server open; write true or false, without quotes"
        case _:
            return ""


def _fallback(key: ZooKey, value: str) -> str:
    """Returns a warning if a malformed `value` counts as the default or as false, and "" otherwise."""
    match key.kind:
        case Kind.PROPERTY_INT if key.outcome is Outcome.WORKS and read_number(key.kind, value) is None:
            return f"{value!r} is not a whole number, so the default applies, as in ZooKeeper"
        case Kind.TRUE | Kind.TRUE_OR_YES if not read_boolean(key.kind, value) and value.lower() not in ("false", "no"):
            return f"{value!r} is not `true`, so it counts as false, as in ZooKeeper"
        case Kind.YES if value not in ("yes", "no"):
            return f"{value!r} is not `yes`, so it counts as no, as in ZooKeeper"
        case _:
            return ""


def read_boolean(kind: Kind, text: str) -> bool | None:
    """Parses a boolean in the syntax of `kind`. Returns None if the text is malformed."""
    match kind:
        case Kind.YES:
            return text == "yes"
        case Kind.TRUE:
            return text.lower() == "true"
        case Kind.TRUE_OR_YES:
            return text.lower() in ("true", "yes")
        case _:
            assert kind is Kind.BOOL, kind
            return {"true": True, "yes": True, "false": False, "no": False}.get(text.lower())


def read_number(kind: Kind, text: str) -> int | None:
    """Parses an integer in the syntax of `kind`. Returns None if the text is malformed or out of range."""
    assert kind in (Kind.INT, Kind.LONG, Kind.PROPERTY_INT), kind
    if kind is Kind.PROPERTY_INT:
        return java_int(text)
    if re.fullmatch(r"[+-]?(\d+|0[xX][0-9a-fA-F]+)", text) is None:
        return None
    number = int(text, 16 if "x" in text.lower() else 10)
    most = _INT64_MAX if kind is Kind.LONG else INT32_MAX
    return number if -most - 1 <= number <= most else None


def java_int(text: str) -> int | None:
    """Parses an integer like Java's Integer.decode: decimal, hexadecimal after 0x or #, or octal after 0."""
    match = re.fullmatch(r"([+-]?)(?:(0[xX]|#)([0-9a-fA-F]+)|0([0-7]+)|(0|[1-9][0-9]*))", text)
    if match is None:
        return None
    sign, _, hexadecimal, octal, decimal = match.groups()
    number = int(hexadecimal, 16) if hexadecimal else int(octal, 8) if octal else int(decimal)
    number = -number if sign == "-" else number
    return number if -INT32_MAX - 1 <= number <= INT32_MAX else None


def _notes(entries: Collection[Entry]) -> Iterator[str]:
    """Yields log messages about the zoo.cfg keys that have no effect. Keys with the same reason share a message."""
    keys_of: dict[str, list[str]] = {}
    for entry in entries:
        if entry.key is not None and entry.key.outcome is Outcome.NO_EFFECT and not entry.refusal:
            keys_of.setdefault(entry.key.text, []).append(entry.shown_key)
    for reason, keys in keys_of.items():
        yield f"{', '.join(keys)}: no effect here: {reason}"
