"""Tests that encoding JSON piece by piece gives the same text as encoding it at once."""

import json

import pytest

from etcdcore.pb import kv_pb2, rpc_pb2
from etcdcore.web.gateway.json_pieces import PIECE_BYTES, write_pieces
from etcdcore.web.gateway.json_write import write_message

HEADER = rpc_pb2.ResponseHeader(revision=5)
PAIRS = [
    kv_pb2.KeyValue(key=b"%d" % n, value=bytes(PIECE_BYTES if n % 700 == 1 else 30), lease=-n) for n in range(3000)
]
RANGE = rpc_pb2.RangeResponse(header=HEADER, kvs=PAIRS, more=True, count=9000)
OPS = [rpc_pb2.ResponseOp(response_put=rpc_pb2.PutResponse()), rpc_pb2.ResponseOp(response_range=RANGE)]


@pytest.mark.parametrize(
    "message",
    [
        rpc_pb2.RangeResponse(),
        RANGE,
        rpc_pb2.TxnResponse(responses=[*OPS, rpc_pb2.ResponseOp(response_txn=rpc_pb2.TxnResponse(responses=OPS))]),
        rpc_pb2.WatchResponse(header=HEADER, events=[kv_pb2.Event(type=1, kv=pair, prev_kv=pair) for pair in PAIRS]),
        rpc_pb2.LeaseTimeToLiveResponse(ID=1, TTL=-1, keys=[pair.value for pair in PAIRS]),
    ],
    ids=lambda message: type(message).__name__,
)
def test_the_pieces_are_small_and_join_to_the_whole(message):
    data = message.SerializeToString()
    pieces = list(write_pieces(type(message), data, 0, len(data)))
    assert json.loads("".join(pieces)) == json.loads(write_message(message))
    assert max(map(len, pieces)) < 4 * PIECE_BYTES
