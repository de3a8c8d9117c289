"""Starts a zkbridge and a ZooKeeper ensemble from the same files, and compares their status output and reconfig."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException

from integration.peers.process import ask_four_letters, free_port
from integration.peers.quorum import OurMember, Quorum, QuorumMember, RealMember, server_line
from tests.waiting import wait_until

LEADER_KEYS = {
    "server_state": "leader",
    "peer_state": "leading - broadcast",
    "quorum_size": "3",
    "learners": "3",
    "synced_followers": "2",
    "synced_non_voting_followers": "0",
    "synced_observers": "1",
    "pending_syncs": "0",
}
"""The mntr values that only a leader has, except for its uptime and the proposal sizes."""
SETTINGS = {
    "admin.enableServer": "true",
    "reconfigEnabled": "true",
    "DigestAuthenticationProvider.superDigest": "super:D/InIHSb7yEEbrWz8b9l71RjZJU=",
}


@pytest.mark.parametrize("kind", [OurMember, RealMember])
def test_three_participants_and_an_observer_report_their_roles(kind: type[QuorumMember], tmp_path: Path) -> None:
    """The expected values are those of ZooKeeper 3.9.4."""
    with Quorum(kind, tmp_path, 4, observers=1, settings=SETTINGS) as quorum:
        leader = quorum.leader()
        shown: dict[str, str] = {}

        def is_synced() -> bool:
            shown.clear()
            shown.update(leader.monitor())
            return {key: shown.get(key) for key in LEADER_KEYS} == LEADER_KEYS

        wait_until(is_synced, 60, f"the followers and the observer are synced, and mntr has {LEADER_KEYS}")
        assert {"last_proposal_size", "min_proposal_size", "max_proposal_size"} <= shown.keys()
        assert int(shown["leader_uptime"]) > 0
        assert re.search(r"Proposal sizes last/min/max: -?\d+/-?\d+/-?\d+\n", ask_four_letters(leader.port, "srvr"))
        for member in quorum.members:
            wait_until(lambda asked=member: "version=0" not in ask_four_letters(asked.port, "conf"), 60, "a version")
        modes = ["follower", "follower", "leader", "observer"]
        wait_until(lambda: sorted(member.mode() for member in quorum.members) == modes, 60, f"srvr says {modes}")
        assert quorum.members[3].mode() == "observer", "the line says who has no vote"
        assert quorum.members[3].monitor()["observer_master_id"] == str(leader.server_id)
        follower = quorum.with_mode("follower").monitor()
        assert (follower["peer_state"], follower["quorum_size"]) == ("following - broadcast", "3")
        assert "learners" not in follower
        for member in quorum.members:
            head, _, membership = ask_four_letters(member.port, "conf").partition("membership: \n")
            assert f"serverId={member.server_id}\ninitLimit=10\nsyncLimit=5\nelectionAlg=3\n" in head
            assert head.endswith(f"peerType={int(member.server_id == 4)}\n")
            *lines, version = membership.split("\n")
            assert lines == quorum.lines
            assert re.fullmatch("version=[0-9a-f]+", version)
            assert ask_four_letters(member.port, "isro") == "rw"
            assert member.admin("leader") == {
                "is_leader": member is leader,
                "leader_id": leader.server_id,
                "leader_ip": "127.0.0.1",
                "command": "leader",
                "error": None,
            }
            view = member.admin("voting_view")["current_config"]
            assert view.keys() == {"1", "2", "3"}
            assert view["2"]["client_address"] == quorum.members[1].address
            state = member.admin("zabstate")
            assert (state["myid"], state["voting"]) == (member.server_id, member.server_id != 4)

        def has_observer() -> bool:
            observers = leader.admin("observers")
            return (observers["synced_observers"], [one["sid"] for one in observers["observers"]]) == (1, [4])

        wait_until(has_observer, 60, "the leader's AdminServer lists the observer")
        check_observer_session(quorum)
        check_reconfig(quorum)


def check_observer_session(quorum: Quorum) -> None:
    """Checks that an observer's client can write, read and watch, and that its ephemeral ends with its session."""
    observed, other = KazooClient(quorum.members[3].address, 30), KazooClient(quorum.members[0].address, 30)
    try:
        for client in (observed, other):
            client.start(timeout=60)
        observed.create("/observed", b"first", ephemeral=True)
        events: list[str] = []
        assert observed.get("/observed", watch=lambda event: events.append(event.type))[0] == b"first"
        assert other.set("/observed", b"second").ephemeralOwner == observed.client_id[0]
        wait_until(lambda: events == ["CHANGED"], 60, "the observer's client is notified")
        observed.sync("/")
        assert observed.get("/observed")[0] == b"second"
        assert outcome(lambda: observed.create("/observed")) == "NodeExistsError"
        observed.stop()
        wait_until(lambda: other.exists("/observed") is None, 60, "the ephemeral znode ends with its session")
    finally:
        for client in (observed, other):
            client.stop()
            client.close()


def check_reconfig(quorum: Quorum) -> None:
    """Checks each error that `reconfig` can return, and that a successful reconfig notifies another server's client."""
    anonymous, operator = KazooClient(quorum.members[0].address), KazooClient(quorum.members[1].address)
    for client in (anonymous, operator):
        client.start(timeout=60)
    try:
        operator.add_auth("digest", "super:test")
        events: list[str] = []
        data, stat = anonymous.get("/zookeeper/config", watch=lambda event: events.append(event.type))
        *lines, last = data.decode().split("\n")
        assert lines == quorum.lines and stat.version == -1
        version = int(last.removeprefix("version="), 16)
        assert stat.mzxid == version > 0
        new = "server.9=127.0.0.1:4001:4002:observer;4003"
        not_running = ",".join(server_line(number, free_port()) for number in (7, 8))
        assert {
            "no permission": outcome(lambda: anonymous.reconfig(new, None, None)),
            "stale": outcome(lambda: anonymous.reconfig(new, None, None, version + 1)),
            "no client port": outcome(lambda: operator.reconfig("server.9=127.0.0.1:4001:4002:observer", None, None)),
            "no server": outcome(lambda: operator.reconfig("some thing", None, None)),
            "one participant": outcome(lambda: operator.reconfig(None, "1,2", None)),
            "no members": outcome(lambda: operator.reconfig(None, None, "server.1=127.0.0.1")),
            "no number": outcome(lambda: operator.reconfig(None, "two", None)),
            "no majority runs": outcome(lambda: operator.reconfig(not_running, "1,3", None)),
        } == {
            "no permission": "NoAuthError",
            "stale": "BadVersionError",
            "no client port": "BadArgumentsError",
            "no server": "BadArgumentsError",
            "one participant": "BadArgumentsError",
            "no members": "BadArgumentsError",
            "no number": "MarshallingError",
            "no majority runs": "NewConfigNoQuorumError",
        }
        assert not events
        data, stat = operator.reconfig(new, None, None, version)
        lines = members_in(data)
        assert lines == [*quorum.lines, "server.9=127.0.0.1:4001:4002:observer;0.0.0.0:4003"]
        assert stat.mzxid == int(data.decode().partition("version=")[2], 16) > version
        wait_until(lambda: events == ["CHANGED"], 60, "the other server's client is notified")
        assert members_in(anonymous.get("/zookeeper/config")[0]) == lines
        assert members_in(operator.reconfig(None, "9,4", None)[0]) == quorum.lines[:3]
        assert members_in(operator.reconfig(None, None, ",".join(quorum.lines[:3]))[0]) == quorum.lines[:3]
        # A server that is asked to remove itself replies before it leaves.
        assert members_in(operator.reconfig(None, "2", None)[0]) == [quorum.lines[0], quorum.lines[2]]
    finally:
        for client in (anonymous, operator):
            client.stop()
            client.close()


def members_in(data: bytes) -> list[str]:
    """Returns the server lines, sorted. After a change each ZooKeeper server lists them in its own order."""
    return sorted(data.decode().partition("version=")[0].split())


def outcome(ask: Callable[[], object]) -> str:
    """Runs a call and returns the name of the kazoo exception that it raises, or "done"."""
    try:
        ask()
    except KazooException as error:
        return type(error).__name__
    return "done"
