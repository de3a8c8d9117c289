"""Parses YAML as go-yaml does, the library for which etcd's configuration files are written.

Differences from PyYAML: tabs may separate tokens, only the first document is read, unknown tags are ignored,
2020-01-01 and 12:30 are strings, and 1e3 is a number. Source: go-yaml v2, resolve.go and scannerc.go.

With YAML aliases and merge keys, a few lines can expand to billions of nodes. The parser therefore computes the
expanded size, and refuses a document that is too large before building any values.
"""

import re
from typing import Any, Final

import yaml

NODES_MAX: Final = 50_000
CHARACTERS_MAX: Final = 4 << 20
DEPTH_MAX: Final = 100

_TIMESTAMP: Final = "tag:yaml.org,2002:timestamp"
_INT: Final = "tag:yaml.org,2002:int"
_FLOAT: Final = "tag:yaml.org,2002:float"
_INT_FORM: Final = re.compile(r"^[-+]?(?:0b[01_]+|0o?[0-7_]+|(?:0|[1-9][0-9_]*)|0x[0-9a-fA-F_]+)$")
_FLOAT_FORM: Final = re.compile(
    r"^(?:[-+]?(?:[0-9][0-9_]*\.?[0-9_]*|\.[0-9][0-9_]*)(?:[eE][-+]?[0-9]+)?|[-+]?\.(?:inf|Inf|INF)|\.(?:nan|NaN|NAN))$"
)


class YamlError(ValueError):
    """The text is not valid YAML. The message gives the position."""


class _Loader(yaml.SafeLoader):
    def __init__(self, text: str) -> None:
        super().__init__(text)
        self._depth = self._node_count = self._character_count = 0
        self._sizes: dict[str, tuple[int, int]] = {}
        """Maps each fully parsed YAML anchor to its expanded size, in nodes and in characters."""

    def compose_node(self, parent: yaml.Node | None, index: yaml.Node | int | None) -> yaml.Node:
        event = self.peek_event()  # type: ignore[no-untyped-call]  # PyYAML's stubs leave it untyped.
        line = event.start_mark.line + 1
        if isinstance(event, yaml.AliasEvent):
            node = super().compose_node(parent, index)
            if event.anchor not in self._sizes:
                raise YamlError(f"line {line}: anchor {event.anchor!r} contains itself")
            self._count(*self._sizes[event.anchor], line)
            return node
        text = event.value if isinstance(event, yaml.ScalarEvent) else ""
        if "\ufffd" in text:
            raise YamlError(f"line {line}: invalid UTF-8 outside a comment; save the file as UTF-8")
        if self._depth == DEPTH_MAX:
            raise YamlError(f"line {line}: exceeded max depth of {DEPTH_MAX}")
        # A later anchor of the same name replaces the earlier one, where PyYAML would refuse it.
        self.anchors.pop(event.anchor, None)
        self._sizes.pop(event.anchor, None)
        node_count, character_count = self._node_count, self._character_count
        self._count(1, len(text), line)
        self._depth += 1
        node = super().compose_node(parent, index)
        self._depth -= 1
        if event.anchor is not None and self.anchors[event.anchor] is node:
            self._sizes[event.anchor] = (self._node_count - node_count, self._character_count - character_count)
        return node

    def _count(self, node_count: int, character_count: int, line: int) -> None:
        self._node_count += node_count
        self._character_count += character_count
        if self._node_count > NODES_MAX or self._character_count > CHARACTERS_MAX:
            raise YamlError(
                f"line {line}: document contains excessive aliasing or too many values; with its aliases expanded, "
                f"the limit is {NODES_MAX} nodes and {CHARACTERS_MAX} characters"
            )

    def scan_to_next_token(self) -> None:
        super().scan_to_next_token()
        # At the start of a line a tab would be indentation, which YAML forbids.
        while self.peek() == "\t" and (self.flow_level or not self.allow_simple_key):
            while self.peek() == "\t":
                self.forward()
            super().scan_to_next_token()

    def construct_unknown(self, _suffix: str, node: yaml.Node) -> object:
        """Constructs a node with an unknown tag as if it had no tag."""
        if isinstance(node, yaml.MappingNode):
            return self.construct_mapping(node, deep=True)
        if isinstance(node, yaml.SequenceNode):
            return self.construct_sequence(node, deep=True)
        assert isinstance(node, yaml.ScalarNode), f"a third kind of node: {node!r}"
        return self.construct_scalar(node)

    def construct_go_int(self, node: yaml.ScalarNode) -> int:
        text = str(self.construct_scalar(node)).replace("_", "")
        return int(text, 8 if re.fullmatch(r"[-+]?0[0-7]+", text) else 0)


def _prepare() -> None:
    resolvers: dict[str, list[tuple[str, Any]]] = {}  # Any: PyYAML's patterns
    for first, pairs in yaml.SafeLoader.yaml_implicit_resolvers.items():
        resolvers[first] = [pair for pair in pairs if pair[0] not in (_TIMESTAMP, _INT, _FLOAT)]
    _Loader.yaml_implicit_resolvers = resolvers
    _Loader.add_implicit_resolver(_INT, _INT_FORM, list("-+0123456789"))
    _Loader.add_implicit_resolver(_FLOAT, _FLOAT_FORM, list("-+0123456789."))
    _Loader.add_constructor(_INT, _Loader.construct_go_int)
    _Loader.add_multi_constructor("", _Loader.construct_unknown)


_prepare()


def read_yaml(text: str) -> object:
    """Parses the first YAML document, or returns None if there is none. Raises YamlError."""
    try:
        loader = _Loader(text.removeprefix("\ufeff"))
        document: object = loader.get_data() if loader.check_data() else None  # type: ignore[no-untyped-call]
        return document
    except yaml.MarkedYAMLError as error:
        # PyYAML's own message quotes the line and the names of aliases, which may be passwords.
        problem = re.sub(r"'[^']{2,}'", "...", ", ".join(filter(None, (error.context, error.problem))))
        mark = error.problem_mark or error.context_mark
        where = "" if mark is None else f"line {mark.line + 1}, column {mark.column + 1}: "
        raise YamlError(where + problem) from None
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        raise YamlError(" ".join(str(error).split())) from error
    except (LookupError, AttributeError) as error:  # PyYAML raises these for `!!bool x` or `!!timestamp x`.
        raise YamlError("a value does not match its explicit tag; remove the tag") from error
