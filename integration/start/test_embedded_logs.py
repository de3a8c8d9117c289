"""Tests that an embedded server leaves the host program's standard output and logging configuration alone."""

import json
import re
import subprocess
from pathlib import Path

import etcdcore
from integration.peers.build import our_python

HOST = """
import asyncio, logging, structlog
from etcdcore import ServerConfig, start_etcd
from etcdcore.logs.logger import get_logger

async def serve(name, **settings):
    config = ServerConfig(name=name, data_dir=FOLDER + name, listen_client_urls=("http://127.0.0.1:0",), **settings)
    async with start_etcd(config) as etcd:
        await etcd.client.put("key", "value")

def set_up():
    return structlog.is_configured(), structlog.get_config(), list(logging.root.handlers), logging.root.level
"""


def run(folder, program):
    source = f"FOLDER = {f'{folder}/'!r}\n{HOST}\n{program}"
    done = subprocess.run([*our_python(), "-c", source], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    return done


def test_by_default_only_warnings_are_written_and_to_standard_error(tmp_path):
    program = """
before = set_up()
asyncio.run(serve("one"))
assert set_up() == before and not structlog.is_configured()
get_logger().info("unseen")
try:
    1 / 0
except ZeroDivisionError:
    get_logger().exception("call_failed", path="100%")
"""
    done = run(tmp_path, program)
    assert done.stdout == ""
    assert "call_failed path='100%'" in done.stderr and "ZeroDivisionError" in done.stderr
    assert "ready to serve" not in done.stderr and "unseen" not in done.stderr


def test_events_follow_the_hosts_logging_and_then_its_structlog(tmp_path):
    program = """
logging.basicConfig(level=logging.INFO, format="%(name)s: %(message)s")
asyncio.run(serve("one"))
structlog.configure(processors=[lambda logger, method, event: "host " + event["event"]])
asyncio.run(serve("two"))
"""
    done = run(tmp_path, program)
    assert done.stderr.count("etcdcore: ready to serve") == 1
    assert done.stdout.count("host ready to serve") == 1


def test_each_server_writes_to_the_outputs_of_its_configuration(tmp_path):
    program = """
async def both():
    await asyncio.gather(*(serve(name, log_outputs=(FOLDER + name + ".log",)) for name in ("one", "two")))
asyncio.run(both())
assert not structlog.is_configured()
"""
    assert run(tmp_path, program).stdout == ""
    for name in ("one", "two"):
        events = [json.loads(line) for line in (tmp_path / f"{name}.log").read_text().splitlines()]
        [ready] = [event for event in events if event["msg"].startswith("ready to serve")]
        assert not ready["caller"].startswith("logs/logger.py")


def test_the_test_server_leaves_its_host_alone(tmp_path):
    program = """
from zkbridge.testing import running_server
before = set_up()
with running_server():
    pass
assert set_up() == before
"""
    done = run(tmp_path, program)
    assert (done.stdout, done.stderr) == ("", "")


def test_no_module_of_the_core_takes_its_logger_from_structlog():
    sources = Path(etcdcore.__file__).parent.rglob("*.py")
    direct = re.compile(r"^\w+(: Final)? = structlog\.get_logger\(", re.MULTILINE)
    assert [path.name for path in sources if direct.search(path.read_text())] == [], (
        "use etcdcore.logs.logger.get_logger"
    )
