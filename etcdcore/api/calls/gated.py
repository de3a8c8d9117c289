"""Adds etcd's admission checks (`Gate.check_call`) to the methods of the health, Lock and Election services.

A call is refused if this member is a learner, or if the client requires a leader and there is none. All other services
run these checks in their own handlers.

Source: etcd server/etcdserver/api/v3rpc/interceptor.go.
"""

from typing import Final, final

from etcdcore.api.calls.gate import Gate
from etcdcore.api.calls.refused_stream import REFUSED
from etcdcore.rpc.calls import Call, CallListener, MethodTable, StreamMethod, UnaryMethod


@final
class _GatedMethod(UnaryMethod):
    def __init__(self, method: UnaryMethod, gate: Gate) -> None:
        super().__init__(method.path)
        self._method: Final = method
        self._gate: Final = gate

    def call(self, request: bytes, call: Call) -> None:
        error = self._gate.check_call(call)
        if error is None:
            self._method.call(request, call)
        else:
            call.refuse(error)


@final
class _GatedStreamMethod(StreamMethod):
    def __init__(self, method: StreamMethod, gate: Gate) -> None:
        super().__init__(method.path)
        self._method: Final = method
        self._gate: Final = gate

    def open(self, call: Call) -> CallListener:
        error = self._gate.check_call(call)
        if error is None:
            return self._method.open(call)
        call.refuse(error)
        return REFUSED


def add_gated(table: MethodTable, gate: Gate, methods: MethodTable) -> None:
    """Adds every gRPC method of `methods` to `table`, with a wrapper that runs the admission checks before each call.

    For example, the wrapper refuses a call if this member is a learner.
    """
    for method in methods.unary.values():
        table.add(_GatedMethod(method, gate))
    for stream in methods.streams.values():
        table.add(_GatedStreamMethod(stream, gate))
