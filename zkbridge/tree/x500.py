r"""Formats and validates X.500 distinguished names as Java does. They are the ids of the ACL scheme `x509`.

    SEQUENCE [ SET [ SEQUENCE [ 2.5.4.6 "DE" ] ], SET [ SEQUENCE [ 2.5.4.3 "a, b" ] ] ]   ->   CN=a\\, b,C=DE

Components are printed in reverse order. An attribute without an RFC 2253 keyword is printed in hexadecimal. The older
ASN.1 string types are decoded as UTF-8.

Source: javax.security.auth.x500.X500Principal.getName, X500Principal(String), as observed on OpenJDK 17.
"""

import re
from typing import Final

__all__ = ["X500Error", "is_x500_name", "name_of_subject"]

_SEQUENCE: Final = 0x30
_OID: Final = 0x06
_TEXT_TAGS: Final = frozenset((0x0C, 0x13, 0x14, 0x16, 0x1B, 0x1E))
"""The ASN.1 tags of the string types: UTF8String, PrintableString, T61String, IA5String, GeneralString, BMPString."""
_KEYWORDS: Final = {
    "2.5.4.3": "CN",
    "2.5.4.6": "C",
    "2.5.4.7": "L",
    "2.5.4.8": "ST",
    "2.5.4.9": "STREET",
    "2.5.4.10": "O",
    "2.5.4.11": "OU",
    "0.9.2342.19200300.100.1.25": "DC",
    "0.9.2342.19200300.100.1.1": "UID",
}
_ESCAPED: Final = ',=+<>#;"\\'
_BLANKS: Final = " \r"

_KNOWN_KEYWORDS: Final = frozenset(
    (
        *(
            "CN",
            "C",
            "L",
            "S",
            "ST",
            "O",
            "OU",
            "T",
            "IP",
            "STREET",
            "DC",
            "DNQUALIFIER",
            "DNQ",
            "SURNAME",
            "GIVENNAME",
        ),
        *("INITIALS", "GENERATION", "EMAIL", "EMAILADDRESS", "UID", "SERIALNUMBER"),
    )
)
"""The attribute keywords that Java accepts when it parses an X.500 name.

Java uses fewer keywords when it formats a name. Those are in `_KEYWORDS`.
"""
_OID_TEXT: Final = re.compile(r"(?:[01]\.[1-3]?[0-9]|2\.(?:0|[1-9][0-9]*))(?:\.(?:0|[1-9][0-9]*))*")
_QUOTED: Final = re.compile(r'"(?:[^"\\]|\\[0-9A-Fa-f]{2}|\\[,=+<>#;"\\\n])*"[ \n]*')
_HEXADECIMAL: Final = re.compile(r"#(?:[0-9A-Fa-f]{2})+")
_PLAIN: Final = re.compile(r'(?:[^,+<>;"\\]|\\[0-9A-Fa-f]{2}|\\[,=+<>#;"\\ \n])*')


class X500Error(ValueError):
    """The bytes are not a DER-encoded X.500 name."""


def name_of_subject(encoded: bytes) -> str:
    """Formats a DER-encoded certificate subject like `X500Principal.getName`. Raises X500Error."""
    parts: list[str] = []
    for group in _items(_content(encoded, _SEQUENCE)):
        pairs: list[str] = []
        for pair in _items(group[1]):
            items = _items(pair[1])
            if len(items) != 2 or items[0][0] != _OID or not items[0][1]:
                raise X500Error("a component of the name is not a pair of type and value")
            pairs.append(_printed(_dotted(items[0][1]), items[1]))
        parts.append("+".join(pairs))
    parts.reverse()
    return ",".join(parts)


def _printed(oid: str, value: tuple[int, bytes, bytes]) -> str:
    tag, content, whole = value
    keyword = _KEYWORDS.get(oid)
    if keyword is None or tag not in _TEXT_TAGS:
        return f"{keyword or oid}=#{whole.hex()}"
    text = content.decode("utf-8", "replace")
    first = len(text) - len(text.lstrip(_BLANKS))
    last = len(text.rstrip(_BLANKS))
    letters: list[str] = []
    for index, letter in enumerate(text):
        if letter == "\0":
            letters.append("\\00")
        elif letter in _ESCAPED or index < first or index >= last:
            letters.append("\\" + letter)
        else:
            letters.append(letter)
    return f"{keyword}={''.join(letters)}"


def _content(encoded: bytes, tag: int) -> bytes:
    items = _items(encoded)
    if len(items) != 1 or items[0][0] != tag:
        raise X500Error("the name is not a DER sequence")
    return items[0][1]


def _items(encoded: bytes) -> list[tuple[int, bytes, bytes]]:
    """Splits DER bytes into items and returns (tag, content, complete encoding) for each."""
    items: list[tuple[int, bytes, bytes]] = []
    position = 0
    while position < len(encoded):
        start = position
        if position + 2 > len(encoded):
            raise X500Error("a DER item has a truncated header")
        tag = encoded[position]
        length = encoded[position + 1]
        position += 2
        if length & 0x80:
            count = length & 0x7F
            length = int.from_bytes(encoded[position : position + count], "big")
            position += count
        if position + length > len(encoded):
            raise X500Error("a DER item is longer than its container")
        items.append((tag, encoded[position : position + length], encoded[start : position + length]))
        position += length
    return items


def _dotted(encoded: bytes) -> str:
    numbers: list[int] = []
    number = 0
    for byte in encoded:
        number = number << 7 | byte & 0x7F
        if not byte & 0x80:
            numbers.append(number)
            number = 0
    if not numbers:
        raise X500Error("an object identifier is truncated")
    first = min(numbers[0] // 40, 2)
    return ".".join([str(part) for part in (first, numbers[0] - 40 * first, *numbers[1:])])


def is_x500_name(text: str) -> bool:
    """Returns True if Java parses the text as an X.500 name, as an `x509` ACL id requires. The empty name is valid."""
    if not text:
        return True
    for part in _split(text, ",;"):
        for pair in _split(part, "+"):
            keyword, equals, value = pair.partition("=")
            if not equals or not _is_keyword(keyword.strip(" \n")) or not _is_value(value.lstrip(" \n")):
                return False
    return True


def _is_keyword(text: str) -> bool:
    keyword = text.upper()
    if keyword in _KNOWN_KEYWORDS:
        return True
    return _OID_TEXT.fullmatch(keyword.removeprefix("OID.")) is not None


def _is_value(text: str) -> bool:
    form = _HEXADECIMAL if text.startswith("#") else _QUOTED if text.startswith('"') else _PLAIN
    return form.fullmatch(text) is not None


def _split(text: str, separators: str) -> list[str]:
    """Splits the text at each separator that is neither escaped nor quoted."""
    parts: list[str] = []
    start = 0
    is_quoted = False
    is_escaped = False
    for index, letter in enumerate(text):
        if is_escaped:
            is_escaped = False
        elif letter == "\\":
            is_escaped = True
        elif letter == '"':
            is_quoted = not is_quoted
        elif letter in separators and not is_quoted:
            parts.append(text[start:index])
            start = index + 1
    parts.append(text[start:])
    return parts
