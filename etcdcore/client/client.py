"""The `Client` class. To get an instance, call `connect`, `connect_http2`, or `Etcd.client` of an embedded server."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterable
from contextlib import asynccontextmanager
from types import TracebackType
from typing import Final, Unpack, final

from etcdcore.client import requests
from etcdcore.client.admin import Auth, Maintenance, Members
from etcdcore.client.caller import Caller
from etcdcore.client.concurrency import Election, held_lock
from etcdcore.client.lease import KeptLease, Renewals, grant, keep_alive, keep_alive_once, kept_lease, revoke
from etcdcore.client.requests import DeleteOptions, Operation, PutOptions, RangeOptions, Text, WatchOptions
from etcdcore.client.watch import Watch
from etcdcore.pb import rpc_pb2

_KV: Final = "/etcdserverpb.KV/"
_LEASE: Final = "/etcdserverpb.Lease/"


@final
class Client:
    """A client of one etcd cluster. Any number of tasks of one event loop may share it. Failed calls raise EtcdError.

    Responses are etcd's messages: `(await client.get("k")).kvs[0].value`, and the revision is in `.header.revision`.
    """

    def __init__(self, caller: Caller) -> None:
        self._caller: Final = caller
        self.auth: Final = Auth(caller)
        self.maintenance: Final = Maintenance(caller)
        self.members: Final = Members(caller)

    async def __aenter__(self) -> Client:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def close(self) -> None:
        """Closes the client and cancels the calls in progress. Idempotent."""
        await self._caller.close()

    # --- keys ---

    async def get(
        self, key: Text, *, timeout_s: float | None = None, **options: Unpack[RangeOptions]
    ) -> rpc_pb2.RangeResponse:
        """Reads one key or a key range (`prefix=True`, `range_end=`, `from_key=True`)."""
        request = requests.get(key, **options)
        return await self._caller.read(_KV + "Range", request, rpc_pb2.RangeResponse, timeout_s)

    async def put(
        self, key: Text, value: Text = b"", *, timeout_s: float | None = None, **options: Unpack[PutOptions]
    ) -> rpc_pb2.PutResponse:
        """Sets one key; `lease=` attaches it to a lease."""
        request = requests.put(key, value, **options)
        return await self._caller.write(_KV + "Put", request, rpc_pb2.PutResponse, timeout_s)

    async def delete(
        self, key: Text, *, timeout_s: float | None = None, **options: Unpack[DeleteOptions]
    ) -> rpc_pb2.DeleteRangeResponse:
        """Deletes one key or a key range. The response's `deleted` is the number of deleted keys."""
        request = requests.delete(key, **options)
        return await self._caller.write(_KV + "DeleteRange", request, rpc_pb2.DeleteRangeResponse, timeout_s)

    async def txn(
        self,
        compares: Iterable[rpc_pb2.Compare],
        success: Iterable[Operation] = (),
        failure: Iterable[Operation] = (),
        *,
        timeout_s: float | None = None,
    ) -> rpc_pb2.TxnResponse:
        """Runs an atomic transaction. `etcdcore.client.requests` builds the compares and operations."""
        request = requests.txn(compares, success, failure)
        return await self._caller.write(_KV + "Txn", request, rpc_pb2.TxnResponse, timeout_s)

    async def txn_encoded(self, request: bytes, timeout_s: float) -> bytes:
        """Sends a serialized `TxnRequest` and returns the serialized `TxnResponse`. Meant for hot paths."""
        return await self._caller.write_encoded(_KV + "Txn", request, timeout_s)

    async def compact(
        self, revision: int, *, physical: bool = False, timeout_s: float | None = None
    ) -> rpc_pb2.CompactionResponse:
        """Discards the history before the revision."""
        request = rpc_pb2.CompactionRequest(revision=revision, physical=physical)
        return await self._caller.write(_KV + "Compact", request, rpc_pb2.CompactionResponse, timeout_s)

    def watch(self, key: Text, *, needs_leader: bool = False, **options: Unpack[WatchOptions]) -> Watch:
        """Watches one key or a key range, from now or from `start_revision`. The watch resumes after a lost connection.

        Use it as `async with client.watch("k", prefix=True) as watch: async for response in watch: ...`. It reports
        every change that happens after the block is entered.
        """
        return Watch(self._caller, requests.watch(key, **options), needs_leader)

    # --- leases ---

    async def lease_grant(
        self, ttl_s: int, *, lease_id: int = 0, timeout_s: float | None = None
    ) -> rpc_pb2.LeaseGrantResponse:
        """Grants a lease. The server picks the id if `lease_id` is 0, and increases a TTL that is below the minimum."""
        return await grant(self._caller, ttl_s, lease_id, timeout_s)

    async def lease_revoke(self, lease_id: int, *, timeout_s: float | None = None) -> rpc_pb2.LeaseRevokeResponse:
        """Revokes a lease, which deletes its keys."""
        return await revoke(self._caller, lease_id, timeout_s)

    async def lease_time_to_live(
        self, lease_id: int, *, keys: bool = False, timeout_s: float | None = None
    ) -> rpc_pb2.LeaseTimeToLiveResponse:
        """Returns a lease's remaining time in seconds as `TTL`, which is -1 if the lease does not exist."""
        request = rpc_pb2.LeaseTimeToLiveRequest(ID=lease_id, keys=keys)
        kind = rpc_pb2.LeaseTimeToLiveResponse
        return await self._caller.read(_LEASE + "LeaseTimeToLive", request, kind, timeout_s)

    async def leases(self, *, timeout_s: float | None = None) -> rpc_pb2.LeaseLeasesResponse:
        """Lists all leases."""
        request = rpc_pb2.LeaseLeasesRequest()
        return await self._caller.read(_LEASE + "LeaseLeases", request, rpc_pb2.LeaseLeasesResponse, timeout_s)

    async def lease_keep_alive_once(self, lease_id: int) -> int:
        """Renews a lease once and returns its TTL in seconds. Raises LeaseLost."""
        return await keep_alive_once(self._caller, lease_id)

    def renewals(self) -> Renewals:
        """Returns an object that renews many leases over one stream."""
        return Renewals(self._caller)

    async def lease_keep_alive(self, lease_id: int) -> None:
        """Renews a lease at intervals of TTL / 3 until the task is cancelled. Raises LeaseLost."""
        await keep_alive(self._caller, lease_id)

    @asynccontextmanager
    async def lease(self, ttl_s: int) -> AsyncIterator[KeptLease]:
        """Grants a lease, keeps it alive during the `async with` block, and revokes it afterwards.

        If the lease expires or is revoked meanwhile, the code in the block is cancelled and LeaseLost is raised.
        """
        async with kept_lease(self._caller, ttl_s) as lease:
            yield lease

    # --- lock and election ---

    @asynccontextmanager
    async def lock(self, name: Text, *, ttl_s: int = 60) -> AsyncIterator[bytes]:
        """Holds a distributed lock during the `async with` block.

        Yields the lock's etcd key, which exists only while the lock is held. A transaction can check that this key
        exists, so that its writes fail once the lock is lost. If the lock is lost, the code in the block is cancelled
        and LeaseLost is raised.
        """
        async with self.lease(ttl_s) as lease, held_lock(self._caller, name, lease.lease_id) as key:
            yield key

    def election(self, name: Text) -> Election:
        """Returns a handle for the leader election of this name."""
        return Election(self._caller, requests.encode(name))
