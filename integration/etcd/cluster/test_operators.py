"""The life of a cluster as its operators and clients see it: one story on three of ours and on three of etcd's."""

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


def _of_three(kind: type[EtcdServer], folder: Path) -> list[str]:
    """Whoever is asked answers for all; who is lost is missed as little as can be."""
    cluster = EtcdCluster(kind, folder)
    one, two, three = cluster.members
    # Two members listen on two peer URLs each. The others know the first of one, and the second of the other.
    one.child.command.append(f"--listen-peer-urls={one.peer_url},http://127.0.0.1:{free_port()}")
    two.child.command.append(f"--listen-peer-urls=http://127.0.0.1:{free_port()},{two.peer_url}")
    with cluster:
        seen = Observer(cluster)
        ids = seen.know_ids()
        seen.run(cluster.leader(), "move-leader", ids["m1"]) if cluster.leader() is not one else None
        assert cluster.leader() is one
        seen.seen.clear()  # who was elected first is chance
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

        # One is lost, then another: what is left knows that it is not enough.
        one.kill()
        seen.until(two, "put", "a", "c")
        seen.notices_the_loss(two, ids["m1"])
        seen.run(two, "member", "remove", ids["m3"])
        three.kill()
        wait_until(lambda: not cluster.status(two).get("leader"), 60, "the last one misses its leader")
        for command in (("get", "a", "--consistency=s"), ("get", "a"), ("put", "a", "d"), ("member", "list")):
            seen.run(two, *command, patience="2s")
        seen.run(two, "move-leader", ids["m3"], patience="2s")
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
            # A busy machine may cause an election of its own, or make the leader give up.
            assert any(_hands_over(cluster, number) for _ in range(HAND_OVERS_MAX)), number.name
        seen.until(two, "put", "a", "f")
        seen.hashes_agree(compacted=4)
        if kind is OurEtcd:
            # Of what was done above, only the page that said what failed.
            assert {error for member in cluster.members for error in errors_of(member)} <= {"health_check_failed"}
        return seen.seen


def _hands_over(cluster: EtcdCluster, number: signal.Signals) -> bool:
    """Whether another member leads, one term later, when the leader has ended on this signal. It is started again."""
    leader = cluster.leader()
    before = cluster.status(leader)
    os.kill(leader.child.pid, number)
    wait_until(lambda: not leader.child.is_running(), SETTLE_S, f"the leader ends on {number.name}")
    assert leader.stop() in (0, -number)
    after = cluster.status(cluster.running()[0])
    leader.start()
    is_replaced = after.get("leader") not in (None, before.get("leader"))
    return is_replaced and after.get("raftTerm") == before.get("raftTerm", 0) + 1


def _of_changes(kind: type[EtcdServer], folder: Path) -> list[str]:
    """A learner comes and becomes a voter, the leader is removed, an erased disk is no way back."""
    with EtcdCluster(kind, folder, flags=["--bcrypt-cost=4"]) as cluster:
        seen = Observer(cluster)
        first = cluster.members[0]
        for number in range(3):
            seen.run(first, "put", f"k{number}", "v")
        # Members that have met a moment ago are no quorum to build on.
        seen.until(first, "member", "add", "nobody", "--learner", "--peer-urls=http://127.0.0.1:1")
        ids = seen.know_ids()
        seen.run(first, "member", "add", "other", "--learner", "--peer-urls=http://127.0.0.1:2")
        seen.run(first, "member", "promote", ids["http://127.0.0.1:1"])
        seen.run(first, "member", "remove", ids["http://127.0.0.1:1"])
        learner = cluster.join("m4", is_learner=True)
        seen.know(learner)
        wait_until(lambda: cluster.status(learner).get("isLearner") is True, 60, "the learner answers")
        ids = seen.know_ids()
        for command in (("get", "k1", "--consistency=s"), ("get", "k1"), ("put", "k1", "w"), ("member", "list")):
            seen.run(learner, *command)
        for page in ("/health", "/readyz?verbose"):
            seen.page(learner, page)
        assert metric(learner, "etcd_server_is_learner") == 1
        _promote_as_root(seen, learner, ids["m4"])
        wait_until(lambda: _has_vote(cluster, learner), 60, "the learner knows that it is none any more")
        seen.run(learner, "put", "k1", "w")
        assert metric(learner, "etcd_server_is_learner") == 0
        seen.hashes_agree()

        leader = cluster.leader()
        others = cluster.followers()
        seen._names |= {ids[leader.name]: "leader", leader.name: "leader"}
        seen.removes(others[0], ids[leader.name])
        seen.ends(leader)
        leader.child.spawn()
        seen.ends(leader)
        cluster.members.remove(leader)
        seen.until(learner, "put", "k1", "x")

        lost = next(member for member in cluster.followers() if member is not learner)
        seen._names |= {lost.name: "lost"}
        lost.kill()
        shutil.rmtree(lost.data_dir)
        lost.child.spawn()
        seen.ends(lost)
        assert "has already been bootstrapped" in lost.child.log_tail()
        return seen.seen


def _promote_as_root(seen: Observer, learner: EtcdServer, learner_id: str) -> None:
    """With authentication on, only root may promote, through the leader or a follower. Tokens are good everywhere."""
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


@pytest.mark.parametrize("story", [_of_three, _of_changes], ids=["members are lost", "members are changed"])
def test_both_clusters_live_alike(story: object, tmp_path: Path) -> None:
    assert callable(story)
    theirs = story(RealEtcd, tmp_path / "theirs")
    ours = story(OurEtcd, tmp_path / "ours")
    assert ours == theirs
