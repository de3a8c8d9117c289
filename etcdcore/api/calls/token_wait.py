"""Delays a call whose simple token comes from a log entry that this member has not applied yet.

This happens when a client logs in at one member and then calls another that lags. The call waits for a read barrier,
after which this member knows every token issued before the call. The method then checks the token as usual.

Source: etcd server/auth/simple_token.go, isValidSimpleToken. etcd waits for the token's index instead, so a forged
token waits until the client gives up. Here it is refused after one barrier. The cost is that a delayed call times out
while there is no leader, even if it is a serializable read.

Invariant: the held calls and their messages count at most HELD_BYTES_MAX. A call that would need more is refused.
"""

from typing import Final, final

from etcdcore.api.calls.gate import Gate
from etcdcore.api.calls.tasks import CallTasks
from etcdcore.errors import TooManyRequests
from etcdcore.member.member import Member
from etcdcore.rpc.calls import Call, CallListener, MethodTable, StreamMethod, UnaryMethod

HELD_BYTES_MAX: Final = 32 << 20
"""The memory limit for held calls. Tokens can be forged, so an unauthenticated client can use this much."""
CALL_BYTES: Final = 8192
"""The overhead counted for each held call, which limits their number to 4,096."""
MESSAGE_BYTES: Final = 64
"""The overhead counted for each held message, in addition to its length."""


@final
class TokenWait:
    """Wraps a member's methods so that calls wait for their tokens, and counts the memory of the held calls."""

    __slots__ = ("gate", "held_bytes", "member", "tasks")

    def __init__(self, member: Member, gate: Gate, tasks: CallTasks) -> None:
        self.member: Final = member
        self.gate: Final = gate
        self.tasks: Final = tasks
        self.held_bytes = 0

    def add_methods(self, table: MethodTable, methods: MethodTable) -> None:
        """Adds every method of `methods` to `table`, wrapped so that its calls wait for their tokens."""
        for method in methods.unary.values():
            table.add(_WaitingMethod(method, self))
        for stream in methods.streams.values():
            table.add(_WaitingStreamMethod(stream, self))


@final
class _WaitingMethod(UnaryMethod):
    __slots__ = ("_method", "_wait")

    def __init__(self, method: UnaryMethod, wait: TokenWait) -> None:
        super().__init__(method.path)
        self._method: Final = method
        self._wait: Final = wait

    def call(self, request: bytes, call: Call) -> None:
        if not self._wait.gate.is_token_ahead(call):
            self._method.call(request, call)
            return
        held = _HeldCall(self._wait, call)
        held.start(self._method)
        held.message_received(request)


@final
class _WaitingStreamMethod(StreamMethod):
    __slots__ = ("_method", "_wait")

    def __init__(self, method: StreamMethod, wait: TokenWait) -> None:
        super().__init__(method.path)
        self._method: Final = method
        self._wait: Final = wait

    def open(self, call: Call) -> CallListener:
        if not self._wait.gate.is_token_ahead(call):
            return self._method.open(call)
        held = _HeldCall(self._wait, call)
        held.start(self._method)
        return held


@final
class _HeldCall(CallListener):
    """Buffers a call's messages until the read barrier ends, then replays them and forwards later events.

    A cancelled call stays counted until its barrier ends, because the member holds the barrier until then.
    """

    __slots__ = ("_bytes", "_call", "_has_ended", "_listener", "_messages", "_wait")

    def __init__(self, wait: TokenWait, call: Call) -> None:
        self._wait: Final = wait
        self._call: Final = call
        self._bytes = 0
        self._messages: Final[list[bytes]] = []
        self._has_ended = False
        self._listener: CallListener | None = None

    def start(self, method: UnaryMethod | StreamMethod) -> None:
        if self._reserve(CALL_BYTES) and self._wait.tasks.start(method.path, self._call, self._serve(method)) is None:
            self._release()

    async def _serve(self, method: UnaryMethod | StreamMethod) -> None:
        try:
            await self._wait.member.admin.read_index()
            self._hand_over(method)
        finally:
            self._release()

    def _hand_over(self, method: UnaryMethod | StreamMethod) -> None:
        if self._call.is_done:
            return
        if isinstance(method, UnaryMethod):
            method.call(self._messages[0], self._call)
        else:
            self._replay(method.open(self._call))

    def _replay(self, listener: CallListener) -> None:
        self._listener = listener
        for message in self._messages:
            if not self._call.is_done:
                listener.message_received(message)
        if self._has_ended and not self._call.is_done:
            listener.input_ended()

    def _reserve(self, size: int) -> bool:
        """Counts `size` more bytes. If that exceeds the limit, refuses the call and returns False."""
        if self._wait.held_bytes + size > HELD_BYTES_MAX:
            self._call.refuse(TooManyRequests())
            return False
        self._wait.held_bytes += size
        self._bytes += size
        return True

    def _release(self) -> None:
        self._wait.held_bytes -= self._bytes
        self._bytes = 0
        self._messages.clear()

    def message_received(self, message: bytes) -> None:
        if self._listener is not None:
            self._listener.message_received(message)
        elif not self._call.is_done and self._reserve(MESSAGE_BYTES + len(message)):
            self._messages.append(message)

    def input_ended(self) -> None:
        self._has_ended = True
        if self._listener is not None:
            self._listener.input_ended()

    def call_cancelled(self) -> None:
        if self._listener is not None:
            self._listener.call_cancelled()

    def writable(self) -> None:
        if self._listener is not None:
            self._listener.writable()
