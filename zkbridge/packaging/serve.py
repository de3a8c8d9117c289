"""Implements `make run`: starts a server at once, and compiles in the background if no compiled wheel is cached.

python3 -m zkbridge.packaging.serve DIRECTORY [--pure | --compiled] -- ARGUMENTS OF zkbridge

The compiler is a child process that uses all cores at the lowest priority. The child stops when its standard input
closes, so it also stops if this process is killed.
"""

from __future__ import annotations

import argparse
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from pathlib import Path

from zkbridge.packaging import wheels
from zkbridge.packaging.run_environment import Progress, choose_kind, failure_path, has_failed, prepare, report
from zkbridge.packaging.wheels import BuildFailed, BuildKind, build_wheel, find_wheel, has_compiler

PROGRESS_S = 15.0
POLL_S = 0.2
STOP_TIMEOUT_S = 10.0


def main(arguments: Sequence[str]) -> int:
    """Implements `make run`: installs the sources, runs a server and returns the server's exit status."""
    parser = argparse.ArgumentParser(prog="python3 -m zkbridge.packaging.serve")
    parser.add_argument("directory", type=Path)
    parser.add_argument("--pure", action="store_true", help="plain Python, nothing compiled")
    parser.add_argument("--compiled", action="store_true", help="wait for the compiled build")
    parser.add_argument("--compile", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("words", nargs="*")
    options = parser.parse_args(arguments)
    directory = options.directory.resolve()
    if options.compile:
        return compile_in_background(directory)
    try:
        if options.pure or options.compiled:
            prepare(directory, choose_kind(options.pure))
            return serve(directory, options.words, is_compiling=False)
        is_compiling = find_wheel(BuildKind.COMPILED) is None and not has_failed(directory)
        prepare(directory, BuildKind.PURE if find_wheel(BuildKind.COMPILED) is None else BuildKind.COMPILED)
        return serve(directory, options.words, is_compiling)
    except BuildFailed as error:
        raise SystemExit(f"zkbridge: {error}") from error
    except KeyboardInterrupt:
        return 130


def serve(directory: Path, words: Sequence[str], is_compiling: bool) -> int:
    """Runs the server in the foreground, and the compiler in the background if `is_compiling` is true."""
    server = subprocess.Popen([str(directory / "bin" / "zkbridge"), *words])
    # The terminal sends SIGINT to the server too. SIGTERM reaches only this process, so it is forwarded.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, lambda *_: server.terminate())
    if not is_compiling:
        return _status(server.wait())
    report("this is the plain Python build; compiling in the background for the next start")
    command = [sys.executable, "-m", "zkbridge.packaging.serve", str(directory), "--compile"]
    compiler = subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True)
    try:
        _watch(server, compiler)
        return _status(server.wait())
    finally:
        _end(compiler)


def _watch(server: subprocess.Popen[bytes], compiler: subprocess.Popen[bytes]) -> None:
    """Prints the compiler's progress until the server or the compiler exits."""
    progress, next_s = Progress(BuildKind.COMPILED), time.monotonic() + PROGRESS_S
    while server.poll() is None and compiler.poll() is None:
        time.sleep(POLL_S)
        if time.monotonic() > next_s:
            report(progress.line())
            next_s += PROGRESS_S


def _end(compiler: subprocess.Popen[bytes]) -> None:
    assert compiler.stdin is not None
    compiler.stdin.close()
    try:
        compiler.wait(STOP_TIMEOUT_S)
    except subprocess.TimeoutExpired:
        os.killpg(compiler.pid, signal.SIGKILL)
        compiler.wait()


def _status(returncode: int) -> int:
    return 128 - returncode if returncode < 0 else returncode


def compile_in_background(directory: Path) -> int:
    """Builds the compiled wheel at low priority. Runs in a child process that leads its own process group."""
    if os.getpgrp() != os.getpid():
        os.setpgrp()  # This group is terminated later, so it must not be the caller's.
    os.setpriority(os.PRIO_PROCESS, 0, 19)
    if ionice := shutil.which("ionice"):
        subprocess.run([ionice, "-c", "3", "-p", str(os.getpid())], check=False, stderr=subprocess.DEVNULL)
    signal.signal(signal.SIGTERM, _stop)
    threading.Thread(target=_stop_with_parent, daemon=True).start()
    # Installing a compiler can take minutes, so it also happens in the background.
    if not has_compiler() and choose_kind(is_pure_wanted=False) is BuildKind.PURE:
        return 1
    try:
        build_wheel(BuildKind.COMPILED, str(directory / "bin" / "python"))
    except BuildFailed as error:
        if error.reason.is_in_sources:
            failure_path(directory).write_text(wheels.digest())
        report(f"compiling failed, so the next start also uses the plain Python build: {error}")
        return 1
    report("compilation finished; the next start uses the compiled build")
    return 0


def _stop_with_parent() -> None:
    """Waits until the parent process exits or closes our standard input, and then terminates this process group."""
    # Python closes sys.stdin at exit, and aborts if a thread is still reading from it.
    while os.read(0, 1):
        pass
    os.killpg(0, signal.SIGTERM)


def _stop(_number: int, _frame: object) -> None:
    """Handles SIGTERM by raising SystemExit, so that the build's temporary directory is removed."""
    raise SystemExit(143)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
