"""Tests that a server started as root does not run java.env as root if another user can edit that script."""

import os
import subprocess
import tempfile
from pathlib import Path

import pytest

from integration.peers.build import our_python
from integration.peers.requirements import refuse
from zkbridge.config.load import ConfigError, load_config

USER = 4321
SHOW_USER = 'JVMFLAGS="-Dzookeeper.maxCnxns=$(id -u) -Dzookeeper.superUser=$(id -G | tr " " +)"\n'


@pytest.fixture
def folder():
    """A temporary folder with a zoo.cfg. Unlike pytest's folders, it is accessible to every user."""
    if os.geteuid() != 0:
        refuse("changing the user takes root")
    with tempfile.TemporaryDirectory() as name:
        path = Path(name)
        path.chmod(0o755)
        (path / "zoo.cfg").write_text("dataDir=d\nclientPort=1\n")
        yield path


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
@pytest.mark.parametrize("owned", ["java.env", "."])
def test_root_runs_another_users_script_as_that_user(folder, owned, line_end):
    (folder / "java.env").write_text(SHOW_USER, newline=line_end)
    (folder / "java.env").chmod(0o644)
    os.chown(folder / owned, USER, 0)
    config = load_config({"config": str(folder / "zoo.cfg")}, {"PATH": os.defpath})
    assert (config.max_cnxns, config.sasl_super_users) == (USER, {"65534"})


def test_a_restriction_that_this_user_cannot_read_stops_the_start(folder):
    (folder / "java.env").write_text(SHOW_USER)
    (folder / "java.env").chmod(0o600)
    os.chown(folder, USER, USER)
    with pytest.raises(ConfigError, match=f"uid {USER}"):
        load_config({"config": str(folder / "zoo.cfg")}, {"PATH": os.defpath})


def test_the_health_check_gives_up_root_for_the_servers_user(folder):
    program = (
        "import os, sys; from zkbridge.commands import image;"
        "image._adopt_server_identity(sys.argv[1], {});"
        "print(os.getresuid(), os.getresgid(), os.getgroups())"
    )
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, user=USER, group=USER) as server:
        server.stdin.write(b"started\n")
        server.stdin.flush()
        assert server.stdout.readline() == b"started\n"
        shown = subprocess.check_output([*our_python(), "-c", program, str(server.pid)], text=True, timeout=60)
    assert shown.strip() == f"{(USER,) * 3} {(USER,) * 3} []"
