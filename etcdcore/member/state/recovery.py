"""Opens a member's data directory and recovers from a crash. These calls block; they run before the member serves.

Invariants:
1. The storage engine is never older than the newest recorded snapshot. An older engine would need log entries that are
   gone, so its directory is refused.
2. After `check_applied`, the engine is never ahead of the log.

If the engine has applied entries that the log lacks, the log has lost durable entries. A cluster's only voter then
starts a new log after the engine's applied index. That is safe, because every applied entry was committed and no other
member relies on this log. Any other member refuses to start, because it may have acknowledged the lost entries to a
leader.
"""

from dataclasses import dataclass, field

from etcdcore.config.settings import MemberConfig
from etcdcore.errors import EngineError
from etcdcore.logs.logger import get_logger
from etcdcore.member.state.applied_state import read_applied_index
from etcdcore.member.state.identity import Identity, new_identity, read_identity
from etcdcore.mvcc.engine import Engine
from etcdcore.raft.messages import ConfState, HardState, Snapshot, SnapshotMeta
from etcdcore.raft.storage import MemoryStorage
from etcdcore.storage.datadir import DataDir
from etcdcore.storage.errors import DataDirUnusable, SnapshotUnreadable
from etcdcore.storage.file_ops import FileOps
from etcdcore.storage.lmdb_engine import LmdbEngine
from etcdcore.storage.lmdb_map import MAP_BYTES_DEFAULT
from etcdcore.storage.memory_engine import MemoryEngine
from etcdcore.storage.snapshots import SnapshotStore
from etcdcore.storage.space import VOLUME_BYTES_MIN, SpacePlan
from etcdcore.storage.wal import TornTail, Wal, WalGroup
from etcdcore.types import LogIndex, Term

_log = get_logger()


@dataclass(slots=True)
class RecoveryReport:
    """Describes what crash recovery found in the data directory, for the startup log. No finding is an error."""

    is_new: bool = False
    applied_index: int = 0
    """The index of the last log entry whose effects the storage engine held at startup."""
    replayed_entries: int = 0
    """The number of log entries after `applied_index`. They are applied again before the member accepts writes."""
    torn_tail: TornTail | None = None
    """An unfinished, hence unacknowledged, write that was truncated from the end of the log."""
    lost_entries: int = 0
    """The number of applied entries that were missing from the log. If not 0, recovery started a new log."""
    engine_restored: bool = False
    """Whether the storage engine had unsynced commits and was rolled back to its last synced state."""
    was_always_alone: bool = False
    """Whether neither the store nor the log mentions another member, present or removed."""
    unreadable_markers: list[SnapshotUnreadable] = field(default_factory=list)


@dataclass(slots=True)
class OpenedParts:
    """The opened contents of a data directory. The member takes ownership of them."""

    data_dir: DataDir
    wal: Wal
    snapshots: SnapshotStore
    engine: Engine
    log: MemoryStorage
    identity: Identity
    report: RecoveryReport
    space: SpacePlan

    def close(self) -> None:
        """Closes the storage engine without a commit and unlocks the directory. The write-ahead log is not closed."""
        self.engine.close()
        self.data_dir.close()


def open_parts(config: MemberConfig, file_ops: FileOps | None, engine: Engine | None) -> OpenedParts:
    """Locks and opens the data directory. A given `engine` is used instead of the one on disk.

    Raises StorageError (if the directory is locked, for example) or EngineError.
    """
    data_dir = DataDir.open(config.data_dir, file_ops)
    try:
        return _open_locked(config, data_dir, file_ops, engine)
    except BaseException:
        data_dir.close()
        raise


def check_applied(parts: OpenedParts, applied_index: int) -> None:
    """Checks that the log continues from the store's applied index, and completes the recovery report.

    If the store is ahead of the log, a sole voter starts a new log. Any other mismatch raises DataDirUnusable.
    """
    first, last = parts.log.first_index(), parts.log.last_index()
    if applied_index + 1 < first:
        raise DataDirUnusable(
            f"{parts.data_dir.db_path} has applied the log up to {applied_index}, but the log begins at {first}"
        )
    if applied_index > parts.wal.last_index:
        if parts.log.initial_state()[1] != ConfState(voters=(parts.identity.member_id,)):
            raise DataDirUnusable(
                f"{parts.data_dir.db_path} has applied the log up to {applied_index}, but the log ends at {last}"
            )
        _start_log_after(parts, LogIndex(applied_index))
        last = parts.log.last_index()
    parts.report.applied_index = applied_index
    parts.report.replayed_entries = last - applied_index


def _start_log_after(parts: OpenedParts, applied_index: LogIndex) -> None:
    """Starts a new log after `applied_index`, with the store's current state as its snapshot.

    If the member crashes halfway, the next start repeats this step.
    """
    log, wal = parts.log, parts.wal
    hard_state, conf_state = log.initial_state()
    # The term of the entry at that index is lost with it, but cannot exceed the last known term.
    term = Term(max(hard_state.term, log.term(log.last_index()), 1))
    meta = SnapshotMeta(applied_index, term, conf_state)
    parts.report.lost_entries = applied_index - wal.last_index
    parts.engine.sync()
    try:
        parts.snapshots.save(meta)
    except OSError as error:
        raise DataDirUnusable(f"{parts.data_dir.snapshot_path} cannot be written: {error}") from error
    group = WalGroup()
    wal.encode_snapshot_marker(group, meta, True)
    for write in group.writes:
        wal.files.write(write, b"".join(write.parts))
    log.apply_snapshot(Snapshot(meta))
    log.set_hard_state(HardState(max(hard_state.term, term), hard_state.vote, applied_index))


def _open_locked(
    config: MemberConfig, data_dir: DataDir, file_ops: FileOps | None, engine: Engine | None
) -> OpenedParts:
    report = RecoveryReport()
    snapshots = SnapshotStore(data_dir.snapshot_path, file_ops)
    marker, report.unreadable_markers = snapshots.load_newest()
    space = data_dir.plan_space()
    segment_bytes = space.fit(config.segment_bytes)
    if segment_bytes < config.segment_bytes:
        _log.info(
            "log segments reduced to fit the volume", segment_bytes=segment_bytes, usable_bytes=space.usable_bytes
        )
    if Wal.exists(data_dir.wal_path, file_ops):
        after = LogIndex(0) if marker is None else marker.index
        wal, contents = Wal.open(data_dir.wal_path, after, segment_bytes, file_ops)
        identity = read_identity(contents.metadata, config)
        installed = contents.installed
        if installed is not None and (marker is None or marker.index < installed.index):
            marker = installed  # No checkpoint has followed the installation yet.
        log = MemoryStorage(identity.first_configuration())
        if marker is not None:
            log.apply_snapshot(Snapshot(marker))
        log.append(contents.entries)
        if contents.hard_state is not None:
            log.set_hard_state(contents.hard_state)
        report.torn_tail = contents.torn_tail
    else:
        if marker is not None:
            raise DataDirUnusable(f"{data_dir.snapshot_path} has a marker, but {data_dir.wal_path} holds no log")
        if space.usable_bytes < VOLUME_BYTES_MIN:
            raise DataDirUnusable(
                f"not enough space for a new store in {data_dir.path}: {space.usable_bytes >> 10} KiB are free, "
                f"{VOLUME_BYTES_MIN >> 20} MiB are needed; free some space or use a larger volume"
            )
        report.is_new = True
        identity = new_identity(config)
        log = MemoryStorage(identity.first_configuration())
        wal = Wal.create(data_dir.wal_path, identity.encode(), segment_bytes, file_ops)
    try:
        if engine is None:
            engine = _open_engine(config, data_dir, report, marker)
        engine = _settle_successor(engine, marker)
    except BaseException:
        wal.files.close()
        raise
    return OpenedParts(data_dir, wal, snapshots, engine, log, identity, report, space)


def _settle_successor(engine: Engine, marker: SnapshotMeta | None) -> Engine:
    """Finishes or undoes a snapshot installation that a crash interrupted, and returns the storage engine to use.

    `marker` is the newest snapshot position that this member has recorded durably. A received snapshot with that index
    replaces `engine`. Any other received snapshot was never accepted by Raft, and its files are deleted.
    """
    successor = engine.open_successor()
    if successor is not None:
        index = read_applied_index(successor)
        if marker is not None and read_applied_index(engine) < marker.index == index:
            engine.replace_with(successor)
            engine = successor
        else:
            successor.close()
    engine.remove_leftovers()
    return engine


def _open_engine(
    config: MemberConfig, data_dir: DataDir, report: RecoveryReport, marker: SnapshotMeta | None
) -> Engine:
    if config.in_memory:
        if marker is not None:
            raise DataDirUnusable(
                f"the store was in memory and is gone, and the log in {data_dir.wal_path} lacks what came before "
                f"its entry {marker.index + 1}, as after a snapshot: begin with an empty data directory"
            )
        return MemoryEngine()
    if report.is_new and any(data_dir.db_path.glob("*.mdb")):
        raise EngineError(f"{data_dir.db_path} holds a store, but there is no log that it belongs to")
    map_bytes = max(MAP_BYTES_DEFAULT, 2 * config.quota_bytes)
    engine = LmdbEngine(str(data_dir.db_path), map_bytes, file_ops=data_dir.file_ops)
    report.engine_restored = engine.restored
    return engine
