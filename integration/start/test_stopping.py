"""Tests SIGTERM to an etcdcore member whose peers are also stopping, are dead, or keep running."""

import os
import signal

import grpc
import pytest

from etcdcore.api.kv.service import PUT, RANGE
from etcdcore.pb import rpc_pb2
from integration.peers.etcd import OurEtcd
from integration.peers.etcd_cluster import EtcdCluster
from tests.waiting import wait_until

WAIT_S = 60
PUT_REQUEST = rpc_pb2.PutRequest(key=b"k", value=b"v").SerializeToString()
RANGE_REQUEST = rpc_pb2.RangeRequest(key=b"k").SerializeToString()


@pytest.fixture
def cluster(tmp_path):
    with EtcdCluster(OurEtcd, tmp_path) as started:
        yield started


def _is_leader(member):
    with member.channel() as channel:
        answer = channel.unary_unary("/etcdserverpb.Maintenance/Status")(b"", timeout=WAIT_S)
    status = rpc_pb2.StatusResponse.FromString(answer)
    return status.leader == status.header.member_id


def _leader_first(cluster):
    ordered = []

    def has_leader():
        roles = {member: _is_leader(member) for member in cluster.members}
        ordered[:] = sorted(roles, key=roles.get, reverse=True)
        return sum(roles.values()) == 1

    wait_until(has_leader, WAIT_S, "one member leads")
    return ordered


@pytest.mark.parametrize("position", [0, 1], ids=["leader", "follower"])
def test_the_last_member_answers_its_calls_instead_of_waiting_for_a_quorum(cluster, position):
    others = _leader_first(cluster)
    last = others.pop(position)
    for member in others:
        member.kill()
    with last.channel() as channel:
        calls = [channel.unary_unary(PUT).future(PUT_REQUEST), channel.unary_unary(RANGE).future(RANGE_REQUEST)]
        # The calls of one connection arrive in order.
        channel.unary_unary(RANGE)(rpc_pb2.RangeRequest(key=b"k", serializable=True).SerializeToString())
        os.kill(last.child.pid, signal.SIGTERM)
        assert [call.exception(WAIT_S).details() for call in calls] == ["etcdserver: request timed out"] * 2
    last.stop()
    assert "connections_cut" not in last.child.log_text()


def test_members_that_stop_together_answer_every_call(cluster):
    channels = [member.channel() for member in cluster.members]
    for channel in channels:
        channel.unary_unary(PUT)(PUT_REQUEST, timeout=WAIT_S)
    calls = [channel.unary_unary(PUT).future(PUT_REQUEST) for _ in range(100) for channel in channels]
    for member in cluster.members:
        os.kill(member.child.pid, signal.SIGTERM)
    for call in calls:
        assert call.exception(WAIT_S) is None or call.code() == grpc.StatusCode.UNAVAILABLE
    for member, channel in zip(cluster.members, channels, strict=True):
        channel.close()
        member.stop()
        assert "server stopped" in member.child.log_text() and "connections_cut" not in member.child.log_text()
