"""Kills the server during a defragmentation (etcd issue 14685) and after membership changes."""

from __future__ import annotations

import threading
import time
from random import Random

import grpc

from etcdcore.pb import rpc_pb2 as pb
from integration.etcd.admin.recorder import PATHS, Recorder
from integration.peers.etcd import OurEtcd
from tests.scale import scaled

ROUNDS = scaled(5, minimum=2)
PUTS_MIN = 12
"""The minimum number of puts in each round, however long they wait for the defragmentation."""
VALUE = b"x" * 4000


def _defragment_until_it_dies(server: OurEtcd) -> None:
    with server.channel() as channel:
        defragment = channel.unary_unary(PATHS["Defragment"])
        while True:
            try:
                defragment(b"", timeout=60)
            except grpc.RpcError:
                return


def test_acknowledged_writes_survive_a_kill_during_defragmentation(our_etcd: OurEtcd) -> None:
    random = Random(20)
    acknowledged: dict[bytes, int] = {}
    number = 0
    for _ in range(ROUNDS):
        defragmenting = threading.Thread(target=_defragment_until_it_dies, args=(our_etcd,), daemon=True)
        with our_etcd.channel() as channel:
            put = channel.unary_unary(PATHS["Put"], response_deserializer=pb.PutResponse.FromString)
            defragmenting.start()
            end = time.monotonic() + random.uniform(0.3, 1.2)
            least = number + PUTS_MIN
            while time.monotonic() < end or number < least:
                key = b"k%d" % (number % 200)
                number += 1
                answer = put(pb.PutRequest(key=key, value=VALUE).SerializeToString(), timeout=60)
                acknowledged[key] = answer.header.revision
            our_etcd.kill()
        defragmenting.join(60)
        assert not defragmenting.is_alive()
        our_etcd.start()
        with our_etcd.channel() as channel:
            read = channel.unary_unary(PATHS["Range"], response_deserializer=pb.RangeResponse.FromString)
            found = read(pb.RangeRequest(key=b"k", range_end=b"l").SerializeToString(), timeout=60)
        assert {pair.key: pair.mod_revision for pair in found.kvs} == acknowledged
        assert all(pair.value == VALUE for pair in found.kvs)


def test_acknowledged_membership_changes_survive_a_kill(our_etcd: OurEtcd) -> None:
    to = Recorder(our_etcd)
    for number in range(4):
        added = to.ask(
            "MemberAdd",
            pb.MemberAddRequest(peerURLs=[f"http://127.0.0.1:{number + 1}"], isLearner=True),
            pb.MemberAddResponse,
        )
        to.restart(is_kill=True)
        listed = to.ask("MemberList", pb.MemberListRequest(linearizable=True), pb.MemberListResponse)
        assert added.member.ID in [member.ID for member in listed.members]
        to.put(b"a")
        assert " -> header" in to.lines[-1]
        to.ask("MemberRemove", pb.MemberRemoveRequest(ID=added.member.ID), pb.MemberRemoveResponse)
        to.restart(is_kill=True)
        listed = to.ask("MemberList", pb.MemberListRequest(linearizable=True), pb.MemberListResponse)
        assert [member.name for member in listed.members] == ["default"]
    to.close()
