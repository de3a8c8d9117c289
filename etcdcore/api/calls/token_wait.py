"""Delays a call until this member has applied the login that issued the call's auth token (an etcd simple token).

A client may log in at one member and then call another member that lags. The call then waits for a Raft read index,
after which this member knows every token issued before the call. The token is then checked as usual.

etcd instead waits for the log index that the token names (server/auth/simple_token.go, isValidSimpleToken). This makes
two differences:
- This server refuses a forged token after one read index. etcd can keep such a call waiting until the client gives up.
- While there is no leader, a call that this server delays times out, even if it is a serializable read.

Invariant: the delayed calls and their messages use at most HELD_BYTES_MAX. A call that would need more is refused.
"""

from typing import Final, final

from etcdcore.api.calls.gate import Gate
from etcdcore.api.calls.tasks import CallTasks
from etcdcore.errors import TooManyRequests
from etcdcore.member.member import Member
from etcdcore.rpc.calls import Call, CallListener, MethodTable, StreamMethod, UnaryMethod

HELD_BYTES_MAX: Final = 32 << 20
"""The memory limit for gRPC calls that are delayed because this member does not know their auth token yet.

A call with a forged token is delayed too, so even an unauthenticated client can use this much memory.
"""
CALL_BYTES: Final = 8192
"""The estimated memory of one call that is delayed because this member does not know its auth token yet.

It counts towards HELD_BYTES_MAX, so at most 4,096 calls can be delayed.
"""
MESSAGE_BYTES: Final = 64
"""The estimated memory overhead of one buffered request message, while its call waits for an auth token check.

The overhead and the message's length count towards HELD_BYTES_MAX.
"""


@final
class TokenWait:
    """Wraps gRPC methods so that a call is delayed until this member has applied the login that issued its auth token.

    `held_bytes` is the memory that the delayed calls use.
    """

    __slots__ = ("gate", "held_bytes", "member", "tasks")

    def __init__(self, member: Member, gate: Gate, tasks: CallTasks) -> None:
        self.member: Final = member
        self.gate: Final = gate
        self.tasks: Final = tasks
        self.held_bytes = 0

    def add_methods(self, table: MethodTable, methods: MethodTable) -> None:
        """Adds every gRPC method of `methods` to `table`, wrapped so that a call waits until its auth token is known.

        A token is known once this member has applied the login that issued it.
        """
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
    """A gRPC call that is delayed because this member has not yet applied the login that issued its auth token.

    The call waits for a Raft read index. Its request messages are buffered meanwhile, and are then passed to the method
    that the client called.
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
            # The member keeps the read index request even if the call is cancelled. A cancelled call therefore counts
            # towards HELD_BYTES_MAX until the read index completes.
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
        """Counts `size` more bytes towards the memory limit for delayed calls (HELD_BYTES_MAX).

        If the bytes do not fit, refuses this call and returns False.
        """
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
