"""Writes and syncs WAL records without holding the GIL, through a small C library in the compiled wheel for Linux.

A Python thread takes the GIL from a busy event loop twice for each write: to start the write and to report the result.
Each switch delays both threads. With this library, the WAL thread waits for requests and writes in C. The thread
returns to Python only if a write fails or if the thread is interrupted for other work.

    loop     begin -> request pipe                       take_result <- result pipe
    thread   serve ........ write and sync, no GIL ................... ^ serve continues
"""

import ctypes
import os
import struct
from collections.abc import Callable
from pathlib import Path
from typing import Final, final

LIBRARY_PATH: Final = Path(__file__).with_suffix(".lib")
"""The path of the compiled C library. The suffix `.lib` keeps Python from importing the file as a module."""
_TOOK_S: Final = struct.Struct("d")

SendRequest = Callable[[int, int, bytes, int, int], int]
"""The C function `send_request(pipe, descriptor, data, size, offset)`, which asks the WAL thread for a write.

The function returns 0 or an errno. A request with empty data makes the WAL thread return from C to Python.
"""
Serve = Callable[[int, int, int], int]
"""The C function `serve(request_pipe, result_pipe, timeout_ms)`, which executes WAL write requests from a pipe.

A timeout of -1 means no timeout.
"""


@final
class WriteLibrary:
    """The two functions of `gil_free_writes.c`, loaded through ctypes."""

    __slots__ = ("send_request", "serve")

    def __init__(self, send_request: SendRequest, serve: Serve) -> None:
        self.send_request: Final = send_request
        self.serve: Final = serve


def load_library(path: Path = LIBRARY_PATH) -> WriteLibrary | None:
    """Loads the C library, or returns None if this build has none. The WAL is then written from Python."""
    if not path.exists():
        return None
    # PyDLL keeps the GIL, since sending a request is cheaper than releasing it. CDLL releases it for `serve`.
    send_request = ctypes.PyDLL(str(path)).send_request
    send_request.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_char_p, ctypes.c_size_t, ctypes.c_int64)
    serve = ctypes.CDLL(str(path)).serve
    serve.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_int)
    return WriteLibrary(send_request, serve)


@final
class GilFreeWrites:
    """Sends writes from the event loop, through a pipe, to C code that runs on the WAL thread without the GIL.

    A second pipe carries the results back. At most one write is in flight.
    """

    __slots__ = ("_data", "_is_closed", "_library", "_requests", "_requests_in", "_results_in", "results")

    def __init__(self, library: WriteLibrary) -> None:
        self._library: Final = library
        self._requests, self._requests_in = os.pipe()
        self.results, self._results_in = os.pipe()
        """The descriptor that becomes readable when a write is durable."""
        self._data = b""
        """The data of the write in flight. The C code reads it without copying, so it must not be garbage-collected."""
        self._is_closed = False

    def begin(self, descriptor: int, data: bytes, offset: int) -> None:
        """Sends the WAL thread a request to write and sync the data, and returns at once. Runs on the event loop."""
        self._data = data
        self._send(descriptor, data, offset)

    def interrupt(self) -> None:
        """Makes `serve` return. Any thread may call it."""
        if not self._is_closed:
            self._send(-1, b"", 0)

    def _send(self, descriptor: int, data: bytes, offset: int) -> None:
        error = self._library.send_request(self._requests_in, descriptor, data, len(data), offset)
        assert error == 0, os.strerror(error)

    def take_result(self) -> float:
        """Reads the result of the finished write from the pipe `results`, and returns the write's duration in seconds.

        The event loop calls this method when the pipe is readable.
        """
        (took_s,) = _TOOK_S.unpack(os.read(self.results, _TOOK_S.size))
        return float(took_s)

    def serve(self, timeout_s: float | None) -> int:
        """Executes write requests on the calling thread.

        Returns 0 after an interrupt or the timeout, or the errno of a failed write.
        """
        return self._library.serve(self._requests, self._results_in, -1 if timeout_s is None else int(timeout_s * 1000))

    def close(self) -> None:
        """Closes the pipes. The WAL thread must have ended, and the event loop must no longer poll `results`."""
        if not self._is_closed:
            self._is_closed = True
            for descriptor in (self._requests, self._requests_in, self.results, self._results_in):
                os.close(descriptor)
