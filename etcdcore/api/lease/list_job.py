"""Builds the response of LeaseLeases, the list of all leases, in small steps."""

from typing import Final, final

from etcdcore.api.calls.gate import Identity
from etcdcore.api.calls.response_queue import FIRST_STEP_BYTES, ResponseJob
from etcdcore.api.kv.jobs import KvContext
from etcdcore.apply.scans import KEY_COST
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.calls import Call

_LEASE_BYTES: Final = 16
"""An upper bound on the memory that one lease takes while the LeaseLeases response is built."""


@final
class LeaseListJob(ResponseJob):
    """Builds a LeaseLeases response in steps, with the leases sorted by expiry.

    A lease that is revoked before its id has been encoded is omitted.
    """

    __slots__ = ("_context", "_identity", "_lease_count", "_lease_ids", "_parts")

    def __init__(self, context: KvContext, call: Call, identity: Identity) -> None:
        super().__init__(call)
        self._context: Final = context
        self._identity: Final = identity
        self._lease_count = 0
        self._lease_ids: list[int] = []
        """The lease ids still to encode, as a stack."""
        self._parts: list[bytes] = []

    def step(self, budget: int) -> int:
        context = self._context
        lessor = context.member.lessor
        if not self._parts:
            self._lease_count = len(lessor.leases)
            if budget <= FIRST_STEP_BYTES < self._lease_count * KEY_COST:
                return 0
            self._lease_ids = lessor.by_expiry()
            self._lease_ids.reverse()
            self._parts.append(context.headers.now())
        piece = rpc_pb2.LeaseLeasesResponse()
        while self._lease_ids and budget > 0:
            lease_id = self._lease_ids.pop()
            budget -= KEY_COST
            lease = lessor.leases.get(lease_id)
            if lease is None:
                continue
            error = context.gate.check_keys(self._identity, lease.keys)
            if error is not None:
                self.call.refuse(error)
                return 0
            piece.leases.add(ID=lease_id)
        self._parts.append(piece.SerializeToString())
        if not self._lease_ids:
            self.call.reply_in_parts(self._parts)
        return _LEASE_BYTES * self._lease_count

    def reset(self) -> None:
        self._lease_ids = []
        self._parts = []

    def request_bytes(self) -> int:
        return 0
