"""Warns a program that it uses a deprecated form of the public API."""

import inspect
import warnings


def warn_deprecated(message: str) -> None:
    """Issues a DeprecationWarning that points at the first caller outside this package.

    A fixed `stacklevel` cannot be right both with and without mypyc, because compiled functions have no stack frames.
    """
    level = 1
    frame = inspect.currentframe()
    while frame is not None and frame.f_globals.get("__name__", "").startswith("etcdcore."):
        frame = frame.f_back
        level += 1
    warnings.warn(message, DeprecationWarning, stacklevel=level)
