"""The entry point of the `zkbridge` command and of `python -m zkbridge`.

The rest of the package is imported inside `main`, so that Ctrl-C during the imports prints no traceback.
"""

import os
import signal
import sys
from types import FrameType

_EXIT_CLOSED_PIPE = 1


def _exit_by_sigint() -> None:
    """Terminates the process by SIGINT, which is the exit status that a shell expects after Ctrl-C."""
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    os.kill(os.getpid(), signal.SIGINT)


def _interrupted(_: int, frame: FrameType | None) -> None:
    """Handles SIGINT. During an import it exits at once, because importlib could swallow a KeyboardInterrupt."""
    if frame is not None and frame.f_code.co_filename.startswith("<frozen importlib"):
        _exit_by_sigint()
    raise KeyboardInterrupt


def _discard_unwritable_log() -> None:
    """Discards buffered log output if stderr is not writable, as with a full disk or a closed pipe.

    Otherwise Python's own flush of stderr at exit would fail.
    """
    try:
        if sys.stderr is not None:
            sys.stderr.flush()
    except OSError:
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stderr.fileno())


def main() -> None:
    """Runs the `zkbridge` command. Exits silently on Ctrl-C, or when a reader such as `head` closes the pipe."""
    try:
        if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
            signal.signal(signal.SIGINT, _interrupted)
        try:
            from zkbridge.cli import main as run

            run(prog_name="zkbridge")
        finally:
            _discard_unwritable_log()
            # Flush here, because a broken pipe at interpreter shutdown can no longer be caught.
            if sys.stdout is not None:
                sys.stdout.flush()
    except BrokenPipeError:
        devnull = os.open(os.devnull, os.O_WRONLY)
        os.dup2(devnull, sys.stdout.fileno())
        sys.exit(_EXIT_CLOSED_PIPE)
    except KeyboardInterrupt:
        _exit_by_sigint()


if __name__ == "__main__":
    main()
