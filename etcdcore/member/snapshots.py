"""A member's snapshots: the copies that others read, the one that is on its way in, and its installation.

leader:    open_source -> a copy of the state, shared by all who need one -> read at the receiver's pace
receiver:  open_sink -> pieces -> the engine's successor -> read into memory -> raft's message -> `install`

install, and what a crash behind each step leaves (recovery finds the same):
1. the successor is complete and durable     the old state: without step 2 the successor is removed
2. the log says that the snapshot replaces it the successor is moved in at the next start
3. the successor takes the engine's place    the snapshot's state
4. the next checkpoint cuts the log          the same

Invariants:
1. At most one snapshot comes in at a time, and COPIES_MAX copies go out.
2. All that the receiver needs behind a copy stays in the leader's log while the copy is used, within
   RETAINED_BYTES_MAX: past that the copy is given up, and the receiver begins anew.
3. Copies and pieces that nobody came back for within KEPT_S are removed; what a crash leaves, at the start.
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
"""One that a slow member still reads, and the one that the log reaches by now. Each needs room on the disk."""
KEPT_S: Final = 30.0
"""As etcd keeps the log after a snapshot was sent."""
RETAINED_BYTES_MAX: Final = 256 << 20
"""So much of the log stays in the leader's memory for members that are being sent a snapshot."""
COPY_GROWTH_BYTES_MAX: Final = RETAINED_BYTES_MAX // 2
"""So much may be written while a copy is made. The rest is for the time that its receiver takes."""
RETRY_S: Final = 3.0
"""Raft asks again with the next heartbeat for what a member could not take to the end. Its disk may be full."""
CLEANUP_INTERVAL_S: Final = 1.0
_COPY_PREFIX: Final = "outgoing-"
_NAME_BYTES: Final = 8

_log = get_logger()


@final
class CopySource(SnapshotSource):
    """One receiver's place in a copy."""

    def __init__(self, copy: StateCopy, message: Message, broken_s: dict[MemberId, float]) -> None:
        """`broken_s` gets to know when this one was closed before it was read to the end."""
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
    """One connection's end at the snapshot that is on its way in. A later connection takes over."""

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
            raise SnapshotBroken("another connection brings the snapshot now")


@final
class Snapshots(SnapshotPort):
    """Used on the member's loop, while `serve` runs."""

    def __init__(
        self,
        work: TaskOwner,
        driver: Driver,
        parts: OpenedParts,
        checkpoints: Checkpoints,
        open_view: Callable[[], StateView | CoreError],
    ) -> None:
        """Removes what a crash has left. Raises OSError."""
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
        """A member can use none of the copies, and there may be no more: the next one without a reader goes."""
        self._broken_s: Final[dict[MemberId, float]] = {}
        """When the last transfer to a member broke off, or could not begin."""
        self.sink: ReceptionSink | None = None
        self._reception: Reception | None = None
        self._loading: asyncio.Task[None] | None = None
        self._loaded: LoadedState | None = None
        """What `_reception` has become."""
        self._is_discarding = False
        """While a thread removes what is left of successors, no new one may begin."""
        for name in self._ops.list_names(parts.data_dir.snapshot_path):
            if name.startswith(_COPY_PREFIX):
                self._ops.unlink(parts.data_dir.snapshot_path / name)

    async def serve(self) -> None:
        """Long-lived; ends when it is cancelled."""
        try:
            async with asyncio.TaskGroup() as group:
                self._tasks = group
                while True:
                    await asyncio.sleep(CLEANUP_INTERVAL_S)
                    await self._remove_unused()
        except Exception as error:  # a bug here: the member stops rather than serve half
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
            return None
        copy = self._find_copy(message) or self._begin_copy()
        if copy is None:
            self._broken_s[message.target] = now_s
            return None
        snapshot = Snapshot(copy.meta, copy.name)
        travelling = Message(MSG_SNAPSHOT, message.target, message.sender, message.term, snapshot=snapshot)
        return CopySource(copy, travelling, self._broken_s)

    def _find_copy(self, message: Message) -> StateCopy | None:
        """The log goes on from it, and the receiver finds itself in its configuration."""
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
        """The log in memory is needed behind this index; None: for no snapshot."""
        needed: LogIndex | None = None
        for copy in self._copies:
            if not copy.is_usable or copy.pace.growth_bytes() > RETAINED_BYTES_MAX:  # I2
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
            # The leader has missed how far this member is, and would send snapshots for ever: raft's answer says it.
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
        """Goes on to its end though the caller may be cancelled: the next connection finds it done."""
        if self._loaded is not None:
            return
        if self._loading is None:
            if self._tasks is None:
                raise SnapshotBroken("this member stops")
            self._loading = self._tasks.create_task(self._load(reception), name="snapshot_load")
        await asyncio.shield(self._loading)
        reception.check()

    async def _load(self, reception: Reception) -> None:
        """What goes wrong is for whoever brings the snapshot to hear."""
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
        """Whether `install` may be called for it."""
        reception = self._reception
        return self._loaded is not None and reception is not None and reception.snapshot == snapshot

    @property
    def is_receiving(self) -> bool:
        """Whether one is on its way in, or has come."""
        return self._reception is not None

    @property
    def is_installing(self) -> bool:
        """From when raft has taken it over until it is in force: its files are all that the log leads to."""
        return self._driver.raft.is_installing

    @property
    def is_complete(self) -> bool:
        """Whether all of it is here, and is read into memory or was."""
        return self._loading is not None or self._loaded is not None

    def install(self, snapshot: Snapshot) -> None:
        """Raft has taken it over, and so has the log. The driver is told when it is done."""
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
        except Exception as error:  # the outer boundary: there may be no engine any more
            self._work.fail(error)

    # --- what nobody came back for ---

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
        """Gives the disk the room of former engines and of what was not installed."""
        self._is_discarding = True
        try:
            await asyncio.get_running_loop().run_in_executor(None, self._state.engine.remove_leftovers)
        finally:
            self._is_discarding = False

    async def _end_reception(self) -> None:
        """The files stay: of a snapshot that the log names already, the next start needs them."""
        reception, self._reception = self._reception, None
        self._drop_loaded()
        if reception is not None:
            await reception.abandon()

    def _drop_loaded(self) -> None:
        loaded, self._loaded = self._loaded, None
        if loaded is not None:
            loaded.engine.close()
