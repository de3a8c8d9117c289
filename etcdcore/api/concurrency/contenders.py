"""The queue of clients (contenders) that compete for a lock or in an election. The oldest contender wins.

Each contender has a key: `name/` plus the contender's lease id in hexadecimal. The key disappears when the lease ends.
The KV, Lease and Watch requests of this module carry the client's credentials, so the client needs permission for the
keys below `name/`.

Source: etcd client/v3/concurrency/key.go, mutex.go, election.go; docs/etcd-api.md#locks.
"""

from collections.abc import AsyncGenerator, Mapping
from typing import Final, final

from etcdcore.api.kv.service import DELETE_RANGE, RANGE, TXN
from etcdcore.api.lease.service import GRANT
from etcdcore.api.watch import WATCH
from etcdcore.errors import UNAVAILABLE, UNKNOWN, RevisionCompacted
from etcdcore.pb import kv_pb2, rpc_pb2
from etcdcore.rpc.channel import Channel
from etcdcore.rpc.status import EtcdError, unavailable
from etcdcore.types import prefix_end

LEASE_TTL_S: Final = 60
"""The TTL of the lease that the server grants for a Lock or Campaign request without a lease.

The server does not renew this lease. The client has to.
"""
CLEANUP_TIMEOUT_S: Final = 5.0
_PUT: Final = kv_pb2.Event.EventType.PUT
_DELETE: Final = kv_pb2.Event.EventType.DELETE


class ConcurrencyError(EtcdError):
    """A Lock or Election error. As with etcd, clients see its text with the status UNKNOWN."""

    def __init__(self, text: str) -> None:
        super().__init__(UNKNOWN, text)


def created_at(key: bytes, create_revision: int) -> rpc_pb2.Compare:
    """Builds a transaction compare that holds if `key` has this create revision. 0 means that the key is missing."""
    return rpc_pb2.Compare(
        result=rpc_pb2.Compare.CompareResult.EQUAL,
        target=rpc_pb2.Compare.CompareTarget.CREATE,
        key=key,
        create_revision=create_revision,
    )


def oldest_below(prefix: bytes) -> rpc_pb2.RangeRequest:
    """Builds the request for the oldest key below `prefix`. That key's owner holds the lock or leads the election."""
    return rpc_pb2.RangeRequest(
        key=prefix,
        range_end=prefix_end(prefix),
        limit=1,
        sort_order=rpc_pb2.RangeRequest.SortOrder.ASCEND,
        sort_target=rpc_pb2.RangeRequest.SortTarget.CREATE,
    )


@final
class Contenders:
    """Reads, writes and watches the keys of the clients that compete for one lock or in one election.

    All requests carry the credentials in `metadata`.
    """

    def __init__(self, channel: Channel, metadata: Mapping[str, str], name: bytes) -> None:
        self._channel: Final = channel
        self._metadata: Final = metadata
        self.prefix: Final = name + b"/"

    def key_of(self, lease_id: int) -> bytes:
        return self.prefix + f"{lease_id:x}".encode()

    async def lease(self, wanted: int) -> int:
        """Returns the id of the lease to attach to a lock or election key.

        `wanted` is the lease id in the client's request. If it is 0, a new lease is granted.
        """
        if wanted:
            return wanted
        request = rpc_pb2.LeaseGrantRequest(TTL=LEASE_TTL_S)
        answer = await self._unary(GRANT, request.SerializeToString())
        return rpc_pb2.LeaseGrantResponse.FromString(answer).ID

    async def transact(self, request: rpc_pb2.TxnRequest) -> rpc_pb2.TxnResponse:
        return rpc_pb2.TxnResponse.FromString(await self._unary(TXN, request.SerializeToString()))

    async def read(self, request: rpc_pb2.RangeRequest) -> rpc_pb2.RangeResponse:
        return rpc_pb2.RangeResponse.FromString(await self._unary(RANGE, request.SerializeToString()))

    async def delete(self, key: bytes) -> rpc_pb2.DeleteRangeResponse:
        request = rpc_pb2.DeleteRangeRequest(key=key)
        return rpc_pb2.DeleteRangeResponse.FromString(await self._unary(DELETE_RANGE, request.SerializeToString()))

    async def wait_predecessors_gone(self, create_revision: int) -> None:
        """Waits until all keys of this lock or election that were created before `create_revision` are deleted.

        The caller watches only the key directly ahead of it in the queue, so a deletion wakes only one waiting client.
        """
        before = rpc_pb2.RangeRequest(
            key=self.prefix,
            range_end=prefix_end(self.prefix),
            limit=1,
            sort_order=rpc_pb2.RangeRequest.SortOrder.DESCEND,
            sort_target=rpc_pb2.RangeRequest.SortTarget.CREATE,
            max_create_revision=create_revision - 1,
        )
        while True:
            found = await self.read(before)
            if not found.kvs:
                return
            async for response in self.watch(found.kvs[0].key, b"", found.header.revision):
                if any(event.type == _DELETE for event in response.events):
                    break

    async def watch(
        self, key: bytes, range_end: bytes, start_revision: int
    ) -> AsyncGenerator[rpc_pb2.WatchResponse, None]:
        """Watches a key range from `start_revision` on, and yields each watch response that contains events.

        The generator never ends normally. It raises EtcdError if the server ends the watch.
        """
        stream = self._channel.stream(WATCH, self._metadata)
        try:
            create = rpc_pb2.WatchCreateRequest(key=key, range_end=range_end, start_revision=start_revision)
            await stream.send(rpc_pb2.WatchRequest(create_request=create).SerializeToString())
            while (message := await stream.receive()) is not None:
                response = rpc_pb2.WatchResponse.FromString(message)
                if response.canceled:
                    raise ConcurrencyError(response.cancel_reason or RevisionCompacted.text)
                if response.events:
                    yield response
        finally:
            stream.cancel()
        raise unavailable("etcdserver: server stopped")

    async def _unary(self, path: str, request: bytes) -> bytes:
        try:
            return await self._channel.unary(path, request, self._metadata, None)
        except EtcdError as error:
            if error.code == UNAVAILABLE:
                raise
            # As in etcd, where these services are clients too, an error keeps its text but loses its status code.
            raise ConcurrencyError(error.text) from error
