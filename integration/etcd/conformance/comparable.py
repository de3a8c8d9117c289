"""Normalises responses so that the responses of two servers can be compared byte for byte.

The cluster id, the member id, the Raft term and the remaining TTL of a lease are removed. Lists whose order etcd does
not define are sorted, as are key-value pairs that tie in a sorted range. If the limit of a range falls among tied
pairs, etcd does not define which of them are returned, so those pairs are masked.
"""

from __future__ import annotations

from typing import Any, Final

from google.protobuf.message import Message

from etcdcore.pb import rpc_pb2 as rpc

# The field that each sort_target sorts by. Target 0 is the key, which has no ties.
SORTED_BY: Final = {1: "version", 2: "create_revision", 3: "mod_revision", 4: "value"}
# Replaces the keys of tied pairs at the limit of a range.
UNDEFINED: Final = b"(others with the same sort key)"


def comparable(request: Any, response: Any) -> bytes:
    """Removes the server-specific parts of the response, in place, and returns the serialised response."""
    for name in ("cluster_id", "member_id", "raft_term"):
        response.header.ClearField(name)
    match response:
        case rpc.RangeResponse():
            _order_ties(request, response)
        case rpc.TxnResponse():
            _order_all_ties(request, response)
        case rpc.LeaseTimeToLiveResponse():
            if response.TTL > 0:
                response.TTL = 1
            _sort(response.keys, sorted(response.keys))
        case rpc.LeaseLeasesResponse():
            # The server sorts leases by expiry time, which varies by milliseconds between servers.
            _sort(response.leases, sorted(response.leases, key=lambda lease: int(lease.ID)))
        case _:
            pass
    encoded: bytes = response.SerializeToString(deterministic=True)
    return encoded


def _sort(field: Any, values: list[Any]) -> None:
    copies = [_copy(value) if isinstance(value, Message) else value for value in values]
    del field[:]
    field.extend(copies)


def _copy(message: Message) -> Message:
    copied = type(message)()
    copied.CopyFrom(message)
    return copied


def _order_all_ties(request: rpc.TxnRequest, response: rpc.TxnResponse) -> None:
    branch = request.success if response.succeeded else request.failure
    for asked, answered in zip(branch, response.responses, strict=True):
        if asked.HasField("request_range"):
            _order_ties(asked.request_range, answered.response_range)
        elif asked.HasField("request_txn"):
            _order_all_ties(asked.request_txn, answered.response_txn)


def _order_ties(request: rpc.RangeRequest, response: rpc.RangeResponse) -> None:
    name = SORTED_BY.get(request.sort_target)
    if name is None:
        return
    pairs = list(response.kvs)
    if response.more:
        last = getattr(pairs[-1], name)
        tied = [pair for pair in pairs if getattr(pair, name) == last]
        pairs = [pair for pair in pairs if getattr(pair, name) != last]
        pairs += [type(pair)(key=UNDEFINED) for pair in tied]
    values = [getattr(pair, name) for pair in pairs]
    # Sort only within each group of ties, so that a server that did not sort at all still shows a difference.
    position = {value: number for number, value in reversed(list(enumerate(values)))}
    _sort(response.kvs, sorted(pairs, key=lambda pair: (position[getattr(pair, name)], pair.key)))
