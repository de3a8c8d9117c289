"""The Lease service: LeaseGrant, LeaseRevoke, LeaseKeepAlive, LeaseTimeToLive and LeaseLeases.

Invariants:
1. A keepalive stream sends one response per request, in order. A request for an expired lease blocks the stream until
   the lease is revoked. So a client that receives TTL 0 knows that the lease is gone.
2. Only the leader knows when a lease expires. A follower forwards all waiting requests of a stream to the leader in one
   message (`member.leader_calls`). A leader that may have been replaced forwards the requests too, so that its
   leadership is confirmed first.
"""

from collections import deque
from typing import Final, final

from etcdcore.api.calls.gate import Identity
from etcdcore.api.calls.leader_watch import LeaderWatch
from etcdcore.api.calls.refused_stream import REFUSED
from etcdcore.api.calls.write_call import WriteCall
from etcdcore.api.codec.generated import MessageInvalid, parse
from etcdcore.api.codec.header import Headers
from etcdcore.api.kv.jobs import KvContext
from etcdcore.api.lease.keys_job import LeaseKeysJob
from etcdcore.api.lease.list_job import LeaseListJob
from etcdcore.apply.commands import Command, LeaseGrant, LeaseRevoke
from etcdcore.apply.results import LeaseGrantResult, LeaseRevokeResult, Outcome
from etcdcore.errors import INTERNAL, RESOURCE_EXHAUSTED, CoreError
from etcdcore.member.leader_calls import LEASE_TIMES, RENEW, Reply, pack_numbers, unpack_numbers
from etcdcore.member.proposals import Proposal
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.calls import Call, CallListener, MethodTable, StreamMethod, UnaryMethod
from etcdcore.varint import encode_varint, read_varint, to_int64

GRANT: Final = "/etcdserverpb.Lease/LeaseGrant"
REVOKE: Final = "/etcdserverpb.Lease/LeaseRevoke"
KEEP_ALIVE: Final = "/etcdserverpb.Lease/LeaseKeepAlive"
TIME_TO_LIVE: Final = "/etcdserverpb.Lease/LeaseTimeToLive"
LEASES: Final = "/etcdserverpb.Lease/LeaseLeases"

KEEP_ALIVES_WAITING_MAX: Final = 4096
"""The limit on unanswered requests of one keepalive stream. A client that exceeds it is not reading its responses."""

_ID_MAX: Final = (1 << 63) - 1


@final
class LeaseService:
    """The state that the Lease methods share.

    `waiting` holds the keepalive streams that are blocked until an expired lease has been revoked.
    """

    __slots__ = ("_ids", "context", "gate", "headers", "leader_watch", "member", "settings", "waiting")

    def __init__(self, context: KvContext, leader_watch: LeaderWatch, first_id: int) -> None:
        self.context: Final = context
        self.member: Final = context.member
        self.gate: Final = context.gate
        self.headers: Final = context.headers
        self.settings: Final = context.settings
        self.leader_watch: Final = leader_watch
        self._ids = first_id & _ID_MAX
        self.waiting: Final[dict[KeepAliveStream, None]] = {}

    def next_id(self) -> int:
        """Returns a positive lease id that is not in use."""
        leases = self.member.lessor.leases
        while True:
            self._ids = self._ids % _ID_MAX + 1
            if self._ids not in leases:
                return self._ids

    def write(self, command: Command, request_bytes: int, call: Call) -> None:
        """Runs the admission checks for a lease grant or revocation, and proposes the command to Raft."""
        admitted = self.gate.admit_command(call, command, request_bytes)
        if isinstance(admitted, CoreError):
            call.refuse(admitted)
            return
        self.member.submit(admitted, LeaseCall(self.headers, call))

    def step(self) -> None:
        """Retries the keepalive streams that wait for an expired lease to be revoked. Called periodically."""
        for stream in list(self.waiting):
            stream.step()


@final
class LeaseCall(WriteCall):
    """A lease grant or revocation in flight, which answers its call when applied."""

    __slots__ = ("_headers",)

    def __init__(self, headers: Headers, call: Call) -> None:
        super().__init__(call)
        self._headers: Final = headers

    def applied(self, result: Outcome | int) -> None:
        call = self.call
        if isinstance(result, LeaseGrantResult):
            header = self._headers.encode(result.revision)
            call.reply(header + b"\x10" + encode_varint(result.lease_id) + b"\x18" + encode_varint(result.ttl_s))
        elif isinstance(result, LeaseRevokeResult):
            call.reply(self._headers.encode(result.revision))
        else:
            assert isinstance(result, CoreError), f"unexpected outcome of a lease command: {result!r}"
            call.refuse(result)


@final
class KeepAliveStream(CallListener):
    """One LeaseKeepAlive stream."""

    __slots__ = ("_call", "_has_ended", "_is_forwarding", "_requests", "_service")

    def __init__(self, service: LeaseService, call: Call) -> None:
        self._service: Final = service
        self._call: Final = call
        self._requests: Final[deque[int]] = deque()
        self._has_ended = False
        self._is_forwarding = False
        """True while this stream waits for the leader's reply to renewals that were forwarded to the leader."""

    def message_received(self, message: bytes) -> None:
        try:
            lease_id = decode_lease_id(message)
        except MessageInvalid as invalid:
            self._fail(INTERNAL, invalid.in_stream)
            return
        if len(self._requests) >= KEEP_ALIVES_WAITING_MAX:
            self._fail(RESOURCE_EXHAUSTED, f"more than {KEEP_ALIVES_WAITING_MAX} renewals wait on one stream")
            return
        self._requests.append(lease_id)
        if len(self._requests) == 1 and self._call.is_writable:
            self.step()

    def step(self) -> None:
        """Answers the stream's queued keepalive requests in order.

        Stops at the first request that must be forwarded to the leader, or whose lease has expired but is not yet
        revoked.
        """
        if self._is_forwarding:
            return
        service = self._service
        member = service.member
        requests = self._requests
        while requests and self._call.is_writable and not self._call.is_done:
            lease_id = requests[0]
            error = self._check(lease_id)
            if error is not None:
                self._fail_with(error)
                return
            if not member.leader_calls.is_sure_of(lease_id):
                self._forward_to_leader()  # Invariant 2.
                return
            ttl_s = member.renew_lease(lease_id)
            if not ttl_s and member.is_lease_due(lease_id):
                service.waiting[self] = None
                return
            self._answer(ttl_s)
        self._finish_if_ended()

    def renewed(self, answers: list[int]) -> None:
        """Handles the leader's reply: a TTL in seconds for each forwarded request, or -1 for a lease being revoked."""
        self._is_forwarding = False
        for ttl_s in answers:
            if not self._requests or self._call.is_done:
                return
            if ttl_s < 0:
                self._service.waiting[self] = None
                return
            self._answer(ttl_s)
        self._service.waiting.pop(self, None)
        self.step()

    def not_renewed(self, error: CoreError) -> None:
        """Fails the keepalive stream, because forwarding its renewals to the leader failed."""
        self._is_forwarding = False
        if not self._call.is_done:
            self._fail_with(error)

    def _check(self, lease_id: int) -> CoreError | None:
        gate = self._service.gate
        identity = gate.identify(self._call)
        return gate.check_renewal(identity, lease_id) if isinstance(identity, Identity) else identity

    def _forward_to_leader(self) -> None:
        asked: list[int] = []
        for lease_id in self._requests:
            if self._check(lease_id) is not None:
                break  # `step` refuses this request when it reaches the front.
            asked.append(lease_id)
        self._is_forwarding = True
        self._service.member.leader_calls.ask(RENEW, pack_numbers(asked), _Renewal(self))

    def _answer(self, ttl_s: int) -> None:
        lease_id = self._requests.popleft()
        header = self._service.headers.now()
        answer = header + b"\x10" + encode_varint(lease_id) if lease_id else header
        self._call.send(answer + b"\x18" + encode_varint(ttl_s) if ttl_s else answer)

    def _finish_if_ended(self) -> None:
        self._service.waiting.pop(self, None)
        if self._has_ended and not self._requests:
            self._close()
            self._call.finish()

    def input_ended(self) -> None:
        self._has_ended = True
        self.step()

    def call_cancelled(self) -> None:
        self._close()

    def writable(self) -> None:
        self.step()

    def _close(self) -> None:
        self._requests.clear()
        self._service.waiting.pop(self, None)
        self._service.leader_watch.forget(self._call)

    def _fail(self, code: int, text: str) -> None:
        self._close()
        self._call.fail(code, text)

    def _fail_with(self, error: CoreError) -> None:
        self._close()
        self._call.refuse(error)


@final
class _Renewal(Reply):
    """Passes the leader's reply about forwarded lease renewals to the client's keepalive stream."""

    __slots__ = ("_stream",)

    def __init__(self, stream: KeepAliveStream) -> None:
        self._stream: Final = stream

    def answered(self, body: bytes) -> None:
        self._stream.renewed(unpack_numbers(body))

    def refused(self, error: CoreError) -> None:
        self._stream.not_renewed(error)


def decode_lease_id(data: bytes, is_revoke: bool = False) -> int:
    """Decodes the lease id, the only field of a keepalive or revoke request. Raises MessageInvalid."""
    if not data:
        return 0
    if data[0] == 0x08:
        number, offset = read_varint(data, 1, len(data))
        if number >= 0 and offset == len(data):
            return to_int64(number)
    if is_revoke:
        return parse(rpc_pb2.LeaseRevokeRequest, data).ID
    return parse(rpc_pb2.LeaseKeepAliveRequest, data).ID


@final
class GrantMethod(UnaryMethod):
    __slots__ = ("_service",)

    def __init__(self, service: LeaseService) -> None:
        super().__init__(GRANT)
        self._service: Final = service

    def call(self, request: bytes, call: Call) -> None:
        try:
            wanted = parse(rpc_pb2.LeaseGrantRequest, request)
        except MessageInvalid as invalid:
            call.fail(INTERNAL, str(invalid))
            return
        service = self._service
        ttl_s = max(wanted.TTL, service.settings.lease_ttl_min_s)
        service.write(LeaseGrant(wanted.ID or service.next_id(), ttl_s), len(request), call)


@final
class RevokeMethod(UnaryMethod):
    __slots__ = ("_service",)

    def __init__(self, service: LeaseService) -> None:
        super().__init__(REVOKE)
        self._service: Final = service

    def call(self, request: bytes, call: Call) -> None:
        try:
            lease_id = decode_lease_id(request, True)
        except MessageInvalid as invalid:
            call.fail(INTERNAL, str(invalid))
            return
        self._service.write(LeaseRevoke(lease_id), len(request), call)


@final
class KeepAliveMethod(StreamMethod):
    __slots__ = ("_service",)

    def __init__(self, service: LeaseService) -> None:
        super().__init__(KEEP_ALIVE)
        self._service: Final = service

    def open(self, call: Call) -> CallListener:
        error = self._service.gate.check_call(call)
        if error is not None:
            call.refuse(error)
            return REFUSED
        self._service.leader_watch.add(call)
        return KeepAliveStream(self._service, call)


@final
class TimeToLiveMethod(UnaryMethod):
    __slots__ = ("_service",)

    def __init__(self, service: LeaseService) -> None:
        super().__init__(TIME_TO_LIVE)
        self._service: Final = service

    def call(self, request: bytes, call: Call) -> None:
        try:
            wanted = parse(rpc_pb2.LeaseTimeToLiveRequest, request)
        except MessageInvalid as invalid:
            call.fail(INTERNAL, str(invalid))
            return
        service = self._service
        gate = service.gate
        identity = gate.admit_user(call)
        if not isinstance(identity, Identity):
            call.refuse(identity)
            return
        lookup = _TimesLookup(service, call, identity, wanted.ID, wanted.keys)
        if wanted.keys and not service.member.is_current():
            service.member.read_index(lookup)
        else:
            lookup.look_up()


@final
class _TimesLookup(Proposal):
    """Finds the remaining TTL of a lease for one LeaseTimeToLive call, asking the leader if necessary.

    If the client also requests the lease's keys, the call first waits for a read index. The keys are read from this
    member's state, which may lag behind the leader's.
    """

    __slots__ = ("_call", "_identity", "_lease_id", "_service", "_wants_keys")

    def __init__(self, service: LeaseService, call: Call, identity: Identity, lease_id: int, wants_keys: bool) -> None:
        self._service: Final = service
        self._call: Final = call
        self._identity: Final = identity
        self._lease_id: Final = lease_id
        self._wants_keys: Final = wants_keys

    def applied(self, result: Outcome | int) -> None:
        self.look_up()

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self._call.refuse(error)

    def look_up(self) -> None:
        service, call, lease_id = self._service, self._call, self._lease_id
        member = service.member
        reply = _TimesReply(service.context, call, lease_id, self._identity if self._wants_keys else None)
        if member.leader_calls.is_sure_of(lease_id):
            reply.reply(*member.lease_time_to_live(lease_id))
        else:
            member.leader_calls.ask(LEASE_TIMES, pack_numbers([lease_id]), reply)


@final
class _TimesReply(Reply):
    """Answers a LeaseTimeToLive call once this member or the leader has supplied the lease's TTL.

    `keys_reader` is the user who asked for the lease's keys, or None if the request does not ask for the keys.
    """

    __slots__ = ("_call", "_context", "_keys_reader", "_lease_id")

    def __init__(self, context: KvContext, call: Call, lease_id: int, keys_reader: Identity | None) -> None:
        self._context: Final = context
        self._call: Final = call
        self._lease_id: Final = lease_id
        self._keys_reader: Final = keys_reader

    def reply(self, left_s: int, granted_s: int) -> None:
        context, call = self._context, self._call
        if call.is_done:
            return
        if self._keys_reader is not None:
            context.queue.answer(LeaseKeysJob(context, call, self._keys_reader, self._lease_id, left_s, granted_s))
            return
        answer = rpc_pb2.LeaseTimeToLiveResponse(ID=self._lease_id, TTL=left_s, grantedTTL=granted_s)
        call.reply(context.headers.now() + answer.SerializeToString())

    def answered(self, body: bytes) -> None:
        left_s, granted_s = unpack_numbers(body)
        self.reply(left_s, granted_s)

    def refused(self, error: CoreError) -> None:
        if not self._call.is_done:
            self._call.refuse(error)


@final
class LeasesMethod(UnaryMethod):
    __slots__ = ("_service",)

    def __init__(self, service: LeaseService) -> None:
        super().__init__(LEASES)
        self._service: Final = service

    def call(self, request: bytes, call: Call) -> None:
        try:
            parse(rpc_pb2.LeaseLeasesRequest, request)
        except MessageInvalid as invalid:
            call.fail(INTERNAL, str(invalid))
            return
        service = self._service
        gate = service.gate
        identity = gate.admit_user(call)
        if not isinstance(identity, Identity):
            call.refuse(identity)
            return
        service.context.queue.answer(LeaseListJob(service.context, call, identity))


def add_lease(table: MethodTable, service: LeaseService) -> None:
    table.add(GrantMethod(service))
    table.add(RevokeMethod(service))
    table.add(KeepAliveMethod(service))
    table.add(TimeToLiveMethod(service))
    table.add(LeasesMethod(service))
