"""Writes JSON in the layout that ZooKeeper's AdminServer uses (Jackson's pretty printer).

The text is produced in chunks, and arrays and objects may come from iterators. An example of the layout:

    {
      "connections" : [ {
        "session_id" : 7
      } ],
      "error" : null
    }
"""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final, TypeAlias, Union

Value: TypeAlias = Union[bool, int, float, str, "Sequence[Value]", "Mapping[str, Value]", "Items", "Entries", None]

PIECE_CHARACTERS: Final = 16 * 1024
"""The approximate size of one chunk of JSON output. Building a chunk takes some tenths of a millisecond."""


@dataclass(frozen=True, slots=True)
class Items:
    """A JSON array whose elements are produced lazily."""

    values: Iterable[Value]


@dataclass(frozen=True, slots=True)
class Entries:
    """A JSON object whose fields are produced lazily."""

    fields: Iterable[tuple[str, Value]]


_SCALARS: Final = frozenset({bool, int, float, str})
"""The Python types that are written as JSON scalars."""
_encode: Final = json.JSONEncoder(ensure_ascii=False).encode


def json_pieces(fields: Mapping[str, Value]) -> Iterator[bytes]:
    """Yields a JSON object as UTF-8, in pieces of about PIECE_CHARACTERS."""
    tokens: list[str] = []
    size = 0
    for token in _tokens(Entries(fields.items()), 0):
        tokens.append(token)
        size += len(token)
        if size >= PIECE_CHARACTERS:
            yield "".join(tokens).encode("utf-8", "replace")
            tokens.clear()
            size = 0
    yield "".join(tokens).encode("utf-8", "replace")


def _tokens(value: Value, level: int) -> Iterator[str]:
    """Yields the JSON text of a value. As in Jackson, objects add a level of indentation and arrays do not.

    Scalar elements are formatted without recursion, for speed: an array may hold a million paths.
    """
    if isinstance(value, Mapping):
        value = Entries(value.items())
    elif isinstance(value, Sequence) and not isinstance(value, str):
        value = Items(value)
    if isinstance(value, Entries):
        inner = "  " * (level + 1)
        is_empty = True
        for name, element in value.fields:
            before = f"{{\n{inner}" if is_empty else f",\n{inner}"
            is_empty = False
            if element is None or type(element) in _SCALARS:
                yield f"{before}{_text(name)} : {_text(element)}"  # type: ignore[arg-type]  # checked by its exact type
            else:
                yield f"{before}{_text(name)} : "
                yield from _tokens(element, level + 1)
        yield "{ }" if is_empty else f"\n{'  ' * level}}}"
    elif isinstance(value, Items):
        is_empty = True
        for element in value.values:
            before = "[ " if is_empty else ", "
            is_empty = False
            if element is None or type(element) in _SCALARS:
                yield before + _text(element)  # type: ignore[arg-type]  # checked by its exact type
            else:
                yield before
                yield from _tokens(element, level)
        yield "[ ]" if is_empty else " ]"
    else:
        yield _text(value)


def _text(value: bool | int | float | str | None) -> str:
    return _encode(value)
