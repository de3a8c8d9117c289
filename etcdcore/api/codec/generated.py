"""Decodes requests with the generated protobuf classes.

The KV service has faster, hand-written decoders, which call the `slow_*` functions for unusual encodings. All other
services call `parse`.
"""

from typing import Final, TypeVar, cast

from google.protobuf.descriptor import Descriptor
from google.protobuf.message import DecodeError, Message

from etcdcore.api.codec.wire_check import WireError, check_wire
from etcdcore.apply.checks import EMPTY_OP
from etcdcore.apply.commands import (
    EQUAL,
    GREATER,
    LESS,
    NOT_EQUAL,
    TARGET_LEASE,
    TARGET_VALUE,
    TARGET_VERSION,
    Compare,
    DeleteRange,
    Op,
    Put,
    Range,
    Txn,
)
from etcdcore.pb import rpc_pb2

_OPERANDS: Final = ("version", "create_revision", "mod_revision", "value", "lease")
"""Maps each value of etcd's `Compare.target` enum to the name of the field that holds the value to compare with."""

AnyMessage = TypeVar("AnyMessage", bound=Message)


class MessageInvalid(ValueError):
    """A request cannot be parsed as the method's message type. The error text is that of grpc-go and etcd."""

    @property
    def in_stream(self) -> str:
        """The error text in the form that grpc-go uses when the malformed message belongs to a streaming call."""
        return str(self).replace(_UNARY, _IN_STREAM, 1)


_UNARY: Final = "grpc: error unmarshalling request: "
_IN_STREAM: Final = "grpc: failed to unmarshal the received message: "


def parse(kind: type[AnyMessage], data: bytes) -> AnyMessage:
    """Parses `data` as a message of type `kind`, as strictly as etcd does. Raises MessageInvalid."""
    try:
        message = kind.FromString(data)
    except DecodeError as error:
        _check(kind, data)
        # etcd 3.6 accepts strings that are not UTF-8. etcd 3.7 refuses them with this text.
        raise MessageInvalid(f"{_UNARY}string field contains invalid UTF-8") from error
    size = message.ByteSize()
    message.DiscardUnknownFields()
    if message.ByteSize() != size:
        _check(kind, data)
    return message


def _check(kind: type[AnyMessage], data: bytes) -> None:
    try:
        check_wire(cast(Descriptor, kind.DESCRIPTOR), data)
    except WireError as error:
        raise MessageInvalid(f"{_UNARY}{error}") from error


def slow_put(data: bytes) -> Put:
    return _put(parse(rpc_pb2.PutRequest, data))


def slow_range(data: bytes) -> Range:
    return _range(parse(rpc_pb2.RangeRequest, data))


def slow_delete_range(data: bytes) -> DeleteRange:
    return _delete_range(parse(rpc_pb2.DeleteRangeRequest, data))


def slow_txn(data: bytes) -> Txn:
    return _txn(parse(rpc_pb2.TxnRequest, data))


def make_compare(target: int, result: int, key: bytes, operand: int | bytes, range_end: bytes) -> Compare:
    """Builds a transaction's Compare from its protobuf fields. `result` is the operator, such as EQUAL or LESS.

    Unknown enum values are accepted, as in etcd. An unknown `target` compares as equal to any operand. A compare with
    an unknown operator succeeds.
    """
    if not 0 <= target <= TARGET_LEASE:
        is_true = result == EQUAL or not 0 <= result <= NOT_EQUAL
        return Compare(TARGET_VERSION, GREATER if is_true else LESS, key, -1, range_end)
    if not 0 <= result <= NOT_EQUAL:
        return Compare(TARGET_VERSION, GREATER, key, 0 if target == TARGET_VALUE else -1, range_end)
    return Compare(target, result, key, operand, range_end)


def _put(request: rpc_pb2.PutRequest) -> Put:
    return Put(request.key, request.value, request.lease, request.prev_kv, request.ignore_value, request.ignore_lease)


def _range(request: rpc_pb2.RangeRequest) -> Range:
    return Range(
        request.key,
        request.range_end,
        request.limit,
        request.revision,
        request.sort_order,
        request.sort_target,
        request.serializable,
        request.keys_only,
        request.count_only,
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    )


def _delete_range(request: rpc_pb2.DeleteRangeRequest) -> DeleteRange:
    return DeleteRange(request.key, request.range_end, request.prev_kv)


def _txn(request: rpc_pb2.TxnRequest) -> Txn:
    return Txn(
        [_compare(compare) for compare in request.compare],
        [_op(op) for op in request.success],
        [_op(op) for op in request.failure],
    )


def _compare(compare: rpc_pb2.Compare) -> Compare:
    operand: int | bytes = b"" if compare.target == TARGET_VALUE else 0
    field = compare.WhichOneof("target_union")
    if 0 <= compare.target <= TARGET_LEASE and field == _OPERANDS[compare.target]:
        operand = getattr(compare, field)
    return make_compare(compare.target, compare.result, compare.key, operand, compare.range_end)


def _op(op: rpc_pb2.RequestOp) -> Op:
    kind = op.WhichOneof("request")
    if kind == "request_put":
        return _put(op.request_put)
    if kind == "request_range":
        return _range(op.request_range)
    if kind == "request_delete_range":
        return _delete_range(op.request_delete_range)
    if kind == "request_txn":
        return _txn(op.request_txn)
    return EMPTY_OP
