"""The interface of the storage engine under the MVCC store: ordered tables of byte keys and values.

One thread, the owner, writes to an engine. The writes since the last commit form the open batch. Other threads read
through views, which are read-only snapshots.

Invariants:
1. The owner's reads see its own writes, committed or not.
2. `commit` makes the batch visible to new views atomically. Reopening the engine finds only what was synced.
3. Everything committed before `sync` is called is durable when `sync` returns.
4. A view shows the last commit before the view was opened. The engine closes open views when the engine is closed, or
   when its memory map has to grow.
"""

from abc import ABC, abstractmethod
from typing import Final

KEY: Final = 0
META: Final = 1
LEASE: Final = 2
ALARM: Final = 3
MEMBERS: Final = 4
MEMBERS_REMOVED: Final = 5
CLUSTER: Final = 6
AUTH: Final = 7
AUTH_USERS: Final = 8
AUTH_ROLES: Final = 9

TABLE_NAMES: Final = (
    b"key",
    b"meta",
    b"lease",
    b"alarm",
    b"members",
    b"members_removed",
    b"cluster",
    b"auth",
    b"authUsers",
    b"authRoles",
)
"""etcd's bucket names, indexed by the table numbers above. The hash of a table includes its name."""

SCAN_BYTES_MAX: Final = 1 << 20
"""The size limit of one batch when a whole table is read in batches. A batch's last key-value pair may exceed it."""


class EngineView(ABC):
    """A read-only snapshot of all tables at one commit, for use by one thread at a time.

    The thread that writes to the engine may close the snapshot at any time.
    """

    @abstractmethod
    def page(self, table: int, start: bytes, limit: int, bytes_max: int) -> list[tuple[bytes, bytes]]:
        """Returns up to `limit` key-value pairs from the key `start` on, or fewer once they total `bytes_max` bytes.

        The next page starts at the last key plus a zero byte. An empty page is the end. Raises EngineError after
        `close`.
        """

    @abstractmethod
    def close(self) -> None:
        """Releases this read-only snapshot, after waiting for any read in progress. Idempotent."""


class IncomingEngine(ABC):
    """A new storage engine that is being filled from a leader's snapshot, and will replace the engine in use.

    Any thread may call the methods, one call at a time.
    """

    @abstractmethod
    def append(self, table: int, pairs: list[tuple[bytes, bytes]]) -> None:
        """Appends sorted key-value pairs whose keys are greater than all keys in the table. Raises EngineFull."""

    @abstractmethod
    def finish(self) -> None:
        """Makes the new engine durable. From then on `Engine.open_successor` returns it, even after a crash."""

    @abstractmethod
    def close(self) -> None:
        """Closes the new engine. Its content is lost unless `finish` was called."""


class Engine(ABC):
    """An ordered key-value storage engine. A single thread calls the methods, unless a method allows other threads.

    I/O failures raise EngineError.
    """

    @abstractmethod
    def get(self, table: int, key: bytes) -> bytes | None:
        """Returns the value of `key`, or None."""

    @abstractmethod
    def put(self, table: int, key: bytes, value: bytes) -> None:
        """Sets `key`. Raises EngineFull if there is no space."""

    @abstractmethod
    def append(self, table: int, key: bytes, value: bytes) -> None:
        """Sets a key that is greater than every key in the table, faster than `put`. Raises EngineFull."""

    @abstractmethod
    def delete(self, table: int, key: bytes) -> bool:
        """Removes `key`. Returns False if it did not exist."""

    @abstractmethod
    def scan(
        self, table: int, start: bytes, end: bytes, limit: int = 0, reverse: bool = False, bytes_max: int = 0
    ) -> list[tuple[bytes, bytes]]:
        """Returns up to `limit` key-value pairs with start <= key < end, or fewer once they total `bytes_max` bytes.

        An empty `end`, a `limit` of 0 and a `bytes_max` of 0 each mean no bound. `reverse` starts at the greatest key.
        To read a long table in pages, start the next page at the last key plus a zero byte.
        """

    @abstractmethod
    def commit(self) -> None:
        """Commits the pending writes without syncing. If that fails, discards them and raises EngineCommitFailed."""

    @abstractmethod
    def rollback(self) -> None:
        """Discards all writes since the last commit."""

    @abstractmethod
    def sync(self) -> None:
        """Makes all committed data durable. May run in another thread.

        Raises EngineFull if the call may be retried. After any other EngineError, pages may be lost and no later sync
        succeeds.
        """

    @abstractmethod
    def open_view(self) -> EngineView:
        """Opens a read-only snapshot of the last commit.

        Close the snapshot soon. While it is open, freed pages cannot be reused, so the engine's file grows.
        """

    @property
    @abstractmethod
    def has_open_view(self) -> bool:
        """True while a read-only snapshot from `open_view` is open. `swap` must not be called then."""

    @abstractmethod
    def rewrite(self) -> None:
        """Writes a defragmented, durable copy of the committed data next to the engine's file.

        This method may run in another thread. The engine must not be written until `swap` has installed the copy.
        """

    @abstractmethod
    def swap(self) -> None:
        """Replaces the engine's file with the defragmented copy from `rewrite`, and reopens the engine.

        Raises EngineSwapFailed.
        """

    @abstractmethod
    def open_incoming(self) -> IncomingEngine:
        """Creates an empty engine that the caller fills from a leader's snapshot, to replace this engine later.

        Any snapshot received earlier is discarded, even a complete one. The caller must first close the engine that
        holds that earlier snapshot. This method may run in another thread.
        """

    @abstractmethod
    def open_successor(self) -> "Engine | None":
        """Opens the engine that was built from a leader's snapshot (see `open_incoming`).

        Returns None if no such engine is complete. The caller must not commit to the returned engine before passing it
        to `replace_with`.
        """

    @abstractmethod
    def replace_with(self, successor: "Engine") -> None:
        """Closes this engine permanently and replaces its file with the file of `successor`. Raises EngineSwapFailed.

        `successor` is an engine built from a leader's snapshot, as returned by `open_successor`. If the process crashes
        during the replacement, the old data may be gone, but `open_successor` finds the new data again after the
        restart.
        """

    @abstractmethod
    def remove_leftovers(self) -> None:
        """Removes the files of replaced engines, and of received snapshots that were not installed.

        This method may run in another thread.
        """

    @abstractmethod
    def size(self) -> tuple[int, int]:
        """Returns the bytes allocated and the bytes in use."""

    def open_read_count(self) -> int:
        """Returns the number of open read transactions. Each one keeps the pages that it sees from being reused."""
        return 0

    @abstractmethod
    def close(self) -> None:
        """Closes the engine and discards uncommitted writes."""
