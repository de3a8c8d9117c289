"""Checks that etcdcore starts with the extreme numbers and durations that etcd accepts."""

import pytest

from etcdcore.config.flags.table import FLAGS, REFUSED
from etcdcore.config.flags.values import DURATION, SIGNED, UNSIGNED
from integration.peers.etcd import Etcdctl, OurEtcd, RealEtcd

# etcd limits the first two itself. With extreme values of the others it crashes or cannot serve.
EXCLUDED = {"heartbeat-interval", "election-timeout", "max-concurrent-streams", "max-request-bytes"}
ETCDCORE_ONLY = {"max-response-bytes"}


def every_flag(values, without=()):
    return [
        f"--{flag.name}={values[flag.kind]}"
        for flag in FLAGS.values()
        if flag.kind in values
        and flag.effect != REFUSED
        and not flag.renamed
        and flag.name not in (*EXCLUDED, *ETCDCORE_ONLY, *without)
    ]


CASES = {
    "large": [
        *every_flag({UNSIGNED: 2**62 + 1, SIGNED: 2**62 + 1, DURATION: "1000000h"}, ["quota-backend-bytes"]),
        "--max-concurrent-streams=4294967295",
        "--max-request-bytes=10737418240",
        "--auto-compaction-retention=1000000",
    ],
    "zero": every_flag({UNSIGNED: 0, SIGNED: 0, DURATION: "0s"}, ["compact-hash-check-time"]),
    "negative": [
        *every_flag(
            {SIGNED: -1, DURATION: "-1s"},
            ["compact-hash-check-time", "compaction-batch-limit", "max-learners", "corrupt-check-time"],
        ),
        "--auto-compaction-mode=revision",
        "--auto-compaction-retention=1h",
    ],
    "many heartbeats": ["--heartbeat-interval=1", "--election-timeout=2000", "--backend-batch-interval=1h"],
}


@pytest.mark.parametrize("kind", [RealEtcd, OurEtcd])
@pytest.mark.parametrize("case", CASES)
def test_a_server_with_extreme_values_serves(case, kind, tmp_path):
    server = kind(tmp_path, CASES[case])
    server.wait_serving = server.wait_answering  # etcd reports no storage version before its first commit.
    with server:
        etcdctl = Etcdctl.of(server)
        etcdctl("put", "key", "value")
        assert etcdctl("get", "key", "--print-value-only").strip() == "value"


@pytest.mark.parametrize("case", CASES)
def test_the_grpcio_server_serves_with_extreme_values(case, tmp_path):
    with OurEtcd(tmp_path, [*CASES[case], "--grpc-server=grpcio"]) as server:
        assert Etcdctl.of(server)("put", "key", "value").strip() == "OK"


@pytest.mark.parametrize("kind", [RealEtcd, OurEtcd])
def test_a_compaction_of_one_batch_never_sleeps(kind, tmp_path):
    with kind(tmp_path, ["--compaction-sleep-interval=1h"]) as server:
        etcdctl = Etcdctl.of(server)
        for revision in (2, 3):
            etcdctl("put", "key", "value")
            etcdctl("compact", "--physical", str(revision))
        assert server.stop() in (0, -15)
