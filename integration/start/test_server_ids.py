"""Tests that a zkbridge server works with any id that ZooKeeper accepts in `myid`."""

from contextlib import ExitStack

from integration.conformance.client.raw_client import RawClient
from integration.peers.process import free_port
from integration.peers.quorum import OurMember, server_line
from tests.waiting import wait_until

# 1001 and 1257 have the same low byte. The low byte of 255 and of the last id is the marker of TTL znodes.
IDS = (0, 255, 1001, 1257, 2**63 - 1)
EPHEMERAL = 1


def test_members_with_any_ids_form_an_ensemble_whose_sessions_own_their_ephemerals(tmp_path):
    ports = {number: free_port() for number in IDS}
    lines = [server_line(number, port) for number, port in ports.items()]
    members = [OurMember(tmp_path / str(number), number, lines, {}, port) for number, port in ports.items()]
    with ExitStack() as stack:
        for member in members:
            stack.callback(member.child.kill)
            member.child.spawn()
        for member in members:
            member.wait_serving()
        wait_until(lambda: sorted(member.mode() for member in members) == [*["follower"] * 4, "leader"], 60, "a leader")
        session_ids = set()
        for number, member in zip(IDS, members, strict=True):
            client = RawClient(member.port)
            stack.callback(client.drop)
            session_id = client.connect().session_id
            session_ids.add(session_id)
            client.create(f"/{number}", flags=EPHEMERAL)
            assert client.get_data(f"/{number}")[1].owner == session_id
            assert all(line.encode() in client.get_data("/zookeeper/config")[0] for line in lines)
        assert len(session_ids) == len(IDS)
