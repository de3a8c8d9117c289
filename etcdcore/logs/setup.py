"""Configures structlog to write etcd's log format: one JSON object per line, with the keys of Go's zap library.

The keys are `level`, `ts`, `caller` and `msg`, followed by the event's fields. An embedded server with log settings
uses the same format, but configures nothing global.
"""

import logging
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final, TextIO

import structlog
from structlog.typing import BindableLogger, EventDict, Processor

from etcdcore.config.errors import ConfigError
from etcdcore.config.settings import ServerConfig
from etcdcore.logs.output import LogOutput
from etcdcore.logs.rotation import RotatingFile, read_rotation_rules
from etcdcore.masking import mask_log_event

_LEVELS: Final = {
    "debug": logging.DEBUG,
    "info": logging.INFO,
    "warn": logging.WARNING,
    "error": logging.ERROR,
    "panic": logging.CRITICAL,
    "fatal": logging.CRITICAL,
}
_ZAP_LEVELS: Final = {"warning": "warn", "critical": "fatal", "exception": "error"}
_FIRST_KEYS: Final = ("level", "ts", "caller", "msg")


class _Outputs:
    """Writes each line to several outputs."""

    def __init__(self, files: list[LogOutput]) -> None:
        self._files: Final = files

    def write(self, text: str) -> int:
        for file in self._files:
            file.write(text)
        return len(text)

    def flush(self) -> None:
        for file in self._files:
            file.flush()


LogFile = TextIO | RotatingFile


def set_up_logs(config: ServerConfig) -> None:
    """Configures logging for the process. Call it once, before anything logs. Raises ConfigError for a bad output."""
    output = _open_outputs(config, ExitStack())  # The files stay open until the process ends.
    structlog.configure(
        processors=_processors(config),
        wrapper_class=structlog.make_filtering_bound_logger(_LEVELS[config.log_level]),
        logger_factory=structlog.WriteLoggerFactory(file=output),  # type: ignore[arg-type]  # write, flush
        cache_logger_on_first_use=True,
    )


@contextmanager
def embedded_logger(config: ServerConfig) -> Iterator[BindableLogger | None]:
    """Yields a logger that follows an embedded server's log settings. Raises ConfigError.

    Yields None if all log settings have their defaults. The server then uses the host program's logging.
    """
    settings = (config.log_level, config.log_format, tuple(config.log_outputs), config.enable_log_rotation)
    if settings == ("info", "json", ("default",), False):
        yield None
        return
    with ExitStack() as files:
        writer = structlog.WriteLogger(_open_outputs(config, files))  # type: ignore[arg-type]  # write, flush
        yield structlog.make_filtering_bound_logger(_LEVELS[config.log_level])(writer, _processors(config), {})  # type: ignore[call-arg]  # structlog declares a protocol without a constructor.


def _processors(config: ServerConfig) -> list[Processor]:
    processors: list[Processor] = [
        structlog.contextvars.merge_contextvars,
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="%Y-%m-%dT%H:%M:%S.%fZ", utc=True, key="ts"),
        structlog.processors.CallsiteParameterAdder(
            [structlog.processors.CallsiteParameter.PATHNAME, structlog.processors.CallsiteParameter.LINENO]
        ),
        structlog.processors.format_exc_info,
        mask_log_event,
        _zap_keys,
    ]
    if config.log_format == "console":
        processors.append(_console_line)
    else:
        processors.append(structlog.processors.JSONRenderer(default=str, separators=(",", ":")))
    return processors


def _zap_keys(logger: object, method: str, event: EventDict) -> EventDict:
    path = Path(str(event.pop("pathname", "")))
    level = str(event.pop("level"))
    first: EventDict = {
        "level": _ZAP_LEVELS.get(level, level),
        "ts": event.pop("ts"),
        "caller": f"{path.parent.name}/{path.name}:{event.pop('lineno', 0)}",
        "msg": event.pop("event"),
    }
    return {**first, **event}


def _console_line(logger: object, method: str, event: EventDict) -> str:
    head = "\t".join((str(event["ts"]), str(event["level"]).upper(), str(event["caller"]), str(event["msg"])))
    fields = {key: value for key, value in event.items() if key not in _FIRST_KEYS}
    return (
        f"{head}\t{structlog.processors.JSONRenderer(default=str, separators=(',', ':'))(None, '', fields)!s}"
        if fields
        else head
    )


def _open_outputs(config: ServerConfig, opened: ExitStack) -> LogOutput | _Outputs:
    files: list[LogFile] = []
    for name in config.log_outputs or ("default",):
        if name in ("default", "stderr"):
            files.append(sys.stderr)
        elif name == "stdout":
            files.append(sys.stdout)
        else:
            try:
                files.append(_open_file(config, Path(name)))
                opened.callback(_close, files[-1])
            except OSError as error:
                raise ConfigError(
                    f"--log-outputs: {name} can't be opened ({error.strerror}); name a file that can be "
                    "written, stdout or stderr"
                ) from error
    if config.enable_log_rotation and not any(isinstance(file, RotatingFile) for file in files):
        raise ConfigError("--enable-log-rotation needs a file in --log-outputs")
    outputs = [LogOutput(file) for file in files]
    return outputs[0] if len(outputs) == 1 else _Outputs(outputs)


def _close(file: LogFile) -> None:
    with suppress(OSError):  # Lines that do not fit on the disk are lost, as in `LogOutput`.
        file.close()


def _open_file(config: ServerConfig, path: Path) -> LogFile:
    if config.enable_log_rotation:
        return RotatingFile(path, read_rotation_rules(config.log_rotation_config_json))
    return open(path, "a", encoding="utf-8", buffering=1)
