"""Maintenance.Snapshot: streams the whole store as a bbolt file, followed by the file's SHA-256.

1. `Member.open_view` opens a read transaction at one log index.
2. A thread exports the store from that transaction to an unnamed temporary file in the data directory.
3. The file is sent in chunks, as fast as the client reads.

The temporary file is needed for two reasons. The first response must state the total size. And a slow client must not
keep the read transaction open, because the storage engine cannot reuse pages meanwhile.

Invariants:
1. The snapshot shows the state at exactly one log index.
2. At most SNAPSHOTS_MAX downloads run at once. The temporary files have no names, so a crash leaves none behind.
3. The event loop neither reads nor writes the file. Each call has its own thread for that.
"""

import asyncio
import hashlib
import tempfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from time import perf_counter
from typing import BinaryIO, Final, TypeVar, cast, final

from etcdcore.api.calls.gate import Gate
from etcdcore.api.calls.tasks import CallStream
from etcdcore.api.codec.generated import parse
from etcdcore.backup.export import Export, ExportFailed
from etcdcore.backup.schema import STORAGE_VERSION
from etcdcore.errors import RESOURCE_EXHAUSTED, CoreError, EngineError, TooManyRequests
from etcdcore.logs.logger import get_logger
from etcdcore.member.member import Member
from etcdcore.pb import rpc_pb2
from etcdcore.rpc.calls import Call
from etcdcore.storage.write_back import check_write_back
from etcdcore.varint import encode_varint

SNAPSHOT_PATH: Final = "/etcdserverpb.Maintenance/Snapshot"
SNAPSHOTS_MAX: Final = 4
"""The limit on concurrent downloads, each of which needs disk space for a copy of the store."""
BLOB_BYTES: Final = 32 * 1024
_READ_BYTES: Final = 32 * BLOB_BYTES
"""How many bytes of the snapshot file are read at a time. The sender yields to the event loop at each read."""

_log = get_logger()
_Result = TypeVar("_Result")


@final
class SnapshotService:
    """Implements Maintenance.Snapshot. `serve_call` is the handler."""

    def __init__(self, member: Member, gate: Gate) -> None:
        self._member: Final = member
        self._gate: Final = gate
        self._running_count = 0

    async def serve_call(self, request: bytes, stream: CallStream) -> None:
        """Streams a snapshot of the store to the caller, who must be an administrator.

        Raises an authentication or permission error, TooManyRequests or NoSpace.
        """
        parse(rpc_pb2.SnapshotRequest, request)
        self._check(stream.call)
        if self._running_count >= SNAPSHOTS_MAX:
            raise TooManyRequests()
        self._running_count += 1
        thread = ThreadPoolExecutor(1, "snapshot")
        started = perf_counter()
        try:
            with tempfile.TemporaryFile(dir=self._member.data_path) as file:
                size = await self._export(thread, cast(BinaryIO, file))
                _log.info("snapshot download started", total_bytes=size, peer=stream.call.peer)
                await _send(thread, cast(BinaryIO, file), size, stream)
                self._member.counts.snapshot_s.observe(perf_counter() - started)
                _log.info("snapshot download finished", total_bytes=size, peer=stream.call.peer)
        except (ExportFailed, EngineError, OSError) as error:
            _log.warning("snapshot failed", error=str(error), peer=stream.call.peer)
            stream.call.fail(RESOURCE_EXHAUSTED, f"etcdserver: no snapshot could be made: {error}")
        finally:
            thread.shutdown(wait=False)
            self._running_count -= 1

    def _check(self, call: Call) -> None:
        identity = self._gate.admit(call, None, is_for_learners=True)
        if isinstance(identity, CoreError):
            raise identity
        error = self._gate.check_admin(identity)
        if error is not None:
            raise error

    async def _export(self, thread: ThreadPoolExecutor, file: BinaryIO) -> int:
        """Writes the current state to `file` in bbolt's format and returns its size."""
        view = self._member.open_view()
        if isinstance(view, CoreError):
            raise view
        export = Export(view.engine, view.index, view.term, view.conf_state, file, self._member.reserve_bytes)
        try:
            return await _run(thread, export.run)
        except asyncio.CancelledError:
            export.cancel()
            raise
        finally:
            view.engine.close()


async def _run(thread: ThreadPoolExecutor, work: Callable[[], _Result]) -> _Result:
    return await asyncio.get_running_loop().run_in_executor(thread, work)


async def _send(thread: ThreadPoolExecutor, file: BinaryIO, size: int, stream: CallStream) -> None:
    digest = hashlib.sha256()

    def read() -> bytes:
        data = file.read(_READ_BYTES)
        digest.update(data)
        return data

    file.seek(0)
    left = size
    while left:
        data = await _run(thread, read)
        if not data:
            raise ExportFailed("the temporary file shrank while it was being read")
        for begin in range(0, len(data), BLOB_BYTES):
            blob = data[begin : begin + BLOB_BYTES]
            left -= len(blob)
            await stream.send(_encode(left, blob))
    # The file is never synced. A page that was evicted after a failed write-back would be in the digest as zeros.
    await _run(thread, lambda: check_write_back(file.fileno()))
    await stream.send(_encode(0, digest.digest()))


_VERSION_FIELD: Final = b"\x22" + encode_varint(len(STORAGE_VERSION)) + STORAGE_VERSION


def _encode(remaining: int, blob: bytes) -> bytes:
    """Encodes a SnapshotResponse with the fields `remaining_bytes`, `blob` and `version`, and without a header."""
    head = b"\x10" + encode_varint(remaining) if remaining else b""
    return b"".join((head, b"\x1a", encode_varint(len(blob)), blob, _VERSION_FIELD))
