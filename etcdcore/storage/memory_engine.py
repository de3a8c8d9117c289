"""An in-memory `Engine` for simulations and tests.

It keeps the invariants of `mvcc.engine`. A rollback reverts to the last commit, and a simulated crash to the last sync.
"""

from bisect import bisect_left, insort
from typing import Final, final

from etcdcore.errors import EngineCommitFailed, EngineError
from etcdcore.mvcc.engine import TABLE_NAMES, Engine, EngineView, IncomingEngine


@final
class _Table:
    """One table: a dict of the pairs and a sorted list of the keys."""

    __slots__ = ("keys", "values")

    def __init__(self, values: dict[bytes, bytes]) -> None:
        self.values: Final = values
        self.keys: Final = sorted(values)

    def put(self, key: bytes, value: bytes) -> None:
        if key not in self.values:
            insort(self.keys, key)
        self.values[key] = value

    def delete(self, key: bytes) -> bool:
        if key not in self.values:
            return False
        del self.values[key]
        del self.keys[bisect_left(self.keys, key)]
        return True

    def scan(self, start: bytes, end: bytes, limit: int, reverse: bool, bytes_max: int) -> list[tuple[bytes, bytes]]:
        """Implements `Engine.scan` for this table."""
        keys = self.keys
        values = self.values
        first = bisect_left(keys, start)
        last = bisect_left(keys, end) if end else len(keys)
        chosen = keys[first:last]
        if reverse:
            chosen.reverse()
        if limit:
            del chosen[limit:]
        if bytes_max:
            size = 0
            for count, key in enumerate(chosen, 1):
                size += len(key) + len(values[key])
                if size >= bytes_max:
                    del chosen[count:]
                    break
        return [(key, values[key]) for key in chosen]


@final
class _MemoryView(EngineView):
    """A read-only snapshot of a `MemoryEngine`, which holds its own copy of all tables."""

    def __init__(self, tables: list[_Table]) -> None:
        self._tables: list[_Table] | None = tables

    def page(self, table: int, start: bytes, limit: int, bytes_max: int) -> list[tuple[bytes, bytes]]:
        tables = self._tables
        if tables is None:
            raise EngineError("the view is closed")
        return tables[table].scan(start, b"", limit, False, bytes_max)

    def close(self) -> None:
        self._tables = None


@final
class _Incoming(IncomingEngine):
    """A new in-memory engine that is being filled from a leader's snapshot.

    After `finish`, the `open_successor` method of the current engine returns the new engine.
    """

    def __init__(self, beside: "MemoryEngine") -> None:
        self._beside: Final = beside
        self._engine: Final = MemoryEngine()

    def append(self, table: int, pairs: list[tuple[bytes, bytes]]) -> None:
        for key, value in pairs:
            self._engine.append(table, key, value)

    def finish(self) -> None:
        self._engine.commit()
        self._engine.sync()
        self._beside.successor = self._engine

    def close(self) -> None:
        """Does nothing, since there are no files to release."""


@final
class MemoryEngine(Engine):
    """An engine that keeps its tables in memory, with undo logs for uncommitted and for unsynced changes.

    Setting `fail_next_commit` simulates a full disk, and `crash` simulates a power failure.
    """

    def __init__(self) -> None:
        self._tables: Final = [_Table({}) for _ in TABLE_NAMES]
        self._batch_undo: list[tuple[int, bytes, bytes | None]] = []
        self._unsynced_undo: list[tuple[int, bytes, bytes | None]] = []
        self.fail_next_commit = False
        self.successor: MemoryEngine | None = None

    def get(self, table: int, key: bytes) -> bytes | None:
        return self._tables[table].values.get(key)

    def put(self, table: int, key: bytes, value: bytes) -> None:
        self._batch_undo.append((table, key, self._tables[table].values.get(key)))
        self._tables[table].put(key, value)

    def append(self, table: int, key: bytes, value: bytes) -> None:
        target = self._tables[table]
        assert not target.keys or key > target.keys[-1], f"append of {key!r} after {target.keys[-1]!r}"
        self._batch_undo.append((table, key, None))
        target.keys.append(key)
        target.values[key] = value

    def delete(self, table: int, key: bytes) -> bool:
        self._batch_undo.append((table, key, self._tables[table].values.get(key)))
        return self._tables[table].delete(key)

    def scan(
        self, table: int, start: bytes, end: bytes, limit: int = 0, reverse: bool = False, bytes_max: int = 0
    ) -> list[tuple[bytes, bytes]]:
        return self._tables[table].scan(start, end, limit, reverse, bytes_max)

    def commit(self) -> None:
        if self.fail_next_commit:
            self.fail_next_commit = False
            self.rollback()
            raise EngineCommitFailed("the commit was made to fail")
        self._unsynced_undo += self._batch_undo
        self._batch_undo = []

    def rollback(self) -> None:
        self._undo(self._batch_undo)
        self._batch_undo = []

    def crash(self) -> None:
        """Discards everything that was not synced, like a power failure."""
        self.rollback()
        self._undo(self._unsynced_undo)
        self._unsynced_undo = []

    def _undo(self, log: list[tuple[int, bytes, bytes | None]]) -> None:
        for table, key, value in reversed(log):
            if value is None:
                self._tables[table].delete(key)
            else:
                self._tables[table].put(key, value)

    def sync(self) -> None:
        self._unsynced_undo = []

    def _committed(self) -> list[dict[bytes, bytes]]:
        copies = [dict(table.values) for table in self._tables]
        for table, key, value in reversed(self._batch_undo):
            if value is None:
                copies[table].pop(key, None)
            else:
                copies[table][key] = value
        return copies

    def open_view(self) -> EngineView:
        return _MemoryView([_Table(values) for values in self._committed()])

    @property
    def has_open_view(self) -> bool:
        return False  # Views are copies, so they never block a swap.

    def rewrite(self) -> None:
        """Does nothing, since memory is not fragmented."""

    def swap(self) -> None:
        """Does nothing, since an in-memory engine has no defragmented file to switch to."""

    def open_incoming(self) -> IncomingEngine:
        self.successor = None
        return _Incoming(self)

    def open_successor(self) -> Engine | None:
        return self.successor

    def replace_with(self, successor: Engine) -> None:
        assert successor is self.successor
        self.successor = None

    def remove_leftovers(self) -> None:
        self.successor = None

    def size(self) -> tuple[int, int]:
        used = 0
        for table in self._tables:
            for key, value in table.values.items():
                used += len(key) + len(value)
        return used, used

    def close(self) -> None:
        self.rollback()
