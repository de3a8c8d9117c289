"""A ZooKeeper client with reconnecting sessions, pipelined requests and watches. It records everything in a `History`.

The caller supplies time, randomness and connections: simulated ones here, real ones in integration/faults. The client
encodes and decodes with the product's jute records, which the codec's property tests cover.
"""

from __future__ import annotations

import asyncio
import struct
from collections import deque
from collections.abc import Callable
from random import Random
from typing import Any, Final, Protocol, cast

from tests.simulation.harness.zookeeper.history import OK, Event, History, Kind, Operation, Resume, SessionLife
from zkbridge import opcodes
from zkbridge.jute import multi
from zkbridge.jute.records import (
    ACL,
    AddWatchRequest,
    AuthPacket,
    ConnectRequest,
    ConnectResponse,
    Create2Response,
    CreateRequest,
    DeleteRequest,
    ErrorResponse,
    ExistsRequest,
    GetChildrenRequest,
    GetChildrenResponse,
    GetDataRequest,
    GetDataResponse,
    Id,
    RemoveWatchesRequest,
    SetDataRequest,
    SetDataResponse,
    SetWatches,
    SetWatches2,
    SyncRequest,
    WatcherEvent,
)

OPEN: Final = [ACL(31, Id("world", "anyone"))]
EPHEMERAL: Final = 1
SEQUENTIAL: Final = 2
PING_XID: Final = -2
EVENT_XID: Final = -1
AUTH_XID: Final = -4
SET_WATCHES_XID: Final = -8
ANY_WATCHES: Final = 3
RETRY_S: Final = 0.05


class Environment(Protocol):
    """The clock, the random generator and the trace that a client needs."""

    @property
    def now_s(self) -> float: ...

    @property
    def rng(self) -> Random: ...

    def after(self, delay_s: float, act: Callable[[], None]) -> None: ...

    def trace(self, line: str) -> None: ...


class Connector(Protocol):
    """The network between a client and the servers."""

    def connect(self, name: str, port: int, client: asyncio.Protocol) -> None:
        """Calls the client's `connection_made`, or `connection_lost` if the connection is refused."""

    def partition(self, name: str) -> object:
        """Blocks all traffic of the named client."""

    def is_delivering(self, transport: asyncio.BaseTransport | None) -> bool:
        """Returns True if bytes written to the transport now will reach the server soon."""


class Wire(asyncio.Protocol):
    """One connection of a client. It splits the incoming bytes into frames. The client ignores old connections."""

    def __init__(self, client: SimClient) -> None:
        self._client: Final = client
        self.transport: asyncio.Transport | None = None
        self._buffer = bytearray()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast(asyncio.Transport, transport)
        self._client.connected(self)

    def data_received(self, data: bytes) -> None:
        self._buffer += data
        while len(self._buffer) >= 4:
            (length,) = struct.unpack_from(">i", self._buffer)
            if len(self._buffer) < 4 + length:
                return
            frame = bytes(self._buffer[4 : 4 + length])
            del self._buffer[: 4 + length]
            self._client.received(self, frame)

    def connection_lost(self, exc: Exception | None) -> None:
        self._client.lost(self)

    def send(self, body: bytes) -> None:
        if self.transport is not None:
            self.transport.write(struct.pack(">i", len(body)) + body)


class SimClient:
    """A client that connects by itself and pings. With `is_paused` it stops pinging, so that its session can expire."""

    def __init__(
        self, world: Environment, network: Connector, history: History, name: str, port: int, timeout_ms: int
    ) -> None:
        self._world: Final = world
        self._network: Final = network
        self._history: Final = history
        self.name: Final = name
        self.port = port
        self._timeout_ms: Final = timeout_ms
        self._wire: Wire | None = None
        self.is_connected = False
        self.is_paused = False
        self.is_dead = False
        self.session: SessionLife | None = None
        self._password = bytes(16)
        self.last_zxid = 0
        self._xid = 0
        self.connection = 0
        self._position = 0
        self._last_received_s = 0.0
        self._pending: Final[deque[tuple[int, Operation | None]]] = deque()
        self.data_watches: Final[set[str]] = set()
        self.exist_watches: Final[set[str]] = set()
        """The paths of the watches that `exists` has set on missing znodes."""
        self.child_watches: Final[set[str]] = set()
        self.persistent_watches: Final[dict[bool, set[str]]] = {False: set(), True: set()}
        """The paths of the persistent watches: recursive watches under the key True, and the others under False."""
        self._act(0.0, self._connect)
        self._act(timeout_ms / 3000, self._keep_alive)

    # --- connecting ---

    def _act(self, delay_s: float, act: Callable[[], None]) -> None:
        self._world.after(delay_s, act)

    def _connect(self) -> None:
        if self._wire is None and not self.is_dead:
            self._wire = Wire(self)
            self._last_received_s = self._world.now_s
            self._network.connect(self.name, self.port, self._wire)

    def connected(self, wire: Wire) -> None:
        """Sends the connect request once the socket is open."""
        if wire is not self._wire:
            return
        self._last_received_s = self._world.now_s
        session_id = self.session.session_id if self.session is not None else 0
        self._record_send()
        request = ConnectRequest(0, self.last_zxid, self._timeout_ms, session_id, self._password, False)
        wire.send(request.encode())

    def lost(self, wire: Wire) -> None:
        """Handles a lost connection and schedules a reconnect. The outcome of the pending requests stays unknown."""
        if wire is not self._wire:
            return
        self._wire = None
        self.is_connected = False
        self._pending.clear()
        if not self.is_dead:
            self._act(self._world.rng.uniform(RETRY_S / 2, RETRY_S), self._connect)

    def _drop(self) -> None:
        wire = self._wire
        if wire is not None:
            self.lost(wire)
            if wire.transport is not None:
                wire.transport.abort()

    def _keep_alive(self) -> None:
        if self.is_dead:
            return
        silent_s = self._world.now_s - self._last_received_s
        if self._wire is not None and not self.is_paused:
            if silent_s > self._timeout_ms * 2 / 3000:
                self._drop()
            elif self.is_connected:
                self._send_frame(struct.pack(">ii", PING_XID, opcodes.PING))
        self._act(self._timeout_ms / 3000, self._keep_alive)

    def stop(self) -> None:
        """Simulates the death of the client's process: the connection is reset, and the session is left to expire."""
        self.is_dead = True
        self._drop()

    def leave(self) -> None:
        """Simulates the loss of the client's host: the client falls silent, and the server's connection stays open."""
        self.is_dead = True
        self._network.partition(self.name)

    # --- sending ---

    def _send_frame(self, body: bytes) -> None:
        assert self._wire is not None
        self._record_send()
        self._wire.send(body)

    def _record_send(self) -> None:
        """Records that the client has sent something, unless a partition or a broken connection keeps it from the
        server.
        """
        transport = self._wire.transport if self._wire is not None else None
        if self.session is not None and self._network.is_delivering(transport):
            self.session.record_send(self._world.now_s)

    def _request(self, opcode: int, record: bytes, operation: Operation | None) -> None:
        self._xid += 1
        self._pending.append((self._xid, operation))
        self._send_frame(struct.pack(">ii", self._xid, opcode) + record)

    def _operation(
        self, kind: Kind, path: str, values: dict[str, bytes] | None = None, watch: bool = False
    ) -> Operation:
        assert self.session is not None
        history = self._history
        operation = Operation(
            len(history.operations),
            self.name,
            self.session.session_id,
            self.connection,
            kind,
            path,
            values or {},
            self._world.now_s,
            watch=watch,
        )
        history.operations.append(operation)
        return operation

    def set(self, path: str, value: bytes) -> None:
        operation = self._operation(Kind.SET, path, {path: value})
        self._request(opcodes.SET_DATA, SetDataRequest(path, value, -1).encode(), operation)

    def get(self, path: str, watch: bool) -> None:
        operation = self._operation(Kind.GET, path, watch=watch)
        self._request(opcodes.GET_DATA, GetDataRequest(path, watch).encode(), operation)

    def sync_get(self, path: str) -> None:
        operation = self._operation(Kind.SYNC_GET, path)
        self._request(opcodes.SYNC, SyncRequest(path).encode(), None)
        self._request(opcodes.GET_DATA, GetDataRequest(path, False).encode(), operation)

    def exists(self, path: str, watch: bool) -> None:
        operation = self._operation(Kind.EXISTS, path, watch=watch)
        self._request(opcodes.EXISTS, ExistsRequest(path, watch).encode(), operation)

    def add_watch(self, path: str, is_recursive: bool) -> None:
        operation = self._operation(Kind.ADD_RECURSIVE_WATCH if is_recursive else Kind.ADD_WATCH, path)
        self._request(opcodes.ADD_WATCH, AddWatchRequest(path, int(is_recursive)).encode(), operation)

    def remove_watches(self, path: str) -> None:
        """Removes this client's watches of every type on the path."""
        operation = self._operation(Kind.REMOVE_WATCHES, path)
        self._request(opcodes.REMOVE_WATCHES, RemoveWatchesRequest(path, ANY_WATCHES).encode(), operation)

    def children(self, path: str, watch: bool) -> None:
        operation = self._operation(Kind.CHILDREN, path, watch=watch)
        self._request(opcodes.GET_CHILDREN, GetChildrenRequest(path, watch).encode(), operation)

    def create_sequential(self, prefix: str, value: bytes) -> None:
        operation = self._operation(Kind.CREATE_SEQUENTIAL, prefix, {prefix: value})
        self._request(opcodes.CREATE2, CreateRequest(prefix, value, OPEN, SEQUENTIAL).encode(), operation)

    def create(self, path: str, value: bytes) -> None:
        """Creates a persistent znode for the test's setup. The request is not recorded in the history."""
        self._request(opcodes.CREATE, CreateRequest(path, value, OPEN, 0).encode(), None)

    def create_ephemeral(self, path: str, value: bytes) -> None:
        operation = self._operation(Kind.CREATE_EPHEMERAL, path, {path: value})
        self._request(opcodes.CREATE2, CreateRequest(path, value, OPEN, EPHEMERAL).encode(), operation)

    def delete(self, path: str) -> None:
        operation = self._operation(Kind.DELETE, path)
        self._request(opcodes.DELETE, DeleteRequest(path, -1).encode(), operation)

    def set_all(self, values: dict[str, bytes]) -> None:
        """Sets the data of several znodes in one multi."""
        operation = self._operation(Kind.MULTI, next(iter(values)), values)
        operations: list[tuple[int, multi.MultiOperation]] = [
            (opcodes.SET_DATA, SetDataRequest(path, value, -1)) for path, value in values.items()
        ]
        self._request(opcodes.MULTI, multi.MultiRequest(operations).encode(), operation)

    def ask(self, opcode: int, path: str, record: bytes, check_reply: Callable[[int, bytes], None]) -> None:
        """Sends any request. `check_reply` is called with the error code and the body of the reply."""
        operation = self._operation(Kind.OTHER, path)
        operation.check_reply = check_reply
        self._request(opcode, record, operation)

    def authenticate(self, scheme: str, secret: bytes) -> None:
        """Adds an identity to the current connection."""
        self._send_frame(struct.pack(">ii", AUTH_XID, opcodes.AUTH) + AuthPacket(0, scheme, secret).encode())

    def close(self) -> None:
        operation = self._operation(Kind.CLOSE, "/")
        self._request(opcodes.CLOSE_SESSION, b"", operation)

    @property
    def pending_count(self) -> int:
        return len(self._pending)

    # --- receiving ---

    def received(self, wire: Wire, frame: bytes) -> None:
        """Handles one frame from the server."""
        if wire is not self._wire or self.is_dead:
            return
        self._last_received_s = self._world.now_s
        if not self.is_connected:
            self._established(frame)
            return
        xid, zxid, code = struct.unpack_from(">iqi", frame)
        if xid == PING_XID:
            return
        if xid == AUTH_XID:
            assert code == OK, f"{self.name} failed to authenticate: {code}"
            return
        self._position += 1
        if xid == EVENT_XID:
            self._fired(WatcherEvent.decode(frame, 16), zxid)
            return
        if zxid > 0:
            self.last_zxid = max(self.last_zxid, zxid)
        if xid == SET_WATCHES_XID:
            assert code == OK, f"{self.name} can't set its watches again: {code}"
            self._history.resumes.append(Resume(self.name, self.connection, self._position, zxid))
            return
        expected, operation = self._pending.popleft()
        assert xid == expected, f"{self.name}: answer to {xid}, expected {expected}: answers are out of order"
        if operation is not None:
            self._answered(operation, zxid, code, frame[16:])

    def _established(self, frame: bytes) -> None:
        response = ConnectResponse.decode(frame)
        now_s = self._world.now_s
        self.connection += 1
        if response.session_id == 0:
            assert self.session is not None, "a new session was refused"
            self._end_session("expired")
            self._drop()
            return
        self.is_connected = True
        if self.session is None:
            life = SessionLife(response.session_id, self.name, response.time_out, now_s, now_s)
            assert life.session_id not in self._history.sessions, "a session id was given out twice"
            self._history.sessions[life.session_id] = self.session = life
            self._password = bytes(response.passwd or b"")
        else:
            self._set_watches()
        self._world.trace(f"{self.name} has session {response.session_id:#x}")

    def _set_watches(self) -> None:
        """Restores the session's watches on a new connection."""
        once = [sorted(paths) for paths in (self.data_watches, self.exist_watches, self.child_watches)]
        persistent = [sorted(self.persistent_watches[is_recursive]) for is_recursive in (False, True)]
        if any(persistent):
            record = SetWatches2(self.last_zxid, *once, *persistent).encode()
            self._send_frame(struct.pack(">ii", SET_WATCHES_XID, opcodes.SET_WATCHES2) + record)
        elif any(once):
            record = SetWatches(self.last_zxid, *once).encode()
            self._send_frame(struct.pack(">ii", SET_WATCHES_XID, opcodes.SET_WATCHES) + record)

    def _forget_watches(self, path: str | None = None) -> None:
        """Forgets the watches on `path`, or all watches if it is None."""
        for paths in (self.data_watches, self.exist_watches, self.child_watches, *self.persistent_watches.values()):
            if path is None:
                paths.clear()
            else:
                paths.discard(path)

    def _end_session(self, how: str) -> None:
        assert self.session is not None
        self.session.ended, self.session.ended_s = how, self._world.now_s
        self._world.trace(f"{self.name} lost session {self.session.session_id:#x}: {how}")
        self.session = None
        self._password = bytes(16)
        self._forget_watches()
        self.last_zxid = 0

    def _fired(self, event: WatcherEvent, zxid: int) -> None:
        path = event.path or ""
        self._history.events.append(
            Event(self.name, self.connection, path, event.type, self._position, self._world.now_s, zxid)
        )
        self._world.trace(f"{self.name} receives event {event.type} of {path}")
        if event.type == 4:
            self.child_watches.discard(path)
        else:
            self.data_watches.discard(path)
            self.exist_watches.discard(path)
            self.child_watches.discard(path) if event.type == 2 else None

    def _answered(self, operation: Operation, zxid: int, code: int, body: bytes) -> None:
        operation.returned_s = self._world.now_s
        operation.code, operation.zxid, operation.seen_zxid, operation.position = code, zxid, zxid, self._position
        if operation.check_reply is not None:
            operation.check_reply(code, body)
        elif code == OK:
            self._take_result(operation, body)
        elif operation.watch and operation.has_set_watch:
            self.exist_watches.add(operation.path)
        what = f"{operation.kind.value} {operation.path}"
        self._world.trace(f"{self.name} {what} -> {code} {zxid:#x} {operation.result!r}")

    def _take_result(self, operation: Operation, body: bytes) -> None:
        kind = operation.kind
        if kind in (Kind.GET, Kind.SYNC_GET):
            data = GetDataResponse.decode(body)
            assert data.stat is not None
            operation.result, operation.mzxid = data.data, data.stat.mzxid
            operation.versions = {operation.path: data.stat.version}
            if operation.watch:
                self.data_watches.add(operation.path)
        elif kind is Kind.EXISTS:
            if operation.watch:
                self.data_watches.add(operation.path)
        elif kind in (Kind.ADD_WATCH, Kind.ADD_RECURSIVE_WATCH):
            self.persistent_watches[kind is Kind.ADD_RECURSIVE_WATCH].add(operation.path)
        elif kind is Kind.REMOVE_WATCHES:
            self._forget_watches(operation.path)
        elif kind is Kind.SET:
            stat: Any = SetDataResponse.decode(body).stat
            operation.zxid, operation.mzxid, operation.versions = stat.mzxid, stat.mzxid, {operation.path: stat.version}
        elif kind is Kind.MULTI:
            for path, (_, result) in zip(operation.values, multi.MultiResponse.decode(body).results, strict=True):
                if isinstance(result, ErrorResponse):
                    operation.code = result.err or operation.code
                elif isinstance(result, SetDataResponse) and result.stat is not None:
                    operation.zxid, operation.versions[path] = result.stat.mzxid, result.stat.version
        elif kind is Kind.CHILDREN:
            operation.result = tuple(sorted(name or "" for name in GetChildrenResponse.decode(body).children or ()))
            if operation.watch:
                self.child_watches.add(operation.path)
        elif kind in (Kind.CREATE_SEQUENTIAL, Kind.CREATE_EPHEMERAL):
            created = Create2Response.decode(body)
            operation.result, operation.zxid = created.path, created.stat.czxid
            if kind is Kind.CREATE_EPHEMERAL and self.session is not None:
                self.session.ephemerals[operation.path] = operation
        elif kind is Kind.DELETE:
            if self.session is not None:
                self.session.ephemerals.pop(operation.path, None)
        elif kind is Kind.CLOSE:
            self._end_session("closed")
            self._drop()


class RoamingClient(SimClient):
    """A client that picks a random one of `ports` for every connection attempt. The caller may extend the list."""

    def __init__(
        self, world: Environment, network: Connector, history: History, name: str, ports: list[int], timeout_ms: int
    ) -> None:
        super().__init__(world, network, history, name, ports[0], timeout_ms)
        self._ports: Final = ports

    def _connect(self) -> None:
        self.port = self._world.rng.choice(self._ports)
        super()._connect()
