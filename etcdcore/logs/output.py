"""Where a server's log lines go, if they can: one that finds no room is lost, as in etcd, and the server goes on."""

from typing import Final, Protocol, final


class LineSink(Protocol):
    """What log lines are written to."""

    def write(self, text: str, /) -> int: ...

    def flush(self) -> None: ...


@final
class LogOutput:
    """Raises nothing but BrokenPipeError: nobody reads any more."""

    def __init__(self, sink: LineSink) -> None:
        self._sink: Final = sink
        self._is_torn = False
        """The last line was lost, or a part of it."""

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
