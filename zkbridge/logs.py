"""Configures structlog to write to standard error: readable text on a terminal, and JSON lines otherwise."""

import logging
import sys
from typing import TextIO

import structlog
from structlog.typing import Processor

from etcdcore import LogOutput
from etcdcore.masking import mask_log_event

_LEVELS = {"debug": logging.DEBUG, "info": logging.INFO, "warning": logging.WARNING, "error": logging.ERROR}


def set_up_logs(level: str, stream: TextIO | None = None) -> None:
    """Configures logging for the process. Call it once, before the first log call."""
    output = sys.stderr if stream is None else stream
    is_terminal = output.isatty()
    processors: list[Processor] = [
        structlog.contextvars.merge_contextvars,
        structlog.processors.add_log_level,
        structlog.processors.TimeStamper(fmt="iso", utc=True),
        structlog.processors.format_exc_info,
        mask_log_event,
    ]
    if is_terminal:
        processors.append(structlog.dev.ConsoleRenderer(exception_formatter=structlog.dev.plain_traceback))
    else:
        processors.append(structlog.processors.JSONRenderer(default=str))
    structlog.configure(
        processors=processors,
        wrapper_class=structlog.make_filtering_bound_logger(_LEVELS[level]),
        logger_factory=structlog.WriteLoggerFactory(file=LogOutput(output)),  # type: ignore[arg-type]  # write, flush
        cache_logger_on_first_use=True,
    )
