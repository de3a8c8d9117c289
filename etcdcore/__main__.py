"""The process entry point of the `etcdcore` command and of `python -m etcdcore`.

`main` imports the rest of the package itself, so that Ctrl-C during the imports prints no traceback.
"""

import os
import signal
import sys
from types import FrameType

_EXIT_CLOSED_PIPE = 1


def _end_by_interrupt() -> None:
    """Kills this process with SIGINT, so that the parent process sees a death by signal, not an exit code."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    os.kill(os.getpid(), signal.SIGINT)


def _interrupted(_: int, frame: FrameType | None) -> None:
    """Handles SIGINT. During an import the process exits at once, because importlib can swallow KeyboardInterrupt."""
    if frame is not None and frame.f_code.co_filename.startswith("<frozen importlib"):
        _end_by_interrupt()
    raise KeyboardInterrupt


def _drop_lost_lines() -> None:
    """Flushes stderr, and discards its buffered output if the write fails (full disk, closed pipe).

    Otherwise Python's own flush at exit would fail.
    """
    try:
        if sys.stderr is not None:
            sys.stderr.flush()
    except OSError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stderr.fileno())


def main() -> None:
    """Runs the command. Exits without a traceback on Ctrl-C or when the output pipe closes, as with `| head`."""
    try:
        if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
            signal.signal(signal.SIGINT, _interrupted)
        try:
            from etcdcore.cli.main import main as run

            run()
        finally:
            _drop_lost_lines()
            # Flush here, where a broken pipe can be handled. At interpreter exit it could only be printed.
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
