"""Encodes and decodes the multi and multiRead requests and their reply.

    request:  { MultiHeader(type, false, -1) | record of that type }*  MultiHeader(-1, true, -1)
    reply:    { MultiHeader(type, false, err) | result of that type }*  MultiHeader(-1, true, -1)

These records are not generated from the schema, because the type in each header selects the record that follows.
Sources: ZooKeeper MultiOperationRecord, MultiResponse, Op, CreateOptions.

Invariants:
1. Decoding raises JuteError if ZooKeeper would reject the whole request with MARSHALLINGERROR (-5).
2. Decoding validates nothing else. `zkbridge.plan` checks versions, TTLs, null paths and the flags of a createTTL.
"""

from typing import Final, final

from zkbridge import opcodes
from zkbridge.jute.records import (
    CheckVersionRequest,
    Create2Response,
    CreateRequest,
    CreateResponse,
    CreateTTLRequest,
    DeleteRequest,
    ErrorResponse,
    GetChildrenRequest,
    GetChildrenResponse,
    GetDataRequest,
    GetDataResponse,
    MultiHeader,
    SetDataRequest,
    SetDataResponse,
)
from zkbridge.jute.wire import LAYOUT_ERROR, JuteError, layout, out_of_range, read_bool, read_int, truncated_record

_TTL_FLAGS_MIN: Final = 5

MultiOperation = CreateRequest | CreateTTLRequest | DeleteRequest | SetDataRequest | CheckVersionRequest
MultiReadOperation = GetDataRequest | GetChildrenRequest
MultiResult = (
    CreateResponse | Create2Response | SetDataResponse | GetDataResponse | GetChildrenResponse | ErrorResponse | None
)

_HEADER_SIZE: Final = 9
_PACK_HEADER: Final = layout("i?i").pack
_END: Final = MultiHeader(-1, True, -1).encode()


@final
class MultiRequest:
    """A multi request (opcode 14): a list of (opcode, request) pairs that succeed or fail together."""

    __slots__ = ("operations",)

    def __init__(self, operations: list[tuple[int, MultiOperation]]) -> None:
        self.operations: Final = operations

    @staticmethod
    def decode(data: bytes, offset: int = 0) -> "MultiRequest":
        operations: list[tuple[int, MultiOperation]] = []
        type: int
        done: bool
        while True:
            try:
                type, done = _decode_header(data, offset)
            except LAYOUT_ERROR as error:
                raise truncated_record("MultiRequest", error) from None
            if done:
                return MultiRequest(operations)
            offset += _HEADER_SIZE
            operation: MultiOperation
            if type == opcodes.SET_DATA:
                operation, offset = SetDataRequest.decode_from(data, offset)
            elif type == opcodes.CHECK:
                operation, offset = CheckVersionRequest.decode_from(data, offset)
            elif type in (opcodes.CREATE, opcodes.CREATE2, opcodes.CREATE_CONTAINER):
                create, offset = CreateRequest.decode_from(data, offset)
                if create.flags < 0 or create.flags >= _TTL_FLAGS_MIN:
                    raise JuteError(f"MultiRequest: create flags {create.flags} in an operation of type {type}")
                operation = create
            elif type == opcodes.DELETE:
                operation, offset = DeleteRequest.decode_from(data, offset)
            elif type == opcodes.CREATE_TTL:
                operation, offset = CreateTTLRequest.decode_from(data, offset)
            else:
                raise JuteError(f"MultiRequest: operation of type {type}")
            operations.append((type, operation))

    def encode(self) -> bytes:
        parts: list[bytes] = []
        for type, operation in self.operations:
            parts.append(_encode_header(type, -1))
            parts.append(operation.encode())
        parts.append(_END)
        return b"".join(parts)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, MultiRequest) and self.operations == other.operations

    def __repr__(self) -> str:
        return f"MultiRequest(operations={self.operations!r})"


@final
class MultiReadRequest:
    """A multiRead request (opcode 22): a list of (opcode, request) pairs. Each has its own result and sets no watch."""

    __slots__ = ("operations",)

    def __init__(self, operations: list[tuple[int, MultiReadOperation]]) -> None:
        self.operations: Final = operations

    @staticmethod
    def decode(data: bytes, offset: int = 0) -> "MultiReadRequest":
        operations: list[tuple[int, MultiReadOperation]] = []
        type: int
        done: bool
        while True:
            try:
                type, done = _decode_header(data, offset)
            except LAYOUT_ERROR as error:
                raise truncated_record("MultiReadRequest", error) from None
            if done:
                return MultiReadRequest(operations)
            offset += _HEADER_SIZE
            operation: MultiReadOperation
            if type == opcodes.GET_DATA:
                operation, offset = GetDataRequest.decode_from(data, offset)
            elif type == opcodes.GET_CHILDREN:
                operation, offset = GetChildrenRequest.decode_from(data, offset)
            else:
                raise JuteError(f"MultiReadRequest: operation of type {type}")
            operations.append((type, operation))

    def encode(self) -> bytes:
        parts: list[bytes] = []
        for type, operation in self.operations:
            parts.append(_encode_header(type, -1))
            parts.append(operation.encode())
        parts.append(_END)
        return b"".join(parts)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, MultiReadRequest) and self.operations == other.operations

    def __repr__(self) -> str:
        return f"MultiReadRequest(operations={self.operations!r})"


@final
class MultiResponse:
    """The reply to a multi or multiRead: a list of (type, result) pairs.

    The result is None for a delete (2) or check (13), and an ErrorResponse for an error (-1).
    """

    __slots__ = ("results",)

    def __init__(self, results: list[tuple[int, MultiResult]]) -> None:
        self.results: Final = results

    @staticmethod
    def decode(data: bytes, offset: int = 0) -> "MultiResponse":
        results: list[tuple[int, MultiResult]] = []
        type: int
        done: bool
        while True:
            try:
                type, done = _decode_header(data, offset)
            except LAYOUT_ERROR as error:
                raise truncated_record("MultiResponse", error) from None
            if done:
                return MultiResponse(results)
            offset += _HEADER_SIZE
            result: MultiResult
            if type == opcodes.SET_DATA:
                result, offset = SetDataResponse.decode_from(data, offset)
            elif type in (opcodes.CHECK, opcodes.DELETE):
                result = None
            elif type == opcodes.CREATE:
                result, offset = CreateResponse.decode_from(data, offset)
            elif type == opcodes.CREATE2:
                result, offset = Create2Response.decode_from(data, offset)
            elif type == opcodes.GET_DATA:
                result, offset = GetDataResponse.decode_from(data, offset)
            elif type == opcodes.GET_CHILDREN:
                result, offset = GetChildrenResponse.decode_from(data, offset)
            elif type == opcodes.ERROR:
                result, offset = ErrorResponse.decode_from(data, offset)
            else:
                raise JuteError(f"MultiResponse: result of type {type}")
            results.append((type, result))

    def encode(self) -> bytes:
        parts: list[bytes] = []
        for type, result in self.results:
            if result is None:
                parts.append(_encode_header(type, 0))
            elif isinstance(result, ErrorResponse):
                parts.append(_encode_header(type, result.err))
                parts.append(result.encode())
            else:
                parts.append(_encode_header(type, 0))
                parts.append(result.encode())
        parts.append(_END)
        return b"".join(parts)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, MultiResponse) and self.results == other.results

    def __repr__(self) -> str:
        return f"MultiResponse(results={self.results!r})"


def _decode_header(data: bytes, offset: int) -> tuple[int, bool]:
    """Decodes a MultiHeader into (type, done). Its error field must be present but is ignored."""
    read_int(data, offset + 5)
    return read_int(data, offset), read_bool(data, offset + 4)


def _encode_header(type: int, err: int) -> bytes:
    try:
        return _PACK_HEADER(type, False, err)
    except LAYOUT_ERROR as error:
        raise out_of_range("MultiHeader", error) from None
