"""Parses the syntax of java.util.Properties, which a zoo.cfg and /zookeeper/config use.

This parser also handles clients' `reconfig` requests of up to 1 MB, on the event loop. The library `javaproperties`
(0.8.2) is unsuitable for that, because it needs quadratic time for continued lines: seconds for 30 KB. The library also
reports no line numbers, and returns lone surrogates, which cannot be encoded as UTF-8.

Source: java.util.Properties.load.
"""

import re
from dataclasses import dataclass
from typing import Final


@dataclass(frozen=True, slots=True)
class Property:
    """One key and value of a Java properties file, with the number of the line on which the key is."""

    line: int
    key: str
    value: str


_ESCAPES: Final = {"t": "\t", "n": "\n", "r": "\r", "f": "\f"}
_BLANKS: Final = " \t\f"


def parse_properties(text: str) -> list[Property]:
    """Returns all properties in file order, including repeated keys. Raises ValueError on a malformed escape."""
    properties: list[Property] = []
    for number, line in _logical_lines(text):
        end = _end_of_key(line)
        rest = line[end:].lstrip(_BLANKS)
        if rest and rest[0] in "=:":
            rest = rest[1:].lstrip(_BLANKS)
        properties.append(Property(number, _unescape(line[:end]), _unescape(rest)))
    return properties


def _logical_lines(text: str) -> list[tuple[int, str]]:
    """Returns the logical lines with their first line numbers, omitting comments and blank lines.

    A line that ends in an odd number of backslashes continues on the next line.
    """
    lines: list[tuple[int, str]] = []
    pending: str | None = None
    first = 0
    for number, raw in enumerate(re.split(r"\r\n|\r|\n", text), 1):
        line = raw.lstrip(_BLANKS)
        if pending is None:
            if not line or line[0] in "#!":
                continue
            pending = ""
            first = number
        trailing = len(line) - len(line.rstrip("\\"))
        if trailing % 2:
            pending += line[:-1]
        else:
            lines.append((first, pending + line))
            pending = None
    if pending is not None:
        lines.append((first, pending))
    return lines


def _end_of_key(line: str) -> int:
    position = 0
    while position < len(line):
        if line[position] == "\\":
            position += 2
            continue
        if line[position] in "=:" or line[position] in _BLANKS:
            return position
        position += 1
    return len(line)


def _unescape(text: str) -> str:
    if "\\" not in text:
        return text
    parts: list[str] = []
    position = 0
    while position < len(text):
        letter = text[position]
        position += 1
        if letter != "\\" or position == len(text):
            parts.append("" if letter == "\\" else letter)
            continue
        escaped = text[position]
        position += 1
        if escaped != "u":
            parts.append(_ESCAPES.get(escaped, escaped))
            continue
        digits = text[position : position + 4]
        if not re.fullmatch(r"[0-9a-fA-F]{4}", digits):
            raise ValueError(f"malformed escape \\u{digits}, expected four hexadecimal digits")
        parts.append(chr(int(digits, 16)))
        position += 4
    # Java writes a character beyond U+FFFF as two escapes, a surrogate pair.
    return "".join(parts).encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")
