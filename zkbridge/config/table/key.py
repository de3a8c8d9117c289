"""Describes a zoo.cfg key: what the server does with it, and how its value is parsed."""

from dataclasses import dataclass
from enum import Enum


class Outcome(Enum):
    """The server's treatment of a zoo.cfg key."""

    WORKS = "works"
    NO_EFFECT = "no effect"
    """The key tunes a part of ZooKeeper that this server does not have. The server logs why the key has no effect."""
    IGNORED = "ignored"
    """The key requests a feature that this server lacks. The server starts and logs a warning."""
    REFUSED = "refused"
    """The key requests a protection that this server lacks, so the server refuses to start."""


class Kind(Enum):
    """The syntax of a zoo.cfg value. Each syntax accepts at least the values that ZooKeeper accepts."""

    TEXT = "text"
    INT = "whole number"
    """A 32-bit integer, in decimal or in hexadecimal after 0x."""
    LONG = "whole number, 64 bit"
    PROPERTY_INT = "whole number or the default"
    """An integer as Java's Integer.getInteger parses it (also 0x and octal). Any other value selects the default."""
    BOOL = "true or false"
    """A strict boolean: `true`, `false`, `yes` or `no`."""
    TRUE = "true, or else false"
    """A boolean as Java's Boolean.parseBoolean parses it: every value but `true` is false."""
    TRUE_OR_YES = "true or yes, or else false"
    YES = "yes, or else no"
    """A boolean that is true only for the lower-case word `yes`."""
    CHOICE = "one of a list"
    WORD = "one of a list, in any case"


@dataclass(frozen=True, slots=True)
class ZooKey:
    """The declaration of a zoo.cfg key that this server recognizes: its syntax, and how the server treats it."""

    name: str
    """The key without the prefix `zookeeper.`. A trailing `.N` or `.*` matches any suffix."""
    outcome: Outcome
    text: str
    """For a supported key, its description. For any other key, the reason why it has no effect or prevents startup."""
    kind: Kind = Kind.TEXT
    choices: tuple[str, ...] = ()
    unless: tuple[str, ...] = ()
    """The values for which an unsupported key causes no warning, because the server already behaves as they request."""
    # These five fields are documented at the fields of the same names in `Setting`.
    is_secret: bool = False
    is_lenient: bool = False
    restricts: bool = False
    grants: bool = False
    is_bare: bool = False
