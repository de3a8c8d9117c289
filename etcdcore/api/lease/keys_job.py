"""Builds, in small steps, a LeaseTimeToLive response that lists the keys attached to the lease."""

from typing import Final, final

from etcdcore.api.calls.gate import Identity
from etcdcore.api.calls.response_queue import FIRST_STEP_BYTES, ResponseJob
from etcdcore.api.kv.jobs import KvContext
from etcdcore.apply.scans import KEY_COST
from etcdcore.errors import ResponseTooLarge
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.calls import Call
from etcdcore.varint import encode_varint

SORTED_KEYS_MAX: Final = 10_000
"""A lease's keys are returned sorted if there are at most this many. etcd never sorts them."""
_REFERENCE_BYTES: Final = 8


@final
class LeaseKeysJob(ResponseJob):
    """Builds, in steps, a LeaseTimeToLive response that lists the keys attached to the lease.

    The list of keys is copied when the job starts, so later changes of the lease do not appear in the response.
    """

    __slots__ = ("_context", "_granted_s", "_identity", "_keys", "_lease_id", "_left_s", "_parts", "_size_bytes")

    def __init__(
        self, context: KvContext, call: Call, identity: Identity, lease_id: int, left_s: int, granted_s: int
    ) -> None:
        super().__init__(call)
        self._context: Final = context
        self._identity: Final = identity
        self._lease_id: Final = lease_id
        self._left_s: Final = left_s
        self._granted_s: Final = granted_s
        self._keys: list[bytes] = []
        """The keys still to encode, as a stack."""
        self._parts: list[bytes] = []
        self._size_bytes = 0

    def step(self, budget: int) -> int:
        context = self._context
        if not self._parts and not self._begin(budget):
            return 0
        keys: list[bytes] = []
        while self._keys and budget > 0:
            keys.append(self._keys.pop())
            budget -= KEY_COST + len(keys[-1])
        self._parts.append(b"".join([b"\x2a" + encode_varint(len(key)) + key for key in keys]))
        self._size_bytes += len(self._parts[-1])
        error = context.gate.check_keys(self._identity, keys)
        if error is not None:
            self.call.refuse(error)
        elif self._size_bytes > context.settings.response_bytes_max:
            self.call.refuse(ResponseTooLarge())
        elif not self._keys:
            self.call.reply_in_parts(self._parts)
        return self._size_bytes + _REFERENCE_BYTES * len(self._keys)

    def _begin(self, budget: int) -> bool:
        """Copies the lease's list of keys and encodes the start of the response. Returns True on success.

        Returns False, and does nothing, if the lease has too many keys for the call to be answered at once. The job is
        then queued and runs again with a larger `budget`.
        """
        times = rpc_pb2.LeaseTimeToLiveResponse(ID=self._lease_id, TTL=-1)
        lease = self._context.member.lessor.leases.get(self._lease_id)
        if lease is not None and self._granted_s:
            if budget <= FIRST_STEP_BYTES < len(lease.keys) * KEY_COST:
                return False
            times.TTL = self._left_s
            times.grantedTTL = self._granted_s
            self._keys = list(lease.keys)
            if len(self._keys) <= SORTED_KEYS_MAX:
                self._keys.sort(reverse=True)
        self._parts.append(self._context.headers.now() + times.SerializeToString())
        return True

    def reset(self) -> None:
        self._keys = []
        self._parts = []
        self._size_bytes = 0

    def request_bytes(self) -> int:
        return 0
