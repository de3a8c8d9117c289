"""The log's writes without the interpreter's lock; only the compiled wheel for Linux has what it takes.

A thread of Python takes the lock from a busy loop twice for each group, to begin the write and to say that it is done,
and each time both stop and start again. Here the thread waits in C, where it needs no lock; it comes back for what is
more than a write, and if one fails.

    loop     send_request -> pipe                                   take_result <- pipe
    thread   serve ........ write and sync, no lock .................. ^ serve goes on
"""

import ctypes
import os
import struct
from collections.abc import Callable
from pathlib import Path
from typing import Final, final

LIBRARY_PATH: Final = Path(__file__).with_suffix(".lib")
"""Built by the packaging's compile_hook. It is no Python module, hence an ending that none has."""
_TOOK_S: Final = struct.Struct("d")

SendRequest = Callable[[int, int, bytes, int, int], int]
"""Pipe, descriptor, data, its size, offset; 0 or an errno. No data calls the thread back."""
Serve = Callable[[int, int, int], int]
"""Pipe of orders, pipe of results, milliseconds (-1: no end); see the C file."""


@final
class WriteLibrary:
    """The two functions of the C file."""

    __slots__ = ("send_request", "serve")

    def __init__(self, send_request: SendRequest, serve: Serve) -> None:
        self.send_request: Final = send_request
        self.serve: Final = serve


def load_library(path: Path = LIBRARY_PATH) -> WriteLibrary | None:
    """None where there is none: then Python writes."""
    if not path.exists():
        return None
    # Giving an order takes a microsecond: giving up the lock for it would cost more. Serving is what must not hold it.
    send_request = ctypes.PyDLL(str(path)).send_request
    send_request.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_char_p, ctypes.c_size_t, ctypes.c_int64)
    serve = ctypes.CDLL(str(path)).serve
    serve.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_int)
    return WriteLibrary(send_request, serve)


@final
class UnlockedWrites:
    """Between one loop and one thread. One write at a time is under way."""

    __slots__ = ("_data", "_is_closed", "_library", "_requests", "_requests_in", "_results_in", "results")

    def __init__(self, library: WriteLibrary) -> None:
        self._library: Final = library
        self._requests, self._requests_in = os.pipe()
        self.results, self._results_in = os.pipe()
        """Readable when a write is on the disk."""
        self._data = b""
        """What is being written. The thread reads it in place, so it has to live that long."""
        self._is_closed = False

    def begin(self, descriptor: int, data: bytes, offset: int) -> None:
        """On the loop: has the thread write and sync."""
        self._data = data
        self._send(descriptor, data, offset)

    def interrupt(self) -> None:
        """From any thread: ends `serve`."""
        if not self._is_closed:
            self._send(-1, b"", 0)

    def _send(self, descriptor: int, data: bytes, offset: int) -> None:
        error = self._library.send_request(self._requests_in, descriptor, data, len(data), offset)
        assert error == 0, os.strerror(error)

    def take_result(self) -> float:
        """On the loop, when `results` is readable: how many seconds the write took."""
        (took_s,) = _TOOK_S.unpack(os.read(self.results, _TOOK_S.size))
        return float(took_s)

    def serve(self, timeout_s: float | None) -> int:
        """In the thread: returns 0 once called back or after the time, or the errno of the write that failed."""
        return self._library.serve(self._requests, self._results_in, -1 if timeout_s is None else int(timeout_s * 1000))

    def close(self) -> None:
        """The thread has ended, and no loop reads `results` any more."""
        if not self._is_closed:
            self._is_closed = True
            for descriptor in (self._requests, self._requests_in, self.results, self._results_in):
                os.close(descriptor)
