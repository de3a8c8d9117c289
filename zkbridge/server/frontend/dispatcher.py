"""Handles the requests of clients that have a session, and sends the replies in order.

A read is answered at once from the in-memory tree, unless earlier requests of the connection are unanswered. A write is
submitted to the store, and answered when its revision is applied. A request that cannot be answered yet waits in the
connection's queue (see `connection.pipeline`).

Invariants:
1. A connection's replies are sent in the order of its requests, except that auth and SASL are answered at once, as in
   ZooKeeper.
2. An error can depend on writes in flight, such as NodeExists for a znode that is still being created. Such an error is
   sent only after those writes have succeeded. If one of them fails, the request is validated again
   (docs/design.md#writes-in-flight).
3. A request runs with the credentials that its connection had when the request arrived.
4. A client's requests wait while the client does not read its replies. Also, once an event-loop iteration has used up
   its time budget (see `etcdcore.slicing`), this expensive work is postponed:
   - a read for which `is_long_read` is true
   - a big batch of replies or of waiting writes
   - a large reply, if the iteration has already built one
"""

from __future__ import annotations

import asyncio
from typing import Final, final

import structlog

from zkbridge import opcodes
from zkbridge.backend.interface import Backend
from zkbridge.errors import (
    AUTH_FAILED,
    MARSHALLING_ERROR,
    NOT_READ_ONLY,
    SESSION_CLOSED_REQUIRE_AUTH,
    SESSION_EXPIRED,
    SYSTEM_ERROR,
    UNIMPLEMENTED,
    ProtocolError,
)
from zkbridge.jute.records import AuthPacket, SyncRequest
from zkbridge.jute.wire import LAYOUT_ERROR, JuteError, read_int
from zkbridge.protocol.replies import (
    RefusedAnswer,
    ReplyEncoder,
    encode_error,
    encode_refused_answer,
    encode_reply,
)
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.connection.connection import OUTPUT_STEP_BYTES, Connection
from zkbridge.server.connection.pipeline import BARRIER, READ, REFUSED, UNPLANNED, Pending
from zkbridge.server.frontend.read_requests import ReadRequests
from zkbridge.server.frontend.sasl import SaslHandler
from zkbridge.server.request_cost import LARGE_REPLY_BYTES, REQUEST_COST, STEP_COST, is_long_read
from zkbridge.server.sessions.tracker import SessionTracker
from zkbridge.server.statistics import ServerStatistics
from zkbridge.server.writer.role import WriterTask
from zkbridge.server.writes.callbacks import ClientBarrier, PipelineOwner, Reconfigurer
from zkbridge.server.writes.local import WriteHandler
from zkbridge.server.writes.planners import PLANNERS
from zkbridge.sessions.credentials import AuthRules, authenticate, is_of_other_ensemble, meets_enforced_schemes
from zkbridge.tree.replica import Replica

_log = structlog.get_logger()

READS_UNTIMED_MAX: Final = 16
BYTES_UNTIMED_MAX: Final = 32 * 1024
"""The size limit for a batch of read replies whose latency is recorded as 0 ms instead of being measured.

A batch within this limit and within `READS_UNTIMED_MAX` replies takes less than a millisecond.
"""

_BODY: Final = 8
_UNKNOWN_OPCODE_ZXID: Final = -1
_OUT_OF_ORDER_ZXID: Final = 0


@final
class Dispatcher(PipelineOwner, WriterTask):
    """Handles the requests of every connection that has a session, and sends each connection's replies in order."""

    def __init__(
        self,
        *,
        backend: Backend,
        replica: Replica,
        reads: ReadRequests,
        write_handler: WriteHandler,
        tracker: SessionTracker,
        auth_rules: AuthRules,
        sasl: SaslHandler,
        statistics: ServerStatistics,
        reconfigurer: Reconfigurer | None = None,
    ) -> None:
        self._backend: Final = backend
        self._replica: Final = replica
        self._reads: Final = reads
        self._readers: Final = reads.handlers
        self._reply_encoder: Final = ReplyEncoder()
        self._write_handler: Final = write_handler
        self._reconfigurer: Final = reconfigurer
        self._tracker: Final = tracker
        self._auth_rules: Final = auth_rules
        self._sasl: Final = sasl
        self._is_enforcing: Final = bool(auth_rules.enforced_schemes)
        self._read_latency_ms: Final = statistics.read_latency_ms
        self._update_latency_ms: Final = statistics.update_latency_ms
        self._refusal_reason: str | None = None
        self._has_large_reply = False
        """Whether a large reply was already built in this event-loop iteration.

        If so, the size of each further reply is estimated before it is built, so that a large one can be postponed.
        """
        self._is_receiving = True
        self._is_submitting = True

    # Incoming requests

    def receive(self, client: Connection, frames: list[bytes]) -> None:
        """Handles the frames of a connection that has a session. Raises ProtocolError for an incomplete header."""
        now_ms = monotonic_ms()
        session = client.session
        assert session is not None
        if session.is_closing or not self._is_receiving:
            return  # Dropped without a reply, as in ZooKeeper. The connection is about to be closed.
        if self._is_enforcing and not meets_enforced_schemes(client.credentials, self._auth_rules):
            self._receive_unauthenticated(client, frames)
            return
        replica = self._replica
        readers = self._readers
        output = client.output
        pipeline = client.pipeline
        entries = pipeline.entries
        is_active = False
        is_paused = client.is_output_paused
        step_bytes = 0
        read_count = 0
        xid = opcode = 0
        for frame in frames:
            try:
                xid = read_int(frame, 0)
                opcode = read_int(frame, 4)
            except LAYOUT_ERROR:
                raise ProtocolError(f"frame of {len(frame)} bytes, expected at least the request header") from None
            reader = readers.get(opcode)
            if reader is None:
                if opcode == opcodes.AUTH:
                    self._authenticate(client, xid, frame)
                elif opcode == opcodes.SASL:
                    self._sasl.receive(client, xid, frame)
                else:
                    is_active = True
                    self._receive_other(client, xid, opcode, frame, now_ms)
                if client.is_closing:
                    return
                continue
            is_active = True
            may_be_long = opcode >= opcodes.MULTI_READ or self._has_large_reply
            if entries or is_paused or (may_be_long and self._must_wait(client, opcode, frame)):
                pipeline.append(Pending(READ, xid, opcode, frame, client.credentials, now_ms))
                continue
            read_count += 1
            try:
                answer = reader(client, frame, client.credentials)
            except JuteError:
                answer = MARSHALLING_ERROR
            if isinstance(answer, int):
                output.append(encode_error(xid, replica.zxid, answer))
            elif isinstance(answer, RefusedAnswer):
                output.append(encode_refused_answer(xid, replica.zxid, answer))
            elif opcode == opcodes.PING:
                xid = opcodes.PING_XID
                output.append(encode_reply(xid, replica.zxid, answer))
            else:
                output.append(self._reply_encoder.encode(frame, replica.zxid, answer))
                step_bytes += len(answer)
                if len(answer) > LARGE_REPLY_BYTES:
                    self._record_large_reply()
                if step_bytes > OUTPUT_STEP_BYTES:  # invariant 4
                    client.end_slice()
                    step_bytes = 0
                    is_paused = client.is_output_paused
                    if client.is_closing:
                        return
        client.counts.record_answered(xid, opcode, replica.zxid, now_ms)
        if read_count:
            # Reading the clock would add a tenth to the time of a small read, only to measure 0.
            latency_ms = 0
            if (
                read_count > READS_UNTIMED_MAX
                or step_bytes > BYTES_UNTIMED_MAX
                or (opcode >= opcodes.MULTI_READ and is_long_read(opcode))
            ):
                latency_ms = monotonic_ms() - now_ms
            client.counts.record_latency(latency_ms)
            self._read_latency_ms.observe_many(latency_ms, read_count)
        if is_active and now_ms >= session.fresh_until_ms:
            self._tracker.touch(session, now_ms)

    def _receive_unauthenticated(self, client: Connection, frames: list[bytes]) -> None:
        """Handles the frames of a client that has to authenticate first (`enforce.auth.schemes`).

        Any request but auth or SASL closes the connection. Even a ping does, as in ZooKeeper.
        """
        for index, frame in enumerate(frames):
            try:
                xid = read_int(frame, 0)
                opcode = read_int(frame, 4)
            except LAYOUT_ERROR:
                raise ProtocolError(f"frame of {len(frame)} bytes, expected at least the request header") from None
            if opcode == opcodes.AUTH:
                self._authenticate(client, xid, frame)
            elif opcode == opcodes.SASL:
                self._sasl.receive(client, xid, frame)
            else:
                _log.info("client_sent_away", peer=client.peer, reason="it has no identity of enforce.auth.schemes")
                client.output.append(encode_error(xid, _OUT_OF_ORDER_ZXID, SESSION_CLOSED_REQUIRE_AUTH))
                client.half_close()
            if client.is_closing:
                return
            if meets_enforced_schemes(client.credentials, self._auth_rules):
                if index + 1 < len(frames):
                    self.receive(client, frames[index + 1 :])
                return

    def _receive_other(self, client: Connection, xid: int, opcode: int, frame: bytes, now_ms: int) -> None:
        if client.is_read_only and (opcode in PLANNERS or opcode == opcodes.SYNC):
            self._refuse_read_only(client, Pending(REFUSED, xid, opcode, frame, client.credentials, now_ms))
        elif opcode == opcodes.RECONFIG and self._reconfigurer is not None:
            pending = Pending(BARRIER, xid, opcode, frame, client.credentials, now_ms)
            client.pipeline.append(pending)
            client.pipeline.begin_barrier()
            self._reconfigurer.receive(self, client, pending)
        elif opcode in PLANNERS:
            pending = Pending(UNPLANNED, xid, opcode, frame, client.credentials, now_ms)
            client.pipeline.append(pending)
            if client.pipeline.unplanned_count or client.pipeline.barrier_count:
                client.pipeline.plan_later(pending)
            else:
                self._submit(client, pending)
        elif opcode == opcodes.SYNC:
            self._sync(client, xid, frame, now_ms)
        else:
            pending = Pending(REFUSED, xid, opcode, frame, client.credentials, now_ms)
            # ZooKeeper knows the createSession opcode, fails to decode its timeout, and keeps the connection.
            code = MARSHALLING_ERROR if opcode == opcodes.CREATE_SESSION else UNIMPLEMENTED
            pending.mark_refused(code, b"", is_ready=True)
            client.pipeline.append(pending)
            self.drain(client)

    def _refuse_read_only(self, client: Connection, pending: Pending) -> None:
        """Refuses a write or sync of a read-only client.

        A closeSession succeeds if the session was created in read-only mode. Such a session exists only in this
        server's memory, so closing it needs no write.
        """
        client.pipeline.append(pending)
        if pending.opcode == opcodes.CLOSE_SESSION and not self._tracker.knows(client.session_id):
            pending.mark_submitted()
            pending.mark_ready(b"")
        else:
            pending.mark_refused(NOT_READ_ONLY, b"", is_ready=True)
        self.drain(client)

    def _sync(self, client: Connection, xid: int, frame: bytes, now_ms: int) -> None:
        pending = Pending(BARRIER, xid, opcodes.SYNC, frame, client.credentials, now_ms)
        client.pipeline.append(pending)
        try:
            pending.keep_body(SyncRequest.decode(frame, _BODY).encode())
        except JuteError:
            pending.mark_refused(MARSHALLING_ERROR, b"", is_ready=True)
            self.drain(client)
            return
        client.pipeline.begin_barrier()
        self._backend.request_barrier(ClientBarrier(self, client, pending))

    def _authenticate(self, client: Connection, xid: int, frame: bytes) -> None:
        try:
            packet = AuthPacket.decode(frame, _BODY)
        except JuteError as error:
            # ZooKeeper decodes auth and SASL packets as it reads the socket, so a bad one closes the connection.
            raise ProtocolError(f"auth packet: {error}") from error
        if is_of_other_ensemble(packet.scheme, packet.auth, self._auth_rules):
            _log.info("client_of_other_ensemble", peer=client.peer)
            client.abort()
            return
        credentials = authenticate(client.credentials, packet.scheme, packet.auth, client.peer_host, self._auth_rules)
        if credentials is None:
            _log.info("client_auth_failed", peer=client.peer, scheme=packet.scheme)
            client.output.append(encode_error(xid, _OUT_OF_ORDER_ZXID, AUTH_FAILED))
            client.half_close()
            return
        client.authenticated(credentials)
        client.output.append(encode_reply(xid, _OUT_OF_ORDER_ZXID, b""))

    def _submit(self, client: Connection, pending: Pending) -> bool:
        """Submits a queued write to the store, or refuses the write. Returns False if the write has to wait."""
        if self._refusal_reason is not None:
            pending.mark_refused(SYSTEM_ERROR, b"", is_ready=True)
            self.drain(client)
            return True
        if not self._is_submitting:
            client.pipeline.plan_later(pending)
            return False
        return self._write_handler.submit(self, client, pending)

    # Outgoing replies

    def drain(self, client: Connection) -> None:
        """Processes the client's queued requests in order, until a request has to wait.

        Reads and finished writes are answered, and waiting writes are submitted to the store.
        """
        pipeline = client.pipeline
        entries = pipeline.entries
        if not pipeline.begin_drain():
            return
        step_bytes = 0
        cost = 0
        while entries and not client.is_closing and not client.is_output_paused:  # invariant 4
            head = entries[0]
            kind = head.kind
            if kind == READ:
                if self._must_wait(client, head.opcode, head.frame):
                    break
                pipeline.popleft()
                step_bytes += self._answer_read(client, head)
                if step_bytes > OUTPUT_STEP_BYTES:
                    client.end_slice()
                    step_bytes = 0
            elif kind == REFUSED:
                if not head.is_ready:
                    break  # invariant 2
                pipeline.popleft()
                self._answer_refused(client, head)
            elif kind == UNPLANNED:
                cost += REQUEST_COST + len(head.frame)
                if cost > STEP_COST and not client.has_time():
                    break
                pipeline.begin_planning()
                if not self._submit(client, head):
                    break
            elif head.is_ready:
                pipeline.popleft()
                self._answer_ready(client, head)
            else:
                break
        pipeline.end_drain()

    def resubmit(self, client: Connection) -> None:
        """Sends the client's replies that are ready, and submits its waiting writes to the store.

        Unlike `drain`, this method also submits writes that are queued behind an unanswered request.
        """
        self.drain(client)
        pipeline = client.pipeline
        # On an external etcd, the handler itself submits the writes behind the oldest request.
        if not (pipeline.unplanned_count and self._write_handler.accepts_any_entry) or client.is_closing:
            return
        if pipeline.begin_drain():
            cost = 0
            for entry in list(pipeline.entries):
                if entry.kind == BARRIER and not entry.is_ready:
                    break
                if entry.kind == UNPLANNED:
                    cost += REQUEST_COST + len(entry.frame)
                    if cost > STEP_COST and not client.has_time():
                        break
                    pipeline.begin_planning()
                    if not self._submit(client, entry) or client.is_closing:
                        break
            pipeline.end_drain()
            self.drain(client)

    def _answer_read(self, client: Connection, pending: Pending) -> int:
        """Answers a read that was queued, and returns the size of the reply's body."""
        try:
            answer = self._readers[pending.opcode](client, pending.frame, pending.credentials)
        except JuteError:
            answer = MARSHALLING_ERROR
        except ProtocolError as error:
            _log.info("client_protocol_violated", peer=client.peer, reason=str(error))
            client.abort()
            return 0
        latency_ms = monotonic_ms() - pending.received_ms
        client.counts.record_latency(latency_ms)
        self._read_latency_ms.observe(latency_ms)
        if isinstance(answer, int):
            client.send(encode_error(pending.xid, self._replica.zxid, answer))
            return 0
        if isinstance(answer, RefusedAnswer):
            client.send(encode_refused_answer(pending.xid, self._replica.zxid, answer))
            return len(answer.body)
        if pending.opcode == opcodes.PING:
            client.send(encode_reply(opcodes.PING_XID, self._replica.zxid, answer))
        else:
            client.send(self._reply_encoder.encode(pending.frame, self._replica.zxid, answer))
            if len(answer) > LARGE_REPLY_BYTES:
                self._record_large_reply()
        return len(answer)

    def _must_wait(self, client: Connection, opcode: int, frame: bytes) -> bool:
        """Returns True if the read is expensive and this event-loop iteration has no time left (invariant 4).

        In that case the client's requests are scheduled to continue later.
        """
        is_long = is_long_read(opcode) or (
            self._has_large_reply and self._reads.estimate_reply_bytes(opcode, frame) > LARGE_REPLY_BYTES
        )
        return is_long and not client.has_time()

    def _record_large_reply(self) -> None:
        if not self._has_large_reply:
            self._has_large_reply = True
            asyncio.get_running_loop().call_soon(self._forget_large_reply)

    def _forget_large_reply(self) -> None:
        self._has_large_reply = False

    def _answer_refused(self, client: Connection, pending: Pending) -> None:
        latency_ms = monotonic_ms() - pending.received_ms
        client.counts.record_latency(latency_ms)
        self._update_latency_ms.observe(latency_ms)
        if pending.code == UNIMPLEMENTED and pending.opcode not in PLANNERS:
            client.send(encode_error(pending.xid, _UNKNOWN_OPCODE_ZXID, UNIMPLEMENTED))
            client.half_close()
        elif pending.opcode == opcodes.CLOSE_SESSION and client.is_close_requested:
            # If the session has meanwhile ended in another way, its close counts as a success.
            code = 0 if pending.code == SESSION_EXPIRED else pending.code
            client.send(encode_error(pending.xid, self._replica.zxid, code))
            client.close()
        elif pending.code:
            client.send(encode_error(pending.xid, self._replica.zxid, pending.code))
        else:
            client.send(encode_reply(pending.xid, self._replica.zxid, pending.body))

    def _answer_ready(self, client: Connection, pending: Pending) -> None:
        client.send(encode_reply(pending.xid, self._replica.zxid, pending.body))
        latency_ms = monotonic_ms() - pending.received_ms
        client.counts.record_applied(self._replica.zxid, latency_ms)
        if pending.kind == BARRIER:
            self._read_latency_ms.observe(latency_ms)  # as in ZooKeeper: a sync changes nothing
        else:
            self._update_latency_ms.observe(latency_ms)
        if pending.opcode == opcodes.CLOSE_SESSION:
            client.close()

    # Changes in whether writes are accepted

    def writer_began(self) -> None:
        """Submits the queued writes, now that this server may write to the store."""
        self._submit_waiting()

    def writer_ended(self) -> None:
        """Called when this server is no longer the leader. Retries the queued writes, which are now forwarded."""
        self._submit_waiting()

    def _submit_waiting(self) -> None:
        for client in self._write_handler.take_waiting():
            self.resubmit(client)

    def stop_receiving(self) -> None:
        """Drops the requests that arrive from now on, because the server is shutting down."""
        self._is_receiving = False

    def stop_submitting(self) -> None:
        """Stops submitting writes to the store, because the server is shutting down. Queued writes get no reply."""
        self._is_submitting = False

    def write_state_changed(self, reason: str | None) -> None:
        """Makes the server refuse writes for `reason`. None makes the server accept writes again."""
        self._refusal_reason = reason

    @property
    def refusal_reason(self) -> str | None:
        """The reason why writes are refused, or None if they are accepted."""
        return self._refusal_reason
