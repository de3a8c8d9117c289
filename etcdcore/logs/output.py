"""Writes log lines without failing on a full disk.

As in etcd, a line that cannot be written is lost, and the server keeps running.
"""

from typing import Final, Protocol, final


class LineSink(Protocol):
    """A text file or stream that receives log lines."""

    def write(self, text: str, /) -> int: ...

    def flush(self) -> None: ...


@final
class LogOutput:
    """Wraps a log file and drops the lines that cannot be written. Ignores every OSError except BrokenPipeError."""

    def __init__(self, sink: LineSink) -> None:
        self._sink: Final = sink
        self._is_torn = False
        """True if all or part of the last line was lost, so the next line must start with a line break."""

    def write(self, text: str) -> int:
        try:
            self._sink.write("\n" + text if self._is_torn else text)
            self._is_torn = False
        except BrokenPipeError:
            raise
        except OSError:
            self._is_torn = True
        return len(text)

    def flush(self) -> None:
        try:
            self._sink.flush()
        except BrokenPipeError:
            raise
        except OSError:
            self._is_torn = True
