"""A jump of the wall clock cannot expire a session, because timeouts use only the monotonic clock."""

import ast
from pathlib import Path
from typing import Final

import pytest

import etcdcore
import zkbridge
from zkbridge.server.clock import monotonic_ms

BRIDGE: Final = Path(zkbridge.__file__).parent
CORE: Final = Path(etcdcore.__file__).parent
WALL_CLOCKS: Final = {"time", "time_ns", "localtime", "gmtime", "ctime", "now", "utcnow", "today"}
WALL_CLOCKS_OF_THE_CORE: Final = {
    "admission.py",  # part of a new member's id, as in etcd
    "authentication.py",  # the expiry date in a JWT
    "cluster.py",  # part of a new member's id, as in etcd
    "rotation.py",  # the name of a rotated log file
    "peer_port.py",  # which of two processes that claim to be one member began later
    "process_metrics.py",  # when the process started
    "page.py",  # when the last compaction ended
    "snapshot.py",  # the timestamp in etcdutl's output
    "certificates.py",  # the validity period of a self-signed certificate
}
WALL_CLOCK_TAKERS: Final = {"PlanContext", "server_context", "SessionIds"}
"""The functions that may be given the wall-clock time. They need it for znode timestamps and session ids."""


def _sources(root: Path) -> list[Path]:
    return [path for path in sorted(root.rglob("*.py")) if {"pb", "packaging"}.isdisjoint(path.parts)]


def _wall_clock_uses(path: Path) -> list[str]:
    uses: list[str] = []
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Attribute) and node.attr in WALL_CLOCKS and isinstance(node.value, ast.Name):
            if node.value.id in ("time", "datetime", "date"):
                uses.append(f"{path.name}:{node.lineno} {node.value.id}.{node.attr}")
        elif isinstance(node, ast.ImportFrom) and node.module in ("time", "datetime"):
            uses += [f"{path.name}:{node.lineno} {name.name}" for name in node.names if name.name in WALL_CLOCKS]
    return uses


def test_the_core_reads_the_wall_clock_only_for_dates_that_it_publishes() -> None:
    modules = {use.partition(":")[0] for path in _sources(CORE) for use in _wall_clock_uses(path)}
    assert modules <= WALL_CLOCKS_OF_THE_CORE


def test_zkbridge_reads_the_wall_clock_in_one_module() -> None:
    """The one exception is a new member's id, which includes the time as in etcd."""
    uses = [use for path in _sources(BRIDGE) for use in _wall_clock_uses(path)]
    assert [use.partition(":")[0] for use in sorted(uses)] == ["clock.py", "ensemble.py"], uses


@pytest.mark.parametrize("name", ["sessions/tracker.py", "sessions/expirer.py", "frontend/listener.py"])
def test_no_timeout_of_a_session_or_connection_uses_the_wall_clock(name: str) -> None:
    path = BRIDGE / "server" / name
    tree = ast.parse(path.read_text())
    calls = [node for node in ast.walk(tree) if isinstance(node, ast.Call)]
    reads = [call for call in calls if isinstance(call.func, ast.Name) and call.func.id == "wall_ms"]
    given = [
        argument
        for call in calls
        if isinstance(call.func, ast.Name) and call.func.id in WALL_CLOCK_TAKERS
        for argument in call.args
        if argument in reads
    ]
    # `cons` shows when each client connected.
    kept = [call.args[0] for call in calls if isinstance(call.func, ast.Attribute) and call.func.attr == "admitted"]
    assert all(call in given or call in kept for call in reads), [call.lineno for call in reads]


def test_the_sessions_package_reads_no_clock() -> None:
    for path in _sources(BRIDGE / "sessions"):
        text = path.read_text()
        assert "import time" not in text and "wall_ms" not in text and "monotonic_ms" not in text, path


def test_the_monotonic_clock_never_goes_back() -> None:
    times = [monotonic_ms() for _ in range(1000)]
    assert times == sorted(times)
