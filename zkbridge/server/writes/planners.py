"""Decodes write requests, and calls the function that validates each and computes its etcd operations (a plan)."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, final

from zkbridge import opcodes
from zkbridge.errors import MARSHALLING_ERROR, RECONFIG_DISABLED, UNIMPLEMENTED
from zkbridge.jute.multi import MultiRequest
from zkbridge.jute.records import (
    CreateRequest,
    CreateTTLRequest,
    DeleteRequest,
    ReconfigRequest,
    SetACLRequest,
    SetDataRequest,
)
from zkbridge.jute.wire import JuteError
from zkbridge.plan.create import plan_create
from zkbridge.plan.delete import plan_delete
from zkbridge.plan.multi import plan_multi
from zkbridge.plan.plan import MUST_WAIT, FailedMulti, Plan, PlanContext
from zkbridge.plan.reconfig import plan_reconfig
from zkbridge.plan.session import plan_close_session
from zkbridge.plan.set_acl import plan_set_acl
from zkbridge.plan.set_data import plan_set_data
from zkbridge.server.clock import wall_ms
from zkbridge.server.sessions.close_policy import ClosePolicy
from zkbridge.tree.overlay import Overlay

_BODY: Final = 8


Planner = Callable[[bytes, int, Overlay, PlanContext], Plan | FailedMulti | int]


def _create(frame: bytes, opcode: int, overlay: Overlay, context: PlanContext) -> Plan | FailedMulti | int:
    return plan_create(CreateRequest.decode(frame, _BODY), opcode, overlay, context)


def _create_ttl(frame: bytes, opcode: int, overlay: Overlay, context: PlanContext) -> Plan | FailedMulti | int:
    return plan_create(CreateTTLRequest.decode(frame, _BODY), opcode, overlay, context)


def _delete(frame: bytes, opcode: int, overlay: Overlay, context: PlanContext) -> Plan | FailedMulti | int:
    return plan_delete(DeleteRequest.decode(frame, _BODY), overlay, context)


def _set_data(frame: bytes, opcode: int, overlay: Overlay, context: PlanContext) -> Plan | FailedMulti | int:
    return plan_set_data(SetDataRequest.decode(frame, _BODY), overlay, context)


def _set_acl(frame: bytes, opcode: int, overlay: Overlay, context: PlanContext) -> Plan | FailedMulti | int:
    return plan_set_acl(SetACLRequest.decode(frame, _BODY), overlay, context)


def _multi(frame: bytes, opcode: int, overlay: Overlay, context: PlanContext) -> Plan | FailedMulti | int:
    return plan_multi(MultiRequest.decode(frame, _BODY), overlay, context)


def _close_session(frame: bytes, opcode: int, overlay: Overlay, context: PlanContext) -> Plan | FailedMulti | int:
    return plan_close_session(context.session_id, overlay, context)


def _reconfig(frame: bytes, opcode: int, overlay: Overlay, context: PlanContext) -> Plan | FailedMulti | int:
    return plan_reconfig(ReconfigRequest.decode(frame, _BODY), overlay, context)


PLANNERS: Final[dict[int, Planner]] = {
    opcodes.CREATE: _create,
    opcodes.CREATE2: _create,
    opcodes.CREATE_CONTAINER: _create,
    opcodes.CREATE_TTL: _create_ttl,
    opcodes.DELETE: _delete,
    opcodes.SET_DATA: _set_data,
    opcodes.SET_ACL: _set_acl,
    opcodes.MULTI: _multi,
    opcodes.RECONFIG: _reconfig,
    opcodes.CLOSE_SESSION: _close_session,
}
"""For each write opcode, the function that decodes the request, validates it and computes its etcd operations."""


def reconfig_error_without_ensemble(*, is_enabled: bool) -> int:
    """Returns the error code with which a standalone ZooKeeper answers reconfig. `is_enabled` is `reconfigEnabled`."""
    return UNIMPLEMENTED if is_enabled else RECONFIG_DISABLED


@final
class WriteRequests:
    """Validates write requests and computes their etcd operations.

    If `reconfig_error` is not 0, every reconfig request fails with that error code.
    """

    def __init__(self, overlay: Overlay, close_policy: ClosePolicy, *, reconfig_error: int) -> None:
        self._overlay: Final = overlay
        self._close_policy: Final = close_policy
        self._reconfig_error: Final = reconfig_error
        self._received_ms = -1
        self._now_ms = 0

    def plan(self, opcode: int, frame: bytes, context: PlanContext, received_ms: int) -> Plan | FailedMulti | int:
        """Decodes and validates a write request, and returns its etcd operations as a `Plan`.

        An invalid request gives an error code, or a `FailedMulti` for a multi. MUST_WAIT means that the caller has to
        try again after the writes in flight.
        """
        # Requests that arrived in the same millisecond share one reading of the wall clock.
        if received_ms != self._received_ms:
            self._received_ms = received_ms
            self._now_ms = wall_ms()
        context.now_ms = self._now_ms
        planner = PLANNERS.get(opcode)
        if planner is None:
            return MARSHALLING_ERROR
        if opcode == opcodes.CLOSE_SESSION and self._close_policy.revoke_if_large(context.session_id):
            return MUST_WAIT
        try:
            if opcode == opcodes.RECONFIG and self._reconfig_error:
                ReconfigRequest.decode(frame, _BODY)
                return self._reconfig_error
            return planner(frame, opcode, self._overlay, context)
        except JuteError:
            return MARSHALLING_ERROR
