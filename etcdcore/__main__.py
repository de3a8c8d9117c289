"""The `etcdcore` command as a process, also as `python -m etcdcore`.

Everything else is imported inside, so that an interrupt is no traceback while modules load either.
"""

import os
import signal
import sys
from types import FrameType

_EXIT_CLOSED_PIPE = 1


def _end_by_interrupt() -> None:
    """As whoever waits for us expects it: ended by the signal."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    os.kill(os.getpid(), signal.SIGINT)


def _interrupted(_: int, frame: FrameType | None) -> None:
    """Python raises the interrupt wherever it is. While a module loads that can be a callback that swallows it."""
    if frame is not None and frame.f_code.co_filename.startswith("<frozen importlib"):
        _end_by_interrupt()
    raise KeyboardInterrupt


def _drop_lost_lines() -> None:
    """What a full disk or a reader that is gone did not take of the log: at the end Python would fail over it."""
    try:
        if sys.stderr is not None:
            sys.stderr.flush()
    except OSError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stderr.fileno())


def main() -> None:
    """Runs the command. A reader that is gone, as `head` is early, and an interrupt end it without a word."""
    try:
        if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
            signal.signal(signal.SIGINT, _interrupted)
        try:
            from etcdcore.cli.main import main as run

            run()
        finally:
            _drop_lost_lines()
            # Here, not at the interpreter's end, where a failure can only be printed.
            if sys.stdout is not None:
                sys.stdout.flush()
    except BrokenPipeError:
        nowhere = os.open(os.devnull, os.O_WRONLY)
        os.dup2(nowhere, sys.stdout.fileno())
        sys.exit(_EXIT_CLOSED_PIPE)
    except KeyboardInterrupt:
        _end_by_interrupt()


if __name__ == "__main__":
    main()
