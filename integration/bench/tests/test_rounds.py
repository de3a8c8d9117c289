"""Tests the order and the length of a benchmark's rounds, and the warm-up before them."""

import json
import subprocess
from pathlib import Path

import pytest

from integration.bench import etcd_run, rounds, run
from integration.peers import golang
from integration.peers.servers import Bridge


def test_every_other_round_reverses_the_order_of_the_servers(tmp_path: Path) -> None:
    """In a fixed order, one server would always be slowed by the unflushed writes of the server before it."""
    with Bridge(tmp_path / "bridge") as bridge:
        targets = [word for name in "abc" for word in ("-targets", f"{name}={bridge.address}")]
        arguments = [
            "-rounds",
            "3",
            "-scenario",
            "get",
            "-duration",
            "10ms",
            "-warm",
            "0s",
            "-keys",
            "1",
            "-conns",
            "1",
        ]
        command = [str(golang.build_module(golang.ZKLOAD)), *targets, *arguments]
        printed = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout
    results = [json.loads(line) for line in printed.splitlines() if line.startswith("{")]
    assert [result["target"] for result in results] == list("abccbaabc")


def test_rounds_under_two_seconds_are_refused_before_anything_starts(capsys):
    with pytest.raises(SystemExit):
        run.main(["--seconds", "1.9"])
    printed, error = capsys.readouterr()
    assert not printed
    assert "at least 2 s" in error


def test_a_round_of_too_few_requests_prints_no_row(capfd, monkeypatch):
    monkeypatch.setattr(rounds, "ROUND_S_MIN", 3600)
    with pytest.raises(SystemExit, match="raise --total"):
        etcd_run.main(["--rounds", "1", "--total", "100", "--scenario", "put", "--check-perf", ""])
    assert "| put |" not in capfd.readouterr().out


def test_the_warm_up_outlasts_a_dip_and_a_slow_rise():
    rates = [100, 200, 190, 180, 300, 309, 318, 328, 330, 329, 331, 999]
    assert rounds.run_until_level(iter(rates).__next__) == rates[:10]


def test_a_rate_that_never_levels_ends_the_benchmark():
    with pytest.raises(SystemExit, match="still rises"):
        rounds.run_until_level((1.1**number for number in range(1000)).__next__)
