"""Finds the log events in the sources of both packages. `python -m tests.tidy.log_events [ROOT]` lists them."""

import ast
import sys
from dataclasses import dataclass, field
from pathlib import Path

from tests.tidy.files import ROOT

LEVELS = {name: name for name in ("debug", "info", "warning", "error")} | {"exception": "error", "critical": "fatal"}
LOGGERS = ("_log", "log", "self._log", "get_logger()")
VARIABLE = "…"
"""Replaces each placeholder of an f-string, and a whole message that is not a literal."""


@dataclass
class Event:
    """The levels of an event, and the fields that its calls pass as keywords or in a literal dict."""

    levels: set = field(default_factory=set)
    fields: set = field(default_factory=set)


def log_events(root=ROOT):
    """Returns the events by name."""
    events = {}
    for path in [*root.glob("zkbridge/**/*.py"), *root.glob("etcdcore/**/*.py")]:
        module = ast.parse(path.read_text(encoding="utf-8"))
        for call, scope in _calls(module, module):
            for level, name in _events_of(call, scope, module):
                event = events.setdefault(name, Event())
                event.levels.add(level)
                event.fields.update(_fields_of(call))
    return events


def _calls(node, scope):
    """Yields each call together with the function that contains it."""
    for child in ast.iter_child_nodes(node):
        if isinstance(child, ast.Call):
            yield child, scope
        yield from _calls(child, child if isinstance(child, ast.FunctionDef | ast.AsyncFunctionDef) else scope)


def _events_of(call, scope, module):
    """Returns (level, name) pairs for a logger's call, or for a record such as `Report("info", "name", ...)`."""
    function, arguments = call.func, call.args
    if isinstance(function, ast.Attribute) and function.attr in LEVELS and ast.unparse(function.value) in LOGGERS:
        return [(LEVELS[function.attr], name) for name in _texts(arguments[0], scope, module)]
    literals = [argument.value for argument in arguments[:2] if isinstance(argument, ast.Constant)]
    if isinstance(function, ast.Name) and function.id[0].isupper() and len(literals) == 2 and literals[0] in LEVELS:
        return [tuple(literals)]
    return []


def _texts(node, scope, module):
    """Returns the strings that an expression can evaluate to."""
    match node:
        case ast.Constant(value):
            return [value]
        case ast.JoinedStr(parts):
            return ["".join(part.value if isinstance(part, ast.Constant) else VARIABLE for part in parts)]
        case ast.IfExp(_, body, orelse):
            choices = [body, orelse]
        case ast.Dict(_, values):
            choices = values
        case ast.Call(ast.Attribute(table, "get"), [_, default]):
            choices = [table, default]
        case ast.Name(name):
            choices = list(_assigned(name, scope)) or list(_assigned(name, module))
        case _:
            choices = []
    return [text for choice in choices for text in _texts(choice, scope, module)] or [VARIABLE]


def _assigned(name, scope):
    for node in ast.walk(scope):
        match node:
            case ast.Assign([ast.Name(target)], value) | ast.AnnAssign(ast.Name(target), _, value) if target == name:
                yield value
            case ast.Assign([ast.Tuple(targets)], ast.Tuple(values)):
                yield from (value for target, value in zip(targets, values, strict=True) if ast.unparse(target) == name)


def _fields_of(call):
    for keyword in call.keywords:
        if keyword.arg:
            yield keyword.arg
        elif isinstance(keyword.value, ast.Dict):
            yield from (key.value for key in keyword.value.keys if isinstance(key, ast.Constant))


if __name__ == "__main__":
    for name, event in sorted(log_events(*map(Path, sys.argv[1:])).items()):
        print(name, sorted(event.levels), sorted(event.fields), sep=" | ")
