"""Runs the same operator scenarios on three etcdcore members and on three etcd members, and compares the output."""

from __future__ import annotations

import os
import shutil
import signal
from pathlib import Path

import pytest

from etcdcore.pb import rpc_pb2 as pb
from integration.etcd.cluster.observer import SETTLE_S, Observer, errors_of, metric
from integration.peers.etcd import RANGE, EtcdServer, OurEtcd, RealEtcd
from integration.peers.etcd_cluster import EtcdCluster
from integration.peers.process import free_port
from tests.waiting import wait_until

AUTHENTICATE = "/etcdserverpb.Auth/Authenticate"
LEADER_CHANGES = "etcd_server_leader_changes_seen_total"
HAND_OVERS_MAX = 5


def _lose_members(kind: type[EtcdServer], folder: Path) -> list[str]:
    """Sends commands to every member, stops members until the quorum is lost, and recovers. Returns the transcript."""
    cluster = EtcdCluster(kind, folder)
    one, two, three = cluster.members
    # Two members listen on two peer URLs each. One advertises its first URL, and the other its second.
    one.child.command.append(f"--listen-peer-urls={one.peer_url},http://127.0.0.1:{free_port()}")
    two.child.command.append(f"--listen-peer-urls=http://127.0.0.1:{free_port()},{two.peer_url}")
    with cluster:
        seen = Observer(cluster)
        ids = seen.name_ids()
        seen.run(cluster.leader(), "move-leader", ids["m1"]) if cluster.leader() is not one else None
        assert cluster.leader() is one
        seen.seen.clear()  # The first leader is random.
        seen.run(two, "member", "list")
        seen.run(two, "put", "a", "b")
        seen.run(three, "get", "a")
        lease = cluster.etcdctl(three)("lease", "grant", "100").split()[1]
        seen._names[lease] = "lease"
        seen.run(three, "put", "leased", "c", f"--lease={lease}")
        seen.run(two, "lease", "keep-alive", "--once", lease)
        seen.run(three, "lease", "timetolive", lease, "--keys")
        seen.run(three, "lease", "keep-alive", "--once", "77")
        seen.run(two, "lease", "revoke", lease)
        seen.run(one, "get", "leased")
        seen.run(two, "move-leader", ids["m3"])
        changes = metric(two, LEADER_CHANGES)
        seen.run(one, "move-leader", ids["m3"])
        assert cluster.leader() is three
        wait_until(lambda: metric(two, LEADER_CHANGES) > changes, SETTLE_S, "the new leader is counted")
        assert metric(two, LEADER_CHANGES) <= cluster.status(two)["raftTerm"]
        if kind is OurEtcd:  # etcd probes its peers too seldom to wait for.
            round_trips = f'etcd_network_peer_round_trip_time_seconds_sum{{To="{ids["m3"]}"}}'
            wait_until(lambda: metric(two, round_trips) > 0, SETTLE_S, "round trips are measured")
        seen.run(two, "endpoint", "health")
        seen.metrics(two)
        seen.hashes_agree()

        # One member is killed, then another. The survivor notices that it has no quorum.
        one.kill()
        seen.until(two, "put", "a", "c")
        seen.wait_peer_lost(two, ids["m1"])
        seen.run(two, "member", "remove", ids["m3"])
        three.kill()
        wait_until(lambda: not cluster.status(two).get("leader"), 60, "the last one misses its leader")
        for command in (("get", "a", "--consistency=s"), ("get", "a"), ("put", "a", "d"), ("member", "list")):
            seen.run(two, *command, timeout="2s")
        seen.run(two, "move-leader", ids["m3"], timeout="2s")
        for page in ("/health", "/health?serializable=true", "/livez?verbose", "/readyz?verbose"):
            seen.page(two, page)
        for member in (one, three):
            member.child.spawn()
        seen.until(two, "put", "a", "e")
        for member in (one, three):
            member.wait_serving()
        seen.run(one, "get", "a")
        seen.run(two, "compact", "4", "--physical")
        for number in (signal.SIGTERM, signal.SIGINT):
            # A busy machine may cause an extra election, or make the leader give up the transfer.
            assert any(_hands_over(cluster, number) for _ in range(HAND_OVERS_MAX)), number.name
        seen.until(two, "put", "a", "f")
        seen.hashes_agree(compacted=4)
        if kind is OurEtcd:
            # The only expected errors are the failed health checks above.
            assert {error for member in cluster.members for error in errors_of(member)} <= {"health_check_failed"}
        return seen.seen


def _hands_over(cluster: EtcdCluster, number: signal.Signals) -> bool:
    """Stops the leader with a signal and restarts it. Returns True if another member took over in the next term."""
    leader = cluster.leader()
    before = cluster.status(leader)
    os.kill(leader.child.pid, number)
    wait_until(lambda: not leader.child.is_running(), SETTLE_S, f"the leader ends on {number.name}")
    assert leader.stop() in (0, -number)
    after = cluster.status(cluster.running()[0])
    leader.start()
    is_replaced = after.get("leader") not in (None, before.get("leader"))
    return is_replaced and after.get("raftTerm") == before.get("raftTerm", 0) + 1


def _change_members(kind: type[EtcdServer], folder: Path) -> list[str]:
    """Adds and promotes a learner, removes the leader, and starts a member with erased data. Returns the transcript."""
    with EtcdCluster(kind, folder, flags=["--bcrypt-cost=4"]) as cluster:
        seen = Observer(cluster)
        first = cluster.members[0]
        for number in range(3):
            seen.run(first, "put", f"k{number}", "v")
        # Members that have only just connected do not count as a healthy quorum for a membership change.
        seen.until(first, "member", "add", "absent", "--learner", "--peer-urls=http://127.0.0.1:1")
        ids = seen.name_ids()
        seen.run(first, "member", "add", "other", "--learner", "--peer-urls=http://127.0.0.1:2")
        seen.run(first, "member", "promote", ids["http://127.0.0.1:1"])
        seen.run(first, "member", "remove", ids["http://127.0.0.1:1"])
        learner = cluster.join("m4", is_learner=True)
        seen.name_ports(learner)
        wait_until(lambda: cluster.status(learner).get("isLearner") is True, 60, "the learner answers")
        ids = seen.name_ids()
        for command in (("get", "k1", "--consistency=s"), ("get", "k1"), ("put", "k1", "w"), ("member", "list")):
            seen.run(learner, *command)
        for page in ("/health", "/readyz?verbose"):
            seen.page(learner, page)
        assert metric(learner, "etcd_server_is_learner") == 1
        _promote_as_root(seen, learner, ids["m4"])
        wait_until(lambda: _has_vote(cluster, learner), 60, "the learner knows of its promotion")
        seen.run(learner, "put", "k1", "w")
        assert metric(learner, "etcd_server_is_learner") == 0
        seen.hashes_agree()

        leader = cluster.leader()
        others = cluster.followers()
        seen._names |= {ids[leader.name]: "leader", leader.name: "leader"}
        seen.remove(others[0], ids[leader.name])
        seen.wait_exit(leader)
        leader.child.spawn()
        seen.wait_exit(leader)
        cluster.members.remove(leader)
        seen.until(learner, "put", "k1", "x")

        lost = next(member for member in cluster.followers() if member is not learner)
        seen._names |= {lost.name: "lost"}
        lost.kill()
        shutil.rmtree(lost.data_dir)
        lost.child.spawn()
        seen.wait_exit(lost)
        assert "has already been bootstrapped" in lost.child.log_tail()
        return seen.seen


def _promote_as_root(seen: Observer, learner: EtcdServer, learner_id: str) -> None:
    """Checks that only root may promote a learner, through any member, and that auth tokens work on all members."""
    cluster = seen.cluster
    leader = cluster.leader()
    follower = next(member for member in cluster.members if member not in (leader, learner))
    for command in ("user add root:r", "user add guest:g", "user grant-role root root", "auth enable"):
        cluster.etcdctl(leader)(*command.split())
    for via in (leader, follower):
        refused = cluster.etcdctl(via).run("--user=guest:g", "member", "promote", learner_id)
        assert "permission denied" in refused.errors
    if cluster.kind is OurEtcd:  # etcd refuses such a token now and then.
        _use_fresh_tokens(leader, follower)
        _use_fresh_tokens(leader, learner)
    promote = ("--user=root:r", "member", "promote", learner_id)
    wait_until(lambda: cluster.etcdctl(follower).run(*promote).status == 0, SETTLE_S, "the learner is promoted")
    assert "can only promote a learner member" in cluster.etcdctl(leader).run(*promote).errors
    cluster.etcdctl(leader)("--user=root:r", "auth", "disable")
    for member in cluster.members:
        seen.until(member, "get", "k1")


def _use_fresh_tokens(one: EtcdServer, other: EtcdServer) -> None:
    with one.channel() as here, other.channel() as there:
        login = pb.AuthenticateRequest(name="root", password="r").SerializeToString()
        read = pb.RangeRequest(key=b"k1", serializable=True).SerializeToString()
        for _ in range(10):
            token = pb.AuthenticateResponse.FromString(here.unary_unary(AUTHENTICATE)(login, SETTLE_S)).token
            there.unary_unary(RANGE)(read, SETTLE_S, (("token", token),))


def _has_vote(cluster: EtcdCluster, member: EtcdServer) -> bool:
    status = cluster.status(member)
    return bool(status) and not status.get("isLearner")


@pytest.mark.parametrize("scenario", [_lose_members, _change_members], ids=["members are lost", "members are changed"])
def test_both_clusters_behave_alike(scenario: object, tmp_path: Path) -> None:
    assert callable(scenario)
    theirs = scenario(RealEtcd, tmp_path / "theirs")
    ours = scenario(OurEtcd, tmp_path / "ours")
    assert ours == theirs
