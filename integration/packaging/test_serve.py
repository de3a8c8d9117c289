"""Tests that the compiler that `make run` starts in the background exits whenever the server exits."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import psutil

from integration.peers.process import has_ended
from tests.waiting import wait_until
from zkbridge.packaging.wheels import ROOT

# A compiler that writes its process ids to a file and never finishes.
COMPILER = """
import os, subprocess, sys
from pathlib import Path
from zkbridge.packaging import serve
def build_wheel(kind, python):
    child = subprocess.Popen(["sleep", "1000"])
    Path(sys.argv[1], "pids").write_text(f"{os.getpid()} {child.pid}")
    child.wait()
serve.build_wheel, serve.has_compiler = build_wheel, lambda: True
raise SystemExit(serve.compile_in_background(Path(sys.argv[1])))
"""
# A compiler that finishes quickly.
DONE = """
import sys, time
from pathlib import Path
from zkbridge.packaging import serve
serve.build_wheel, serve.has_compiler = lambda kind, python: time.sleep(0.5), lambda: True
raise SystemExit(serve.compile_in_background(Path(sys.argv[1])))
"""
# `make run` with the compiler script in its second argument.
RUN = """
import sys
from pathlib import Path
from zkbridge.packaging import serve
real = serve.subprocess.Popen
def start(command, **options):
    if "--compile" in command:
        command = [sys.executable, "-c", sys.argv[2], sys.argv[1]]
    return real(command, **options)
serve.subprocess.Popen = start
raise SystemExit(serve.serve(Path(sys.argv[1]), ["serve"], is_compiling=True))
"""
SERVER = """#!/bin/sh
trap 'exit 7' TERM INT
while :; do sleep 0.1; done
"""


def start(folder: Path) -> tuple[subprocess.Popen[bytes], list[int]]:
    """Starts `make run`. Returns its process, and the process ids of the background compiler."""
    server = folder / "bin" / "zkbridge"
    server.parent.mkdir()
    server.write_text(SERVER)
    server.chmod(0o755)
    run = subprocess.Popen([sys.executable, "-c", RUN, str(folder), COMPILER], cwd=ROOT, start_new_session=True)
    pids = folder / "pids"
    wait_until(lambda: pids.exists() and len(pids.read_text().split()) == 2, 60, "the compiler is running")
    return run, [int(pid) for pid in pids.read_text().split()]


def test_the_compiler_has_the_lowest_priority_and_ends_with_the_server(tmp_path: Path) -> None:
    run, compiler = start(tmp_path)
    assert [psutil.Process(pid).nice() for pid in compiler] == [19, 19]
    run.send_signal(signal.SIGTERM)
    assert run.wait(60) == 7
    wait_until(lambda: all(has_ended(pid) for pid in compiler), 60, "no compiler is left")


def test_a_finished_compiler_prints_exactly_one_line(tmp_path: Path) -> None:
    """The test keeps the compiler's standard input open, as a running server would."""
    command = [sys.executable, "-c", DONE, str(tmp_path)]
    compiler = subprocess.Popen(
        command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    )
    assert compiler.stdout is not None and compiler.stdin is not None
    assert compiler.stdout.read() == "zkbridge: compilation finished; the next start uses the compiled build\n"
    assert compiler.wait(60) == 0
    compiler.stdin.close()
    compiler.stdout.close()


def test_the_compiler_ends_when_make_run_is_killed(tmp_path: Path) -> None:
    run, compiler = start(tmp_path)
    servers = psutil.Process(run.pid).children()
    run.kill()
    run.wait(60)
    wait_until(lambda: all(has_ended(pid) for pid in compiler), 60, "no compiler is left")
    for server in servers:
        if server.is_running():
            server.kill()


def test_an_interrupt_from_the_terminal_ends_both_with_the_servers_status(tmp_path: Path) -> None:
    run, compiler = start(tmp_path)
    # The terminal signals the foreground process group, to which the compiler does not belong.
    assert os.getpgid(run.pid) == run.pid != os.getpgrp()
    os.killpg(run.pid, signal.SIGINT)
    assert run.wait(60) == 7
    wait_until(lambda: all(has_ended(pid) for pid in compiler), 60, "no compiler is left")
