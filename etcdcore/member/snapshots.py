"""Provides snapshots for other members, and receives and installs the leader's snapshot.

The leader copies its state into a file, from which several receivers can be served, each at its own speed. A receiver
writes the data into a new storage engine and loads it into memory. Only then does Raft get the snapshot message.

The steps of an installation, and what recovery does after a crash that follows each step:

    1. the new engine is complete and durable      keeps the old engine and removes the new one
    2. the log records the snapshot                replaces the old engine with the new one
    3. the new engine replaces the old one         opens the new engine
    4. the next checkpoint truncates the log       opens the new engine

Invariants:
1. At most one snapshot is being received, and at most COPIES_MAX snapshot files exist for sending.
2. While a snapshot file is in use, the leader keeps the log after that snapshot's index, up to RETAINED_BYTES_MAX.
   Beyond that limit the receiver needs a new snapshot.
3. Outgoing and partly received snapshots are deleted once unused for KEPT_S. Files left by a crash are deleted at
   startup.
"""

import asyncio
import os
from collections.abc import Callable
from typing import Final, final

from etcdcore.errors import CoreError, EngineError
from etcdcore.logs.logger import get_logger
from etcdcore.member.clock import MonotonicClock
from etcdcore.member.driver.driver import Driver
from etcdcore.member.periodic import TaskOwner
from etcdcore.member.state.applied_state import AppliedState, LoadedState
from etcdcore.member.state.checkpoint import Checkpoints
from etcdcore.member.state.recovery import OpenedParts
from etcdcore.raft.messages import MSG_SNAPSHOT, Message, Snapshot
from etcdcore.snapshot.pace import CopyPace
from etcdcore.snapshot.ports import SnapshotBroken, SnapshotPort, SnapshotSink, SnapshotSource
from etcdcore.snapshot.reception import Reception
from etcdcore.snapshot.state_copy import StateCopy
from etcdcore.snapshot.state_view import StateView
from etcdcore.storage.file_ops import FileOps
from etcdcore.types import LogIndex, MemberId

COPIES_MAX: Final = 2
"""The limit on snapshot files for sending: an old one that a slow member still reads, and a current one.

Each file needs disk space.
"""
KEPT_S: Final = 30.0
"""The time after which an unused snapshot file, outgoing or partly received, is deleted.

The value is taken from etcd, which postpones log compaction for this long after it sends a snapshot.
"""
RETAINED_BYTES_MAX: Final = 256 << 20
"""The limit on the log that the leader keeps in memory for members that are receiving a snapshot."""
COPY_GROWTH_BYTES_MAX: Final = RETAINED_BYTES_MAX // 2
"""The bytes by which the Raft log may grow while the leader writes a snapshot file for a follower.

The leader writes the file faster when needed to meet this limit. It must keep the new entries in memory for the
follower, and the other half of RETAINED_BYTES_MAX is left for entries that arrive while the file is sent.
"""
RETRY_S: Final = 3.0
"""The pause before a failed snapshot transfer is retried. Without it, Raft would retry with every heartbeat."""
CLEANUP_INTERVAL_S: Final = 1.0
_COPY_PREFIX: Final = "outgoing-"
_NAME_BYTES: Final = 8

_log = get_logger()


@final
class CopySource(SnapshotSource):
    """Reads a snapshot file for one receiving member. Several receivers may share the file."""

    def __init__(self, copy: StateCopy, message: Message, broken_s: dict[MemberId, float]) -> None:
        """Creates a reader of the snapshot file `copy`, which is to be sent to the target of `message`.

        If this reader is closed before the end of the file, it records the time of that failure in `broken_s`, under
        the target's id. The leader uses that time to delay the retry.
        """
        self._copy: StateCopy | None = copy
        self._message: Final = message
        self._broken_s: Final = broken_s
        self._is_read = False
        copy.reader_count += 1

    @property
    def message(self) -> Message:
        return self._message

    async def read(self, offset: int, bytes_max: int) -> bytes:
        if self._copy is None:
            raise SnapshotBroken("this source was closed")
        data = await self._copy.read(offset, bytes_max)
        self._is_read = not data
        return data

    def close(self) -> None:
        if self._copy is None:
            return
        now_s = asyncio.get_running_loop().time()
        if not self._is_read:
            self._broken_s[self._message.target] = now_s
        self._copy.reader_count -= 1
        self._copy.last_used_s = now_s
        self._copy = None


@final
class ReceptionSink(SnapshotSink):
    """Writes the bytes from one connection into the snapshot being received.

    If the sender reconnects and resumes the transfer, it gets a new sink, and writes to the old sink fail.
    """

    def __init__(self, snapshots: "Snapshots", reception: Reception) -> None:
        self._snapshots: Final = snapshots
        self._reception: Final = reception

    @property
    def offset(self) -> int:
        return self._reception.offset

    async def write(self, data: bytes) -> None:
        self._check()
        await self._reception.write(data)

    async def finish(self) -> None:
        self._check()
        await self._snapshots.finish(self._reception)

    def close(self) -> None:
        if self._snapshots.sink is self:
            self._snapshots.sink = None
            self._reception.last_used_s = asyncio.get_running_loop().time()

    def _check(self) -> None:
        if self._snapshots.sink is not self:
            raise SnapshotBroken("a later connection has taken over the snapshot")


@final
class Snapshots(SnapshotPort):
    """Manages one member's outgoing and incoming snapshots. Use it on the member's event loop while `serve` runs."""

    def __init__(
        self,
        work: TaskOwner,
        driver: Driver,
        parts: OpenedParts,
        checkpoints: Checkpoints,
        open_view: Callable[[], StateView | CoreError],
    ) -> None:
        """Deletes the outgoing snapshot files that a crash has left behind. Raises OSError."""
        self._work: Final = work
        self._driver: Final = driver
        self._state: Final[AppliedState] = driver.state
        self._parts: Final = parts
        self._ops: Final[FileOps] = parts.data_dir.file_ops
        self._checkpoints: Final = checkpoints
        self._open_view: Final = open_view
        self._tasks: asyncio.TaskGroup | None = None
        self._copies: Final[list[StateCopy]] = []
        self._copy_count = 0
        self._is_slot_needed = False
        """True if a new snapshot file is needed, but the limit of COPIES_MAX files is reached.

        An old file is then deleted as soon as no member reads it.
        """
        self._broken_s: Final[dict[MemberId, float]] = {}
        """For each member, the time at which the last snapshot transfer to that member failed or could not start."""
        self.sink: ReceptionSink | None = None
        self._reception: Reception | None = None
        self._loading: asyncio.Task[None] | None = None
        self._loaded: LoadedState | None = None
        """The state of the received snapshot, once it is loaded into memory."""
        self._is_discarding = False
        """True while a thread deletes unused storage engine files. No new snapshot may be received meanwhile."""
        for name in self._ops.list_names(parts.data_dir.snapshot_path):
            if name.startswith(_COPY_PREFIX):
                self._ops.unlink(parts.data_dir.snapshot_path / name)

    async def serve(self) -> None:
        """Runs the snapshot tasks and removes unused files, until it is cancelled."""
        try:
            async with asyncio.TaskGroup() as group:
                self._tasks = group
                while True:
                    await asyncio.sleep(CLEANUP_INTERVAL_S)
                    await self._remove_unused()
        except Exception as error:  # This is a bug, so stop the member.
            self._work.fail(error)
        finally:
            self._tasks = None
            for copy in self._copies:
                await copy.remove()
            await self._end_reception()

    # --- the leader's side ---

    def open_source(self, message: Message) -> SnapshotSource | None:
        now_s = asyncio.get_running_loop().time()
        if now_s - self._broken_s.get(message.target, -RETRY_S) < RETRY_S:
            return None  # The cause of the last failure, such as a full disk on the receiver, may persist.
        copy = self._find_copy(message) or self._begin_copy()
        if copy is None:
            self._broken_s[message.target] = now_s
            return None
        snapshot = Snapshot(copy.meta, copy.name)
        travelling = Message(MSG_SNAPSHOT, message.target, message.sender, message.term, snapshot=snapshot)
        return CopySource(copy, travelling, self._broken_s)

    def _find_copy(self, message: Message) -> StateCopy | None:
        """Returns an existing snapshot file that can be sent to the message's target, or None.

        The snapshot's configuration must include the target, and the log must still hold all entries after the
        snapshot.
        """
        for copy in reversed(self._copies):
            conf_state = copy.meta.conf_state
            members = (*conf_state.voters, *conf_state.learners, *conf_state.voters_outgoing)
            if copy.is_usable and message.target in members and copy.meta.index + 1 >= self._parts.log.first_index():
                return copy
        return None

    def _begin_copy(self) -> StateCopy | None:
        self._is_slot_needed = len(self._copies) >= COPIES_MAX
        if self._tasks is None or self._is_slot_needed:
            return None
        if self._parts.data_dir.free_bytes() < self._parts.space.reserve_bytes:
            _log.warning("no room for a snapshot to another member")
            return None
        view = self._open_view()
        if isinstance(view, CoreError):
            _log.warning("no snapshot can be made for another member", error=view.text)
            return None
        self._copy_count += 1
        path = self._parts.data_dir.snapshot_path / f"{_COPY_PREFIX}{self._copy_count}"
        growth = self._driver.log_writes.growth
        _, state_bytes = self._state.size()
        pace = CopyPace(state_bytes, COPY_GROWTH_BYTES_MAX, MonotonicClock().now_s, lambda: growth.total_bytes)
        copy = StateCopy(view, os.urandom(_NAME_BYTES), path, self._ops, pace, self._parts.space.reserve_bytes)
        self._copies.append(copy)
        self._tasks.create_task(copy.make(), name="snapshot_copy")
        return copy

    def retained_index(self) -> LogIndex | None:
        """Returns the index after which log entries must stay in memory for members that are receiving a snapshot.

        Returns None if no such member needs any entries.
        """
        needed: LogIndex | None = None
        for copy in self._copies:
            if not copy.is_usable or copy.pace.growth_bytes() > RETAINED_BYTES_MAX:  # invariant 2
                continue
            if needed is None or copy.meta.index < needed:
                needed = copy.meta.index
        return needed

    # --- the receiver's side ---

    def open_sink(self, message: Message) -> SnapshotSink | None:
        snapshot = message.snapshot
        if snapshot is None or self._tasks is None or message.term < self._driver.raft.term:
            return None
        if self.is_installing or self._is_discarding:
            return None
        if snapshot.meta.index <= self._driver.raft.commit_index:
            # The leader has missed this member's progress and would send snapshots forever. Raft's response corrects
            # it.
            self._driver.step(message)
            return None
        reception = self._reception
        if reception is None or not reception.is_usable or reception.snapshot != snapshot:
            if self._loading is not None or self._parts.data_dir.free_bytes() < self._parts.space.reserve_bytes:
                return None
            self._drop_loaded()
            parts = self._parts
            reception = Reception(
                snapshot, self._state.engine, parts.data_dir.free_bytes, parts.space.reserve_bytes, reception
            )
            self._reception = reception
        self.sink = ReceptionSink(self, reception)
        return self.sink

    async def finish(self, reception: Reception) -> None:
        """Syncs the received snapshot to disk and loads it into memory.

        If the caller is cancelled, the work continues, and the sender's next connection uses the result.
        """
        if self._loaded is not None:
            return
        if self._loading is None:
            if self._tasks is None:
                raise SnapshotBroken("this member is stopping")
            self._loading = self._tasks.create_task(self._load(reception), name="snapshot_load")
        await asyncio.shield(self._loading)
        reception.check()

    async def _load(self, reception: Reception) -> None:
        """Loads a received snapshot into memory, in a thread. If loading fails, marks `reception` as failed."""
        try:
            await reception.finish()
            engine = self._state.engine.open_successor()
            assert engine is not None, "a finished successor is there"
            work = asyncio.get_running_loop().run_in_executor(None, self._state.load, engine)
            try:
                self._loaded = await asyncio.shield(work)
            finally:
                if self._loaded is None:
                    await asyncio.wait([work])
                    engine.close()
        except (EngineError, SnapshotBroken) as error:
            reception.fail(str(error))
        finally:
            self._loading = None

    def has_snapshot(self, snapshot: Snapshot) -> bool:
        """Returns whether this snapshot is received and loaded, so that `install` may be called."""
        reception = self._reception
        return self._loaded is not None and reception is not None and reception.snapshot == snapshot

    @property
    def is_receiving(self) -> bool:
        """Whether a snapshot is being received, or is received and not installed yet."""
        return self._reception is not None

    @property
    def is_installing(self) -> bool:
        """Whether Raft has accepted a snapshot that is not installed yet. That snapshot's files must not be deleted."""
        return self._driver.raft.is_installing

    @property
    def is_complete(self) -> bool:
        """Whether a snapshot has arrived completely and is being loaded or is loaded."""
        return self._loading is not None or self._loaded is not None

    def install(self, snapshot: Snapshot) -> None:
        """Starts installing a snapshot that the log already records. Calls `Driver.snapshot_installed` when done."""
        assert self._tasks is not None and self.has_snapshot(snapshot)
        self._tasks.create_task(self._install(snapshot), name="snapshot_install")

    async def _install(self, snapshot: Snapshot) -> None:
        try:
            await self._checkpoints.wait_free()
            loaded, self._loaded, self._reception = self._loaded, None, None
            assert loaded is not None and loaded.applied_index == snapshot.meta.index
            self._state.replace(loaded, snapshot.meta.conf_state)
            self._parts.engine = loaded.engine
            self._checkpoints.synced_index = snapshot.meta.index
            self._driver.snapshot_installed()
            _log.info("applied snapshot", snapshot_index=snapshot.meta.index, snapshot_term=snapshot.meta.term)
            await self._discard()
        except Exception as error:  # The old engine may be gone, so stop the member.
            self._work.fail(error)

    # --- cleanup ---

    async def _remove_unused(self) -> None:
        now_s = asyncio.get_running_loop().time()
        for copy in list(self._copies):
            is_spent = now_s - copy.last_used_s > KEPT_S or not copy.is_usable
            if copy.reader_count == 0 and (is_spent or self._is_slot_needed):
                self._is_slot_needed = False
                self._copies.remove(copy)
                await copy.remove()
        reception = self._reception
        if reception is None or self.sink is not None or self._loading is not None or self.is_installing:
            return
        if now_s - reception.last_used_s > KEPT_S:
            self._is_discarding = True
            await self._end_reception()
            await self._discard()

    async def _discard(self) -> None:
        """Deletes the storage engine files that a snapshot has replaced, and those of snapshots never installed."""
        self._is_discarding = True
        try:
            await asyncio.get_running_loop().run_in_executor(None, self._state.engine.remove_leftovers)
        finally:
            self._is_discarding = False

    async def _end_reception(self) -> None:
        """Stops receiving the current snapshot.

        The files are kept, because recovery needs them if the log already records the snapshot.
        """
        reception, self._reception = self._reception, None
        self._drop_loaded()
        if reception is not None:
            await reception.abandon()

    def _drop_loaded(self) -> None:
        loaded, self._loaded = self._loaded, None
        if loaded is not None:
            loaded.engine.close()
