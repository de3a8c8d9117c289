"""Builds a data directory from a snapshot or from etcd's db file, like `etcdutl snapshot restore`.

Keys with all their revisions, leases, alarms, users and roles are copied unchanged, so members that are restored from
the same file have the same state. The membership is not copied: the restored members form a new cluster, with new ids
and an empty Raft log.

Invariants:
1. An incomplete restore is never used. The files are written under `<data-dir>/restoring`, and moved atomically to
   `<data-dir>/member` once they are durable. A server refuses to start if only `restoring` exists.
2. The snapshot's checksum and all its pages are verified before any record is copied.
"""

import shutil
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO, Final

from etcdcore.apply.members import ClusterMember, derive_cluster_id, derive_member_id, encode_member
from etcdcore.backup.schema import CONSISTENT_INDEX, KEPT_META, encode_number
from etcdcore.backup.snapshot_file import SnapshotRefused, check_digest, open_snapshot
from etcdcore.bbolt.layout import BboltCorrupt
from etcdcore.bbolt.reader import Database, FileSource
from etcdcore.errors import EngineCorrupt, EngineError
from etcdcore.member.state.identity import Identity
from etcdcore.mvcc.compaction import SCHEDULED
from etcdcore.mvcc.engine import KEY, MEMBERS, MEMBERS_REMOVED, META, TABLE_NAMES, Engine
from etcdcore.mvcc.revision import decode_record, decode_record_key, record_key
from etcdcore.raft.messages import NO_MEMBER, HardState, SnapshotMeta
from etcdcore.storage.datadir import RESTORING_NAME, DataDir
from etcdcore.storage.errors import StorageError
from etcdcore.storage.file_ops import OsFileOps
from etcdcore.storage.lmdb_engine import LmdbEngine
from etcdcore.storage.permissions import make_private_directory
from etcdcore.storage.segments import SEGMENT_BYTES
from etcdcore.storage.snapshots import SnapshotStore
from etcdcore.storage.wal import Wal, WalGroup
from etcdcore.types import LogIndex, Term

COMMIT_RECORDS: Final = 50_000
COMMIT_BYTES: Final = 64 << 20
"""A restore commits after this many bytes, because LMDB keeps the pages of uncommitted writes in memory."""
REVISION_MAX: Final = (1 << 63) - 1
_FIRST_INDEX: Final = LogIndex(1)
_FIRST_TERM: Final = Term(1)
"""The Raft term at which a restored member starts.

The restored log is empty and starts after a snapshot with index 1 and this term.
"""
_REBUILT_TABLES: Final = frozenset((META, MEMBERS, MEMBERS_REMOVED))


@dataclass(frozen=True, slots=True)
class RestoreConfig:
    """The options of a restore, named after etcdutl's flags. A `data_dir` of None means `<name>.etcd`."""

    snapshot_path: Path
    data_dir: Path | None = None
    name: str = "default"
    initial_cluster: str = "default=http://localhost:2380"
    initial_cluster_token: str = "etcd-cluster"
    peer_urls: tuple[str, ...] = ("http://localhost:2380",)
    skip_hash_check: bool = False
    bump_revision: int = 0
    mark_compacted: bool = False


@dataclass(frozen=True, slots=True)
class RestoreReport:
    data_dir: Path
    member_id: int
    cluster_id: int
    revision: int
    record_count: int


def restore(config: RestoreConfig) -> RestoreReport:
    """Restores a snapshot into a new or empty data directory. Raises SnapshotRefused, leaving no files behind."""
    identity = _identity(config)
    data_dir = config.data_dir if config.data_dir is not None else Path(f"{config.name}.etcd")
    with open_snapshot(config.snapshot_path) as file:
        if not config.skip_hash_check:
            check_digest(file)
        is_new = _claim(data_dir)
        restoring = data_dir / RESTORING_NAME
        try:
            report = _fill(config, file, data_dir, restoring, identity)
            _publish(data_dir, restoring)
        except (BboltCorrupt, EngineCorrupt) as error:
            _clean_up(data_dir, restoring, is_new)
            raise SnapshotRefused(f"{config.snapshot_path} is damaged: {error}") from error
        except (EngineError, StorageError, OSError) as error:
            _clean_up(data_dir, restoring, is_new)
            raise SnapshotRefused(f"cannot restore to {data_dir}: {error}") from error
        except BaseException:
            _clean_up(data_dir, restoring, is_new)
            raise
    return report


def _identity(config: RestoreConfig) -> Identity:
    """Derives the member id, cluster id and initial members from the flags. Raises SnapshotRefused if they conflict."""
    if config.mark_compacted != (config.bump_revision > 0):
        raise SnapshotRefused("--mark-compacted and a --bump-revision above 0 go together; give both or neither")
    cluster: dict[str, list[str]] = {}
    for part in config.initial_cluster.split(","):
        name, separator, url = part.strip().partition("=")
        if not separator or not name or not url:
            raise SnapshotRefused(f"--initial-cluster has {part!r}, expected name=URL")
        cluster.setdefault(name, []).append(url)
    own = cluster.get(config.name)
    if own is None:
        raise SnapshotRefused(f'--initial-cluster has no member named "{config.name}"; add it or change --name')
    if sorted(own) != sorted(config.peer_urls):
        raise SnapshotRefused(
            f"--initial-cluster has {','.join(sorted(own))} for {config.name}, but --initial-advertise-peer-urls has "
            f"{','.join(sorted(config.peer_urls))}"
        )
    token = config.initial_cluster_token
    initial_members = [
        ClusterMember(derive_member_id(urls, token), name, urls, (), False) for name, urls in cluster.items()
    ]
    initial_members.sort(key=_id_of)
    cluster_id = derive_cluster_id([member.member_id for member in initial_members])
    return Identity(derive_member_id(own, token), cluster_id, tuple(initial_members))


def _id_of(member: ClusterMember) -> int:
    return member.member_id


def _claim(data_dir: Path) -> bool:
    """Makes sure that `data_dir` is an empty directory. Returns True if the directory had to be created.

    Raises SnapshotRefused if the directory is not empty or cannot be created.
    """
    try:
        if data_dir.exists():
            if any(data_dir.iterdir()):
                raise SnapshotRefused(f'data-dir "{data_dir}" is not empty; restore into a new or empty directory')
            return False
        make_private_directory(data_dir)
    except OSError as error:
        raise SnapshotRefused(f'data-dir "{data_dir}" cannot be listed or created: {error}') from error
    return True


def _clean_up(data_dir: Path, restoring: Path, is_new: bool) -> None:
    shutil.rmtree(restoring, ignore_errors=True)
    if is_new:
        shutil.rmtree(data_dir, ignore_errors=True)


def _publish(data_dir: Path, restoring: Path) -> None:
    ops = OsFileOps()
    ops.sync_directory(restoring / "member")
    ops.rename(restoring / "member", data_dir / "member")
    try:
        ops.sync_directory(data_dir)
        shutil.rmtree(restoring)
        ops.sync_directory(data_dir)
        ops.sync_directory(data_dir.absolute().parent)
    except OSError:
        # The rename may not be durable, and the caller reports that nothing was restored.
        shutil.rmtree(data_dir / "member", ignore_errors=True)
        raise


def _fill(config: RestoreConfig, file: BinaryIO, data_dir: Path, restoring: Path, identity: Identity) -> RestoreReport:
    parts = DataDir.open(restoring)
    try:
        engine = LmdbEngine(str(parts.db_path))
        try:
            copy = _Copy(engine)
            copy.copy_all(Database(FileSource(file)))
            revision = copy.bump(config.bump_revision) if config.bump_revision else copy.revision
            for member in identity.members:
                copy.put(MEMBERS, b"%x" % member.member_id, encode_member(member))
            copy.put(META, CONSISTENT_INDEX, encode_number(_FIRST_INDEX))
            engine.commit()
            engine.sync()
        finally:
            engine.close()
        meta = SnapshotMeta(_FIRST_INDEX, _FIRST_TERM, identity.first_configuration())
        _start_log(parts, meta, identity.encode())
        SnapshotStore(parts.snapshot_path).save(meta)
    finally:
        parts.close()
    return RestoreReport(data_dir, identity.member_id, identity.cluster_id, max(revision, 1), copy.record_count)


def _start_log(parts: DataDir, meta: SnapshotMeta, metadata: bytes) -> None:
    wal = Wal.create(parts.wal_path, metadata, parts.plan_space().fit(SEGMENT_BYTES))
    try:
        group = WalGroup()
        wal.encode_snapshot_marker(group, meta, True)
        wal.encode_hard_state(group, HardState(meta.term, NO_MEMBER, meta.index))
        for write in group.writes:
            wal.files.write(write, b"".join(write.parts))
    finally:
        wal.files.close()


class _Copy:
    """The destination of a restore: a new storage engine that is filled with the records of a snapshot file.

    The records are committed in batches. A partial copy is harmless, because no server opens an unfinished restore.
    """

    def __init__(self, engine: Engine) -> None:
        self._engine: Final = engine
        self._pending_count = 0
        self._pending_bytes = 0
        self.revision = 0
        self.record_count = 0

    def copy_all(self, database: Database) -> None:
        """Verifies the snapshot file and copies each bucket that etcdcore knows.

        Raises BboltCorrupt if the file is damaged, or lacks the bucket `key` or `meta`.
        """
        database.check()
        buckets = dict(database.root.buckets())
        if TABLE_NAMES[KEY] not in buckets or TABLE_NAMES[META] not in buckets:
            raise BboltCorrupt("the bucket `key` or `meta` is missing, so this is not an etcd database")
        for table, name in enumerate(TABLE_NAMES):
            bucket = buckets.get(name)
            if bucket is None:
                continue
            if table == KEY:
                self._copy_keys(bucket.pairs())
            elif table == META:
                for key, value in bucket.pairs():
                    if key in KEPT_META:
                        self.put(META, key, value)
            elif table not in _REBUILT_TABLES:
                for key, value in bucket.pairs():
                    self.put(table, key, value)

    def _copy_keys(self, pairs: Iterable[tuple[bytes, bytes]]) -> None:
        append = self._engine.append
        for key, value in pairs:
            main, _, _ = decode_record_key(key)
            decode_record(value)
            self.revision = main
            append(KEY, key, value)
            self._count(len(key) + len(value))
            self.record_count += 1

    def bump(self, amount: int) -> int:
        """Adds `amount` to the store's revision and returns the new revision, like etcdutl's `--bump-revision`.

        This keeps clients from seeing the revision decrease after a restore. All older revisions are marked as
        compacted.
        """
        revision = self.revision + amount
        if revision > REVISION_MAX:
            raise SnapshotRefused(f"--bump-revision {amount} added to revision {self.revision} exceeds the maximum")
        # An empty record stores the new revision. No request can read this record.
        self.put(KEY, record_key(revision, 0), b"")
        self.put(META, SCHEDULED, record_key(revision, 0))
        self.record_count += 1
        return revision

    def put(self, table: int, key: bytes, value: bytes) -> None:
        self._engine.put(table, key, value)
        self._count(len(key) + len(value))

    def _count(self, size: int) -> None:
        self._pending_count += 1
        self._pending_bytes += size
        if self._pending_count >= COMMIT_RECORDS or self._pending_bytes >= COMMIT_BYTES:
            self._engine.commit()
            self._pending_count = self._pending_bytes = 0
