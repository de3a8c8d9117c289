"""A zoo.cfg, sorted by what becomes of each of its lines; `zoo_keys` is the list of keys.

ZooKeeper turns keys that it doesn't know into system properties `zookeeper.<key>`. Those stand in its guide, and in
people's JVMFLAGS, with that prefix; so both forms of a key are taken here.

Source: ZooKeeper QuorumPeerConfig.parseProperties.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Final

from etcdcore.masking import MASK, looks_secret, mask_text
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
"""Stands in each warning about a line that is ignored."""
_UNKNOWN: Final = "the bridge doesn't know this key and ignores it"
_SUGGESTION_LINES_MAX: Final = 500
"""A suggestion takes milliseconds, and a longer file of unknown keys is probably no zoo.cfg."""
_EMPTY_IS_UNSET: Final = ("ssl.", "authProvider", "admin.")
"""Beginnings of the keys that ZooKeeper reads as absent if they are empty. Elsewhere an empty value has a meaning."""


@dataclass(frozen=True, slots=True)
class Entry:
    """One line or system property. `name`: the key without `zookeeper.`; `key`: None if it is unknown or unusable.

    `refusal` and `warning`: what is wrong with it, without the key; empty if nothing is. `shown_key`: the key as it is
    written, unless it may be a password. `origin`: the variable and script of a system property; empty for a line.
    """

    line: int
    written: str = field(repr=False)
    name: str = field(repr=False)
    value: str = field(repr=False)
    key: ZooKey | None
    refusal: str = ""
    warning: str = ""
    shown_key: str = ""
    origin: str = ""

    @property
    def shown_value(self) -> str:
        """The value, unless it is or contains a secret."""
        if self.value and self.shown_key != self.written:
            return MASK
        return KEY_MASKER.value(self.name, self.value)

    @property
    def is_zookeepers_form(self) -> bool:
        """Whether ZooKeeper reads the key in this spelling from this source. The bridge reads every spelling."""
        is_bare = self.key is not None and self.key.is_bare
        has_prefix = self.written.startswith(PREFIX)
        return has_prefix != is_bare if self.origin else not has_prefix and not is_bare


@dataclass(frozen=True, slots=True)
class ZooCfg:
    """A configuration file, sorted. `settings`: known keys that are not refused, and their text.

    `refusals` and `warnings`: whole sentences that name the key. `notes`: which keys have no effect, one line a reason.
    """

    settings: dict[str, str] = field(repr=False)
    refusals: tuple[str, ...]
    warnings: tuple[str, ...]
    members: dict[str, str] = field(default_factory=dict)
    """Lines about members, without blanks at their ends: `server.N`, `group.N`, `weight.N`, `version`."""
    notes: tuple[str, ...] = ()
    entries: tuple[Entry, ...] = ()
    """The system properties in the JVM's order, then all lines in the file's order."""
    winners: dict[str, Entry] = field(default_factory=dict)
    """For each key, the entry that counts."""
    shown_text: str | None = ""
    """The file with its secrets masked. None: there is no file, only system properties."""
    launch_refusals: tuple[str, ...] = ()
    """Whole sentences about scripts and JVM flags, like the next two."""
    launch_warnings: tuple[str, ...] = ()
    launch_notes: tuple[str, ...] = ()

    def locate(self, message: str, path: str) -> str:
        """Masks a message, and replaces the file's path in it if the key that it is about is a system property."""
        entry = self.winners.get(message.removeprefix(f"{path}: ").partition(": ")[0].removeprefix(PREFIX))
        if entry is not None and entry.shown_value not in (entry.value, MASK):
            message = message.replace(repr(entry.value.strip()), repr(entry.shown_value))
        if entry is not None and entry.origin and message.startswith(f"{path}: "):
            message = entry.origin + message.removeprefix(path)
        return mask_text(message)


def read_zoo_cfg(text: str) -> ZooCfg:
    """Sorts every key of a configuration file. Raises ValueError if it is no file of properties."""
    entries: list[Entry] = []
    for one in parse_properties(text):
        # A password that has slipped onto a line of its own reads as an unknown key.
        follows_secret = bool(entries) and not entries[-1].value and KEY_MASKER.is_secret(entries[-1].name)
        entries.append(entry_of(one, is_key_shown=bool(one.value.strip("= ")) and not follows_secret))
    members = {one.name: one.value.strip() for one in entries if is_about_members(one.name)}
    return replace(_sorted(entries), members=members, shown_text=_shown_text(text, entries))


def with_properties(zoo_cfg: ZooCfg | None, properties: Sequence[Entry]) -> ZooCfg:
    """The file's settings on top of the JVM's system properties."""
    if zoo_cfg is None:
        return replace(_sorted(properties), shown_text=None)
    merged = _sorted([*properties, *zoo_cfg.entries])
    # Those about the dynamic configuration file belong to no entry.
    of_entries = set(_sorted(zoo_cfg.entries).refusals)
    further = [text for text in zoo_cfg.refusals if text not in of_entries]
    return replace(
        merged, members=zoo_cfg.members, refusals=(*merged.refusals, *further), shown_text=zoo_cfg.shown_text
    )


def _sorted(entries: Sequence[Entry]) -> ZooCfg:
    """The last entry of a key counts. Only a form that ZooKeeper does not read loses to a property that it does."""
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
    """Whether a line that ZooKeeper ignores would undo a line about access that it reads."""
    is_about_access = later.key is not None and (later.key.restricts or later.key.grants)
    is_other_value = earlier.value.strip() != later.value.strip()
    return is_about_access and is_other_value and earlier.is_zookeepers_form and not later.is_zookeepers_form


def _is_unset(entry: Entry) -> bool:
    """Whether the value is empty, and that is the same as leaving the key out."""
    key = entry.key
    if key is None or entry.value.strip() or not entry.name.startswith(_EMPTY_IS_UNSET):
        return False
    return key.kind is Kind.WORD or key.outcome in (Outcome.REFUSED, Outcome.IGNORED)


def _shown_text(text: str, entries: Sequence[Entry]) -> str:
    """The file without its secrets, and without the comments that may hold one."""
    lines = re.findall(r"[^\r\n]*(?:\r\n|\r|\n)|[^\r\n]+", text)
    shown = [f"# {MASK}\n" if looks_secret(line) or mask_text(line) != line else line for line in lines]
    for entry in entries:
        end = entry.line
        while end < len(lines) and (line := lines[end - 1].rstrip("\r\n")) and (len(line) - len(line.rstrip("\\"))) % 2:
            end += 1
        place = slice(entry.line - 1, end)
        if (entry.shown_key, entry.shown_value) == (entry.written, entry.value):
            shown[place] = lines[place]
        else:
            shown[place] = [f"{entry.shown_key}={entry.shown_value}\n"] + [""] * (end - entry.line)
    return "".join(shown)


def is_about_members(name: str) -> bool:
    """Whether the key may stand in a dynamic configuration file."""
    return (name.startswith(("server.", "group", "weight")) and name != "server.realm") or name == "version"


def is_off(value: str) -> bool:
    """Whether a value is empty or means no, in any spelling."""
    return value.strip("'\" ").lower() in ("", "false", "no", "off", "0")


def entry_of(one: Property, *, is_key_shown: bool) -> Entry:
    """Judges a line or a system property. `is_key_shown`: False if a key that resembles none may be a password."""
    written = one.key.strip()
    name = written.removeprefix(PREFIX)
    entry = Entry(one.line, written, name, one.value, find_key(name))
    shown_key = KEY_MASKER.name(written) if entry.key is None or entry.key.name != name else written
    if entry.key is None:
        meant = _meant_key(name) if one.line <= _SUGGESTION_LINES_MAX else None
        if meant is None and not is_key_shown and shown_key == written:
            return replace(entry, shown_key=MASK, warning=f"line {one.line} is not a known key with a value")
        return replace(entry, shown_key=shown_key, warning=_UNKNOWN + did_you_mean(meant))
    refusal, warning = ("", "") if _is_unset(entry) else _judge(entry.key, one.value.strip())
    return replace(entry, shown_key=shown_key, refusal=refusal, warning=warning)


def _meant_key(name: str) -> str | None:
    """A key that resembles the name, or the key or flag that a flag's name stands for."""
    aliases = {flag.name: flag.zoo_key or f"the flag --{flag.name}" for flag in FLAGS}
    return closest(name, (key.name for key in KEYS), aliases)


def _judge(key: ZooKey, value: str) -> tuple[str, str]:
    """(refusal, warning) of a value; each empty if there is none."""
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
    """Says why a value is not of the key's kind, for the kinds that ZooKeeper checks. Empty if it is."""
    match key.kind:
        case Kind.INT | Kind.LONG if read_number(key.kind, value) is None:
            return f"{value!r}, expected a whole number"
        case Kind.BOOL if read_boolean(key.kind, value) is None:
            return f"{value!r}, expected true or false"
        case Kind.CHOICE | Kind.WORD if (value.lower() if key.kind is Kind.WORD else value) not in key.choices:
            return f"{value!r} is not known here; use {' or '.join(key.choices)}"
        case Kind.TRUE if key.restricts and value.lower() != "true" and not is_off(value):
            return f"{value!r} would count as false and leave the server open; write true or false, without quotes"
        case _:
            return ""


def _fallback(key: ZooKey, value: str) -> str:
    """Says what applies instead of a value that ZooKeeper would silently pass over. Empty for any other value."""
    match key.kind:
        case Kind.PROPERTY_INT if key.outcome is Outcome.WORKS and read_number(key.kind, value) is None:
            return f"{value!r} is not a whole number, so the default counts, as for ZooKeeper"
        case Kind.TRUE | Kind.TRUE_OR_YES if not read_boolean(key.kind, value) and value.lower() not in ("false", "no"):
            return f"{value!r} is not `true`, so it counts as false, as for ZooKeeper"
        case Kind.YES if value not in ("yes", "no"):
            return f"{value!r} is not `yes`, so it counts as no, as for ZooKeeper"
        case _:
            return ""


def read_boolean(kind: Kind, text: str) -> bool | None:
    """The value of a boolean key; None if the text is not of this kind."""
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
    """The value of a numeric key; None if the text is not of this kind."""
    assert kind in (Kind.INT, Kind.LONG, Kind.PROPERTY_INT), kind
    if kind is Kind.PROPERTY_INT:
        return java_int(text)
    if re.fullmatch(r"[+-]?(\d+|0[xX][0-9a-fA-F]+)", text) is None:
        return None
    number = int(text, 16 if "x" in text.lower() else 10)
    most = _INT64_MAX if kind is Kind.LONG else INT32_MAX
    return number if -most - 1 <= number <= most else None


def java_int(text: str) -> int | None:
    """As Java's Integer.decode reads it: decimal, 0x or # for hexadecimal, a leading 0 for octal."""
    match = re.fullmatch(r"([+-]?)(?:(0[xX]|#)([0-9a-fA-F]+)|0([0-7]+)|(0|[1-9][0-9]*))", text)
    if match is None:
        return None
    sign, _, hexadecimal, octal, decimal = match.groups()
    number = int(hexadecimal, 16) if hexadecimal else int(octal, 8) if octal else int(decimal)
    number = -number if sign == "-" else number
    return number if -INT32_MAX - 1 <= number <= INT32_MAX else None


def _notes(entries: Collection[Entry]) -> Iterator[str]:
    """Keys without an effect, those of one reason in one line."""
    keys_of: dict[str, list[str]] = {}
    for entry in entries:
        if entry.key is not None and entry.key.outcome is Outcome.NO_EFFECT and not entry.refusal:
            keys_of.setdefault(entry.key.text, []).append(entry.shown_key)
    for reason, keys in keys_of.items():
        yield f"{', '.join(keys)}: no effect here: {reason}"
