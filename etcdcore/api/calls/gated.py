"""Adds the admission checks of `Gate.check_call` to the gRPC health, Lock and Election methods.

These checks refuse a call on a learner, or a call that requires a leader while there is none. The other services run
the checks themselves. Source: etcd server/etcdserver/api/v3rpc/interceptor.go, which runs before every method.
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
    """Adds every method of `methods` to `table`, wrapped so that `Gate.check_call` can refuse each call first."""
    for method in methods.unary.values():
        table.add(_GatedMethod(method, gate))
    for stream in methods.streams.values():
        table.add(_GatedStreamMethod(stream, gate))
