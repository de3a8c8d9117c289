"""The interface of the storage engine under the MVCC store: ordered tables of byte keys and values.

An engine has one owner thread and always one open write batch.

Invariants:
1. The owner's reads see its own writes, committed or not.
2. `commit` makes the batch visible to new views atomically. Reopening finds only what was synced.
3. Everything committed before `sync` is called is durable when it returns.
4. A view shows the commit at which it was opened. The engine closes open views when it is closed itself, or when its
   memory map has to grow.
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
"""The bytes that one step of a full table scan reads. The pair that crosses the limit is still included."""


class EngineView(ABC):
    """A read-only snapshot of all tables at one commit, for one thread at a time. The owner may always close it."""

    @abstractmethod
    def page(self, table: int, start: bytes, limit: int, bytes_max: int) -> list[tuple[bytes, bytes]]:
        """Returns up to `limit` pairs with keys from `start` on, stopping after the pair that reaches `bytes_max`
        bytes.

        The next page starts at the last key plus a zero byte. An empty page is the end. Raises EngineError if the view
        is closed.
        """

    @abstractmethod
    def close(self) -> None:
        """Closes the view, after any read in progress. Closing it again does nothing."""


class IncomingEngine(ABC):
    """A successor under construction: a new engine that is filled from a snapshot and will replace the one in use.

    Any thread may call it, one call at a time.
    """

    @abstractmethod
    def append(self, table: int, pairs: list[tuple[bytes, bytes]]) -> None:
        """Appends sorted pairs whose keys are greater than all keys in the table. Raises EngineFull."""

    @abstractmethod
    def finish(self) -> None:
        """Makes the successor durable. From then on `Engine.open_successor` finds it, even after a crash."""

    @abstractmethod
    def close(self) -> None:
        """Releases the successor. Its content is lost unless `finish` was called."""


class Engine(ABC):
    """An ordered key-value engine. Only the owner thread calls it, unless a method allows other threads.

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
        """Returns up to `limit` pairs with start <= key < end, stopping after the pair that reaches `bytes_max` bytes.

        An empty `end`, a `limit` of 0 and a `bytes_max` of 0 each mean no bound. `reverse` starts at the greatest key.
        To read a long table in pages, start the next page at the last key plus a zero byte.
        """

    @abstractmethod
    def commit(self) -> None:
        """Commits the batch without syncing and opens a new one. Raises EngineCommitFailed if the batch is lost."""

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
        """Opens a view of the last commit. Close it soon, because the engine's file can only grow while it is open."""

    @property
    @abstractmethod
    def has_open_view(self) -> bool:
        """True while a view is open, which rules out `swap`."""

    @abstractmethod
    def rewrite(self) -> None:
        """Writes a defragmented, durable copy of the committed data next to the engine's file. May run in another
        thread.

        The owner must not write between this call and `swap`.
        """

    @abstractmethod
    def swap(self) -> None:
        """Replaces the engine's file with the copy that `rewrite` made, and reopens it. Raises EngineSwapFailed."""

    @abstractmethod
    def open_incoming(self) -> IncomingEngine:
        """Starts building a successor that will replace this engine. May run in another thread.

        Any earlier successor, finished or not, is discarded and must not be open.
        """

    @abstractmethod
    def open_successor(self) -> "Engine | None":
        """Opens the finished successor, or returns None. The caller must not commit to it before `replace_with`."""

    @abstractmethod
    def replace_with(self, successor: "Engine") -> None:
        """Closes this engine permanently and installs the successor's file as the engine's. Raises EngineSwapFailed.

        After a crash in the middle, `open_successor` still finds the successor, next to this engine or to an empty one.
        """

    @abstractmethod
    def remove_leftovers(self) -> None:
        """Removes the files of replaced engines and uninstalled successors. May run in another thread."""

    @abstractmethod
    def size(self) -> tuple[int, int]:
        """Returns the bytes allocated and the bytes in use."""

    def open_read_count(self) -> int:
        """Returns the number of open read transactions. Each one keeps the pages that it sees from being reused."""
        return 0

    @abstractmethod
    def close(self) -> None:
        """Closes the engine and discards the open batch."""
