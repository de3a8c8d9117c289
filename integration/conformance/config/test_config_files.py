"""Starts zkbridge and ZooKeeper on typical zoo.cfg files, and compares whether they start and in which mode."""

from __future__ import annotations

import re
import socket
from pathlib import Path

import pytest

from integration.conformance.client import wire
from integration.conformance.client.raw_client import RawClient, path_watch, ttl_body
from integration.conformance.config.config_files import ConfigFile, Started, Written, zookeepers_verdicts
from integration.conformance.monitoring.test_four_letter import value_of
from integration.peers.servers import START_TIMEOUT_S
from zkbridge.config.load import ALL_WORDS, ConfigError, load_config

UNIMPLEMENTED, NO_AUTH = -6, -102
BASE = (
    "dataDir={data}\ntickTime=500\ninitLimit=5\nsyncLimit=2\n"
    "admin.enableServer=false\n4lw.commands.whitelist=conf,ruok\n"
)
LINE = "server.1=localhost:{quorum}:{election};{port}\n"
BARE_LINE = "server.1=localhost:{quorum}:{election}\n"
LEADING = BASE + "standaloneEnabled=false\n"
DYNAMIC = "dynamicConfigFile={folder}/members.1a\n"
EVERYWHERE, LOOPBACK = "127.0.0.2", "127.0.0.1"
PEER_CONF = (
    "initLimit=5\nsyncLimit=2\nelectionAlg=3\nelectionPort={election}\nquorumPort={quorum}\npeerType=0\nmembership: \n"
)

# Each value holds the file, the address that reaches the server, and the data of /zookeeper/config. 127.0.0.2 reaches
# only a server that listens on all addresses.
STARTING = {
    "the official image's default": (ConfigFile(BASE + LINE, "1\n"), EVERYWHERE, ""),
    "a client address in the line": (
        ConfigFile(BASE + "server.1=0.0.0.0:{quorum}:{election};127.0.0.1:{port}\n", "1"),
        LOOPBACK,
        "",
    ),
    "a line beside clientPort": (ConfigFile(BASE + BARE_LINE + "clientPort={port}\n"), EVERYWHERE, ""),
    "a line of another id": (
        ConfigFile(BASE + "server.1=localhost:{quorum}:{election};{other}\nclientPort={port}\n", "2"),
        EVERYWHERE,
        "",
    ),
    "a group and a role": (
        ConfigFile(BASE + "group.1=1\nserver.1=[::1]:{quorum}:{election}:participant;127.0.0.1:{port}\n", "1"),
        LOOPBACK,
        "",
    ),
    "a dynamic file": (ConfigFile(BASE + DYNAMIC, "1", {"members.1a": LINE}), EVERYWHERE, ""),
    "a leader": (
        ConfigFile(LEADING + LINE.replace("server.1", "server.3"), "3"),
        EVERYWHERE,
        "server.3=localhost:{quorum}:{election}:participant;0.0.0.0:{port}\nversion=0",
    ),
    "a leader with an id above 255": (
        ConfigFile(LEADING + LINE.replace("server.1", "server.1001"), "1001"),
        EVERYWHERE,
        "server.1001=localhost:{quorum}:{election}:participant;0.0.0.0:{port}\nversion=0",
    ),
    "a leader beside clientPort": (
        ConfigFile(LEADING + BARE_LINE + "clientPort={port}\nclientPortAddress=127.0.0.1\n", "1"),
        LOOPBACK,
        "server.1=localhost:{quorum}:{election}:participant\nversion=0",
    ),
    "a leader with a dynamic file": (
        ConfigFile(LEADING + DYNAMIC, "1", {"members.1a": LINE}),
        EVERYWHERE,
        "server.1=localhost:{quorum}:{election}:participant;0.0.0.0:{port}\nversion=1a",
    ),
}


@pytest.mark.parametrize("kind", ["bridge", "zookeeper"])
@pytest.mark.parametrize("name", STARTING)
def test_a_file_with_one_server_line_starts_a_standalone_server_or_a_single_leader(
    name: str, kind: str, tmp_path: Path
) -> None:
    config, address, membership = STARTING[name]
    is_leader = bool(membership)
    written = Written(config, tmp_path)
    membership = membership.format(**written.fields)
    before = written.files()
    with Started(kind, written) as server:
        assert value_of(server.ask("srvr"), "Mode") == ("leader" if is_leader else "standalone")
        with socket.socket() as probe:
            refused = probe.connect_ex((EVERYWHERE, written.port)) != 0
        assert refused == (address == LOOPBACK)
        conf = server.ask("conf")
        own_id = config.my_id.strip() if is_leader and config.my_id is not None else "0"
        peer = PEER_CONF.format(**written.fields) + membership if is_leader else ""
        assert conf.endswith(f"serverId={own_id}\n{peer}"), conf
        client = RawClient(written.port)
        assert client.connect().session_id >> 56 & 0xFF == (int(own_id) or 1) & 0xFF
        data, stat = client.get_data("/zookeeper/config")
        assert data is not None and (data.decode(), stat.version) == (membership, -1 if is_leader else 0)
        version = re.search("version=(.*)", membership)
        assert stat.mzxid == (0 if version is None else int(version[1], 16))
        client.drop()
    assert written.files() == before


@pytest.mark.parametrize("kind", ["bridge", "zookeeper"])
def test_an_empty_whitelist_allows_only_srvr(kind: str, tmp_path: Path) -> None:
    """The server refuses even `isro`, the word that clients send to find out whether a server is read-only."""
    config = ConfigFile("dataDir={data}\nclientPort={port}\nadmin.enableServer=false\n4lw.commands.whitelist=\n")
    with Started(kind, Written(config, tmp_path)) as server:
        for word in sorted(ALL_WORDS - {"srvr"}):
            refusal = f"{word} is not executed because it is not in the whitelist.\n"
            assert server.ask(word) == refusal, word


# ZooKeeper's parser accepts these files, but the classes that read the system properties abort the start.
SIMPLE = "dataDir={data}\nclientPort={port}\nadmin.enableServer=false\n"
ABORTING = {
    "an unknown digest": SIMPLE + "DigestAuthenticationProvider.digestAlg=FOO\n",
    "an unknown scheme": SIMPLE + "enforce.auth.enabled=true\nenforce.auth.schemes=sasl\n",
    "no scheme": SIMPLE + "enforce.auth.enabled=true\n",
    "an unknown host": SIMPLE + "clientPortAddress=no.such.host.invalid\n",
    "no directory": SIMPLE.replace("{data}", "{folder}/nowhere") + "datadir.autocreate=false\n",
}


@pytest.mark.parametrize("kind", ["bridge", "zookeeper"])
def test_settings_that_abort_zookeepers_start_abort_ours(kind: str, tmp_path: Path) -> None:
    servers = [Started(kind, Written(ConfigFile(text), tmp_path / name)) for name, text in ABORTING.items()]
    for server in servers:
        server.child.spawn()
    for server in servers:
        process = server.child.process
        assert process is not None
        assert process.wait(START_TIMEOUT_S) != 0, server.child.log_tail()
        if "clientPortAddress" in server.written.path.read_text() and kind == "bridge":
            assert "clients can't be served at no.such.host.invalid:" in server.child.log_text()


@pytest.mark.parametrize("line", ["serverCnxnFactory=a.B", "watchManagerName=a.B", "standaloneEnabled=false"])
def test_settings_that_an_earlier_release_accepted_abort_only_zookeepers_start(line: str, tmp_path: Path) -> None:
    config = ConfigFile(f"{SIMPLE}{line}\n")
    theirs = Started("zookeeper", Written(config, tmp_path / "zookeeper")).child
    theirs.spawn()
    assert theirs.process is not None and theirs.process.wait(START_TIMEOUT_S) != 0, theirs.log_tail()
    with Started("bridge", Written(config, tmp_path / "bridge")) as server:
        assert "has no effect" in server.child.log_text()


@pytest.mark.parametrize("kind", ["bridge", "zookeeper"])
def test_invalid_numbers_and_booleans_in_system_properties_are_ignored(kind: str, tmp_path: Path) -> None:
    """The defaults apply, and zkbridge warns. One difference: zkbridge reads `extendedTypesEnabled=yes` as true."""
    text = (
        "4lw.commands.whitelist=*\nmaxCnxns=many\nglobalOutstandingLimit=x\nnio.sessionlessCnxnTimeout=1s\nsnapCount=x\n"
        "preAllocSize=x\ncommitLogCount=x\nsnapshot.compression.method=x\nextendedTypesEnabled=yes\nskipACL=true\n"
    )
    with Started(kind, Written(ConfigFile(SIMPLE + text), tmp_path)) as server:
        client = RawClient(server.written.port)
        client.connect()
        assert client.error(wire.CREATE_TTL, ttl_body("/t", 1000)) == (0 if kind == "bridge" else UNIMPLEMENTED)
        client = RawClient(server.written.port)
        client.connect()
        client.create("/closed", acl=[(1, b"digest", b"u:h")])
        assert client.error(wire.GET_DATA, path_watch("/closed")) == NO_AUTH
        client.drop()
        if kind == "bridge":
            assert server.child.log_text().count("config_key_ignored") == 4


REFUSED = {
    "clientPort and the line differ": ConfigFile(BASE + LINE + "clientPort={other}\n", "1"),
    "the addresses differ": ConfigFile(BASE + LINE + "clientPort={port}\nclientPortAddress=127.0.0.1\n", "1"),
    "an address without a port": ConfigFile(BASE + LINE + "clientPortAddress=127.0.0.1\n", "1"),
    "a myid that is no number": ConfigFile(BASE + LINE, "one"),
    "an empty myid": ConfigFile(BASE + LINE, ""),
    "a leader without myid": ConfigFile(LEADING + LINE),
    "a leader without limits": ConfigFile("dataDir={data}\nstandaloneEnabled=false\n" + LINE, "1"),
    "an observer alone": ConfigFile(BASE + "server.1=localhost:{quorum}:{election}:observer;{port}\n", "1"),
    "an observer beside one member": ConfigFile(BASE + LINE + "server.2=localhost:1:2:observer\n", "1"),
    "no election port": ConfigFile(BASE + "server.1=localhost:{quorum};{port}\n", "1"),
    "two addresses": ConfigFile(BASE + "server.1=localhost:1:2|127.0.0.1:1:2;{port}\n", "1"),
    "one port for two": ConfigFile(BASE + "server.1=localhost:{quorum}:{quorum};{port}\n", "1"),
    "an unknown role": ConfigFile(BASE + "server.1=localhost:{quorum}:{election}:voter;{port}\n", "1"),
    "a name as id": ConfigFile(BASE + "server.x=localhost:{quorum}:{election};{port}\n", "1"),
    "three parts": ConfigFile(BASE + "server.1=localhost:{quorum}:{election};{port};{port}\n", "1"),
    "blanks inside": ConfigFile(BASE + "server.1=localhost:{quorum}:{election} ; {port}\n", "1"),
    "a weight without a group": ConfigFile(BASE + LINE + "weight.1=1\n", "1"),
    "a version inside the dynamic file": ConfigFile(BASE + DYNAMIC, "1", {"members.1a": LINE + "version=1\n"}),
    "another key in the dynamic file": ConfigFile(BASE + DYNAMIC, "1", {"members.1a": LINE + "tickTime=1\n"}),
    "no dynamic file": ConfigFile(BASE + DYNAMIC + "clientPort={port}\n", "1"),
    "a line beside the dynamic file": ConfigFile(BASE + DYNAMIC + LINE, "1", {"members.1a": LINE}),
}


def test_membership_settings_that_zookeeper_refuses_are_refused(tmp_path: Path) -> None:
    """Our error is one line that starts with the file's path."""
    written = {name: Written(config, tmp_path / name) for name, config in REFUSED.items()}
    written["taken"] = Written(STARTING["the official image's default"][0], tmp_path / "taken")
    verdicts = zookeepers_verdicts([one.path for one in written.values()])
    taken = {name for name, one in written.items() if verdicts[one.path] == "taken"}
    assert taken == {"taken"}
    for name, one in written.items():
        if name == "taken":
            load_config({"config": str(one.path)})
            continue
        with pytest.raises(ConfigError) as caught:
            load_config({"config": str(one.path)})
        assert str(caught.value).startswith(str(one.folder)), name
        assert len(str(caught.value).splitlines()) == 1, name
