"""Holds back a call whose simple token comes from a log entry that this member has not applied yet.

A client logs in at one member and calls another, which lags. The call waits for a read barrier: behind it this member
knows every token that was given out before the call. Then the method gets the call, and asks the gate as always.

Source: etcd server/auth/simple_token.go, isValidSimpleToken. Differs (156): etcd waits for the index itself, so a
forged one waits until the client gives up.

Invariant: the held calls and their messages count at most HELD_BYTES_MAX; a call that would need more is refused.
"""

from typing import Final, final

from etcdcore.api.calls.gate import Gate
from etcdcore.api.calls.tasks import CallTasks
from etcdcore.errors import TooManyRequests
from etcdcore.member.member import Member
from etcdcore.rpc.calls import Call, CallListener, MethodTable, StreamMethod, UnaryMethod

HELD_BYTES_MAX: Final = 32 << 20
"""Anybody can make up a token, so this is what a stranger can make a member keep."""
CALL_BYTES: Final = 8192
"""A held call counts so much beside its messages: at most 4,096 calls wait."""
MESSAGE_BYTES: Final = 64
"""A held message counts so much beside its length."""


@final
class TokenWait:
    """The held calls of one member."""

    __slots__ = ("gate", "held_bytes", "member", "tasks")

    def __init__(self, member: Member, gate: Gate, tasks: CallTasks) -> None:
        self.member: Final = member
        self.gate: Final = gate
        self.tasks: Final = tasks
        self.held_bytes = 0

    def add_methods(self, table: MethodTable, methods: MethodTable) -> None:
        """Puts all methods of one table into another, where their calls wait for their tokens."""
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
    """Keeps what the client sends until the barrier, and passes on what a stream's client does after it.

    A cancelled call counts until its barrier ends, since the member keeps the barrier so long.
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
        """Refuses the call if there is no room."""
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
