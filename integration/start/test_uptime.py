"""Tests that setting the wall clock back does not change the uptime that a server reports."""

from integration.peers.build import our_python
from integration.peers.process import ChildProcess, ask_four_letters, free_port
from tests.waiting import wait_until
from zkbridge.server.clock import monotonic_ms

# Each reading of the wall clock is an hour before the last one.
SERVER = """
import itertools, time
now_ns, readings = time.time_ns(), itertools.count()
time.time_ns = lambda: now_ns - next(readings) * 3600 * 10**9
from zkbridge.__main__ import main
main()
"""


def test_uptime_follows_the_monotonic_clock(tmp_path):
    port = free_port()
    config = tmp_path / "zoo.cfg"
    config.write_text(
        f"dataDir={tmp_path}/data\nclientPort={port}\nclientPortAddress=127.0.0.1\n"
        "admin.enableServer=false\n4lw.commands.whitelist=mntr\n"
    )
    child = ChildProcess([*our_python(), "-c", SERVER, "serve", "--config", str(config)], tmp_path / "server.log")
    spawned_ms = monotonic_ms()
    child.spawn()
    try:
        wait_until(lambda: "zk_uptime" in ask_four_letters(port, "mntr"), 60, "the server serves")
        values = dict(line.split("\t") for line in ask_four_letters(port, "mntr").splitlines())
        assert 0 <= int(values["zk_uptime"]) <= monotonic_ms() - spawned_ms
    finally:
        child.kill()
