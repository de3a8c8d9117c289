"""Tests that C files compile in parallel, and that the first compiler error is raised and stops the build."""

from __future__ import annotations

import threading
from pathlib import Path

import pytest

from zkbridge.packaging.parallel_compiler import PROGRESS_VARIABLE, run_all


def test_all_targets_run_in_parallel_and_progress_is_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Two calls wait at one `threading.Barrier`, which they can pass only if they run at the same time."""
    progress = tmp_path / "progress"
    monkeypatch.setenv(PROGRESS_VARIABLE, str(progress))
    barrier, done = threading.Barrier(2, timeout=60), set[str]()

    def run(target: str) -> None:
        barrier.wait()
        done.add(target)

    run_all(run, ["a", "b", "c", "d"], 2)
    assert done == {"a", "b", "c", "d"}
    assert progress.read_text() == "4 of 4"


def test_a_single_file_does_not_overwrite_the_progress(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    progress = tmp_path / "progress"
    monkeypatch.setenv(PROGRESS_VARIABLE, str(progress))
    run_all(lambda _: None, ["a", "b"], 1)
    run_all(lambda _: None, ["shim"], 1)
    assert progress.read_text() == "2 of 2"


def test_nothing_starts_after_a_failure() -> None:
    """The compiler's error reaches the caller."""
    begun: list[str] = []

    def run(target: str) -> None:
        begun.append(target)
        raise RuntimeError(f"{target} does not compile")

    with pytest.raises(RuntimeError, match="a does not compile"):
        run_all(run, ["a", *(str(number) for number in range(100))], 1)
    assert begun == ["a"]
