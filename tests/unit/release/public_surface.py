"""Lists the public surface, one item a line. `python -m tests.unit.release.public_surface` rewrites the text file.

Signatures have names, kinds and defaults but no annotations, whose text depends on the version of Python.
"""

import inspect
import re
from importlib import import_module
from pathlib import Path

import click

from etcdcore.cli.subcommands import commands
from etcdcore.config.flags import command_line, table
from etcdcore.web.gateway.routes import ROUTES
from etcdcore.web.health import CHECKS
from zkbridge.admin import metrics_page, probes
from zkbridge.admin.commands import COMMANDS
from zkbridge.cli import main
from zkbridge.config.load import ALL_WORDS, AdminSettings
from zkbridge.config.table.zoo_keys import KEYS

LISTED = Path(__file__).with_suffix(".txt")
MODULES = (
    "etcdcore",
    "etcdcore.client",
    "etcdcore.client.requests",
    "etcdcore.client.admin",
    "zkbridge",
    "zkbridge.testing",
)
PROTOCOL_METHODS = ("__aenter__", "__aexit__", "__aiter__", "__anext__", "__enter__", "__exit__")
HANDLERS = {
    "client port": "etcdcore.web.handler",
    "peer port": "etcdcore.server.peer_port",
    "grpc-proxy": "etcdcore.proxy.grpc_proxy",
}
"""Modules that compare a request's path with string literals instead of looking it up in a table."""


def is_ours(thing):
    module = getattr(thing, "__module__", None) or ""
    return module.partition(".")[0] in ("etcdcore", "zkbridge") and not module.endswith("_pb2")


def exported(module):
    """Returns the module's `__all__`, or else the names without a leading underscore that the module itself defines."""
    if hasattr(module, "__all__"):
        return module.__all__
    defined = re.findall(r"^(?: *def |class )?([A-Za-z]\w*)[(:]", inspect.getsource(module), re.MULTILINE)
    return sorted(set(defined) & set(vars(module)))


def parameters_of(function):
    signature = inspect.signature(function)
    plain = [parameter.replace(annotation=parameter.empty) for parameter in signature.parameters.values()]
    text = str(signature.replace(parameters=plain, return_annotation=signature.empty))
    return re.sub(r" at 0x[0-9a-f]+", "", text)


def function_line(name, function):
    marks = [
        mark
        for mark, applies in (
            ("async", inspect.iscoroutinefunction(function)),
            ("abstract", getattr(function, "__isabstractmethod__", False)),
        )
        if applies
    ]
    return " ".join([f"{name}{parameters_of(function)}", *marks])


def class_lines(name, cls):
    has_constructor = inspect.isfunction(cls.__init__) and is_ours(cls.__init__)
    yield f"{name}{parameters_of(cls) if has_constructor else ''} class"
    if issubclass(cls, BaseException):
        yield from (f"{name} is a {base.__name__}" for base in cls.__mro__[1:-2])
    members = set()
    for base in filter(is_ours, cls.__mro__):
        members |= {*vars(base), *inspect.get_annotations(base)}
        members |= set(re.findall(r"self\.(\w+)(?::[^=\n]+)? = ", inspect.getsource(base)))
    for member in members:
        if not member.startswith("_") or member in PROTOCOL_METHODS:
            found = getattr(cls, member, None)
            is_method = inspect.isfunction(found) or inspect.ismethod(found)
            yield function_line(f"{name}.{member}", found) if is_method else f"{name}.{member}"


def python_lines():
    yield from (f"{package}.__version__" for package in ("etcdcore", "zkbridge") if import_module(package).__version__)
    for module in map(import_module, MODULES):
        for name in exported(module):
            thing, qualified = getattr(module, name), f"{module.__name__}.{name}"
            if inspect.isclass(thing) and is_ours(thing):
                yield from class_lines(qualified, thing)
            # The type of a fixture object depends on the version of pytest.
            elif inspect.isfunction(thing) and name != "zkbridge_server":
                yield function_line(qualified, thing)
            else:
                yield qualified


def command_lines(words, command):
    yield words
    for parameter in command.params:
        required = " required" if parameter.required else ""
        yield from (f"{words} {option}{required}" for option in (*parameter.opts, *parameter.secondary_opts))
        if parameter.envvar:
            yield f"{words} ${parameter.envvar}"
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from command_lines(f"{words} {name}", command.get_command(context, name))


def etcd_flag_lines():
    for flag in (*table.FLAGS.values(), command_line.CONFIG_FILE):
        refused = " refused" if flag.effect == table.REFUSED else ""
        yield f"etcdcore --{flag.name} ${flag.variable} {flag.kind} default={flag.default!r}{refused}"
    yield f"etcdcore --{command_line.VERSION.name}"


def route_lines():
    yield from (f"etcdcore gateway {path} {route.method}" for path, route in ROUTES.items())
    for page, checks in CHECKS.items():
        yield from (f"etcdcore client port /{page}{rest}" for rest in ("", *(f"/{check}" for check in checks)))
    for port, module in HANDLERS.items():
        paths = re.findall(r'"(/[a-z][a-z0-9/]*)"', inspect.getsource(import_module(module)))
        yield from (f"etcdcore {port} {path}" for path in paths)
    prefix = AdminSettings().command_url
    yield from (f"zkbridge AdminServer {prefix}/{name}" for command in COMMANDS for name in command.names)
    yield from (f"zkbridge {path}" for path in (metrics_page.PATH, probes.LIVE, probes.READY))


def surface():
    sections = {
        "python": python_lines(),
        "command": [*command_lines("zkbridge", main), *command_lines("etcdcore", commands), *etcd_flag_lines()],
        "zoo.cfg": (f"{key.name} {key.outcome.value}: {key.kind.value}" for key in KEYS),
        "http": route_lines(),
        "word": ALL_WORDS,
    }
    return [f"{section} {line}" for section, lines in sections.items() for line in sorted(set(lines))]


if __name__ == "__main__":
    LISTED.write_text("".join(f"{line}\n" for line in surface()), encoding="utf-8")
