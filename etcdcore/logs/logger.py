"""Provides the logger that all etcdcore modules use. It changes no global logging configuration.

Each log event goes to the first destination that applies:

1. an embedded server's own logger, if the event comes from that server and the server has log settings;
2. structlog, if the program has configured it, as the `etcdcore` and `zkbridge` commands do;
3. the standard library's logger `etcdcore`, which by default writes warnings and errors to standard error.

`structlog.get_logger()` is not used directly, because an unconfigured structlog prints every level to standard output.
"""

import logging
from contextvars import ContextVar
from typing import Any, Final

import structlog
from structlog.typing import BindableLogger, EventDict

SERVER_LOGGER: Final[ContextVar[BindableLogger | None]] = ContextVar("server logger", default=None)


def _render(logger: object, method: str, event: EventDict) -> tuple[tuple[str], dict[str, object]]:
    """Converts a structlog event to the positional and keyword arguments of a standard library `logging` call."""
    message, exc_info = event.pop("event"), event.pop("exc_info", None)
    return (" ".join([str(message), *(f"{key}={value!r}" for key, value in event.items())]),), {"exc_info": exc_info}


_STANDARD: Final = structlog.stdlib.BoundLogger(
    logging.getLogger("etcdcore"), [structlog.stdlib.filter_by_level, _render], {}
)


class _Logger:
    def __init__(self) -> None:
        self._configured: Final = structlog.get_logger()

    def __getattr__(self, name: str) -> Any:  # Any: structlog's loggers are untyped proxies.
        logger = SERVER_LOGGER.get()
        if logger is None:
            logger = self._configured if structlog.is_configured() else _STANDARD
        return getattr(logger, name)


def get_logger() -> Any:  # Any: as `structlog.get_logger`.
    """Returns a logger with structlog's interface."""
    return _Logger()
