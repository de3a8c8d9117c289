"""Tests that a member that is killed repeatedly keeps every acknowledged write."""

import multiprocessing
import os
import random
import threading
import time
from pathlib import Path
from typing import Final

import pytest

from integration.durability.driver import run
from integration.durability.history import History
from tests.scale import scaled

ROUNDS: Final = scaled(100, minimum=10)
ACKNOWLEDGED_MIN: Final = 20 * ROUNDS
SEED: Final = 20_260
START_S_MAX: Final = 0.3
"""Every other kill comes within this time of the process start, so that some kills interrupt the log replay."""
WORK_S_MAX: Final = 0.2
"""A kill that does not target the startup comes within this time after the member begins to accept writes."""
OPEN_S_MAX: Final = 60.0


class MemberProcess:
    """One member process, from its start to its kill -9, and the reports that it sent to the test through a pipe."""

    def __init__(self, context: multiprocessing.context.ForkServerContext, data_dir: Path) -> None:
        self._pipe, theirs = context.Pipe(duplex=False)
        self._process: Final = context.Process(target=run, args=(str(data_dir), theirs), name="member")
        self._process.start()
        theirs.close()
        self._chunks: Final[list[bytes]] = []
        self._has_reported: Final = threading.Event()
        self._reader: Final = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self) -> None:
        while chunk := os.read(self._pipe.fileno(), 1 << 16):
            self._chunks.append(chunk)
            self._has_reported.set()

    def wait_open(self) -> None:
        assert self._has_reported.wait(OPEN_S_MAX), "the member did not open"

    def end(self) -> bytes:
        assert self._process.exitcode is None, f"the member ended by itself with {self._process.exitcode}"
        self._process.kill()
        self._process.join()
        self._reader.join()
        self._pipe.close()
        return b"".join(self._chunks)


@pytest.mark.timeout(600)
def test_a_member_killed_repeatedly_has_every_acknowledged_write(tmp_path: Path) -> None:
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["integration.durability.driver"])
    rng = random.Random(SEED)
    history = History()
    number = 0
    # The kills prove nothing unless the member acknowledges enough writes between them.
    while number < ROUNDS or len(history.acknowledged) <= ACKNOWLEDGED_MIN:
        number += 1
        process = MemberProcess(context, tmp_path / "data")
        if number % 2:
            process.wait_open()
            time.sleep(rng.uniform(0, WORK_S_MAX))
        else:
            time.sleep(rng.uniform(0, START_S_MAX))
        history.check_process(process.end())
    last = MemberProcess(context, tmp_path / "data")
    last.wait_open()
    history.check_process(last.end())
    assert len(history.starts_ms) > ROUNDS // 3
    print(f"{len(history.acknowledged)} writes acknowledged in {len(history.starts_ms)} starts")
