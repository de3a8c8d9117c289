"""Tests that clients that do not read their watch streams use bounded memory and do not block other clients."""

from __future__ import annotations

from pathlib import Path

import grpc
import pytest

from etcdcore.pb import rpc_pb2 as pb
from integration.etcd.behaviour.client import Client
from integration.peers.etcd import EtcdServer, OurEtcd

VALUE_BYTES = 200_000
PUTS = 600
GROWTH_BYTES_MAX = 64 << 20


def resident_bytes(server: EtcdServer) -> int:
    for line in Path(f"/proc/{server.child.pid}/status").read_text().splitlines():
        if line.startswith("VmRSS:"):
            return int(line.split()[1]) * 1024
    raise AssertionError("the process has no resident memory")


def test_stalled_watchers_block_no_other_client_and_get_all_events_later(etcd: EtcdServer) -> None:
    client = Client(etcd)
    stalled_channel = etcd.channel()
    quick = client.watch()
    quick.create(pb.WatchCreateRequest(key=b"k"))
    open_stalled = stalled_channel.stream_stream("/etcdserverpb.Watch/Watch")
    request = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k")).SerializeToString()
    stalled = [open_stalled(iter([request])) for _ in range(5)]
    assert all(pb.WatchResponse.FromString(next(call)).created for call in stalled)
    before = resident_bytes(etcd)
    for number in range(PUTS):
        client.put(b"k", bytes(VALUE_BYTES))
        assert quick.next().events[0].kv.version == number + 1
    # Each stalled watcher is now 120 MB behind.
    growth = resident_bytes(etcd) - before
    versions: list[int] = []
    while len(versions) < PUTS:
        versions += [event.kv.version for event in pb.WatchResponse.FromString(next(stalled[0])).events]
    assert versions == list(range(1, PUTS + 1))
    for call in stalled:
        call.cancel()
    stalled_channel.close()
    client.close()
    if etcd.kind == "etcdcore":
        assert growth < GROWTH_BYTES_MAX + PUTS * VALUE_BYTES, f"grew by {growth >> 20} MiB"


def test_a_connection_whose_unread_streams_fill_its_memory_limit_is_closed(tmp_path):
    with OurEtcd(tmp_path, [f"--max-response-bytes={16 << 20}"]) as etcd, etcd.channel() as channel:
        client = Client(etcd)
        for _ in range(PUTS // 3):
            client.put(b"k", bytes(VALUE_BYTES))
        client.close()
        request = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"k", start_revision=1)).SerializeToString()
        calls = [channel.stream_stream("/etcdserverpb.Watch/Watch")(iter([request]), timeout=120) for _ in range(5)]
        with pytest.raises(grpc.RpcError) as ended:
            for _ in calls[0]:
                pass
        assert ended.value.code() == grpc.StatusCode.UNAVAILABLE
