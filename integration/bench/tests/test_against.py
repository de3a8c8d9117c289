"""Tests `--against`, which measures an earlier build of ours in the same rounds."""

import argparse
import sys
from pathlib import Path

import pytest

from integration.bench import earlier, etcd_run, rounds, run
from integration.peers import requirements


@pytest.fixture(autouse=True)
def short_rounds(monkeypatch):
    """Shortens the rounds, because these tests check only the table's form."""
    monkeypatch.setattr(rounds, "ROUND_S_MIN", 0.1)
    monkeypatch.setattr(rounds, "RISE_MAX", float("inf"))


def test_a_round_that_is_slow_for_both_builds_does_not_change_the_ratio() -> None:
    assert earlier.round_ratio([100.0, 50.0, 98.0], [100.0, 50.0, 100.0]) == 1.0
    assert earlier.round_ratio([2.0, 2.0, 2.0], [1.0, 1.0, 1.0], is_latency=True) == 0.5


def test_the_verdict_names_the_rows_that_have_become_slower() -> None:
    assert earlier.verdict({"get": 0.96, "set": 0.97}).endswith("earlier build: get 0.96")
    assert earlier.verdict({"get": 1.02}).endswith("none")


def test_a_folder_without_a_build_is_refused_with_a_hint(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    parser = argparse.ArgumentParser()
    earlier.add_option(parser)
    with pytest.raises(SystemExit):
        parser.parse_args(["--against", str(tmp_path)])
    assert "make run-venv" in capsys.readouterr().err


def test_zkbridge_is_measured_against_another_build(capfd: pytest.CaptureFixture[str]) -> None:
    requirements.require_java()
    arguments = ["--starts", "2", "--rounds", "1", "--seconds", "0.3", "--scenario", "get", "--against", sys.prefix]
    assert run.main(arguments) == 0
    printed, progress = capfd.readouterr()
    assert progress.count("warmed up ZooKeeper for get") == 2
    (row,) = [line for line in printed.splitlines() if line.startswith("| get |")]
    assert row.count("|") == 11
    assert "of the earlier build:" in printed


def test_etcdcore_is_measured_against_another_build(capfd: pytest.CaptureFixture[str]) -> None:
    arguments = ["--rounds", "1", "--total", "5000", "--scenario", "put", "--check-perf", "", "--against", sys.prefix]
    assert etcd_run.main(arguments) == 0
    printed = capfd.readouterr().out
    (row,) = [line for line in printed.splitlines() if line.startswith("| put |")]
    assert row.count("|") == 11
    assert "of the earlier build:" in printed
