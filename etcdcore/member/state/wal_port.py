"""Connects the Raft driver to the write-ahead log on disk and its writer thread."""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, final

from etcdcore.member.ports import LogPort
from etcdcore.raft.messages import Entry, HardState, SnapshotMeta
from etcdcore.storage.wal import Wal
from etcdcore.storage.wal_writer import WalEvent, WalWriter
from etcdcore.types import LogIndex


@final
class WalLog(LogPort):
    """The write-ahead log on disk, as the Raft driver uses it.

    A writer thread runs from `start` to `close`. Records may be appended only while that thread runs.
    """

    def __init__(self, wal: Wal) -> None:
        self._wal: Final = wal
        self._writer: WalWriter | None = None

    @property
    def writer(self) -> WalWriter:
        """The log's writer. It exists only after `start`."""
        assert self._writer is not None, "the log was not started"
        return self._writer

    def start(
        self,
        loop: asyncio.AbstractEventLoop,
        on_durable: Callable[[int], None],
        on_event: Callable[[WalEvent], None],
    ) -> None:
        """Starts the thread that writes the log.

        Both callbacks run on `loop`. `on_durable` reports finished writes, and `on_event` a full disk or an error.
        """
        self._writer = WalWriter(self._wal, loop, on_durable, on_event)

    def append(self, entries: Sequence[Entry], hard_state: HardState | None, must_sync: bool, token: int) -> None:
        self.writer.append(entries, hard_state, must_sync, token)

    def append_snapshot(self, meta: SnapshotMeta, is_installed: bool, token: int) -> None:
        self.writer.append_snapshot(meta, is_installed, token)

    def release_before(self, index: LogIndex) -> None:
        self.writer.release_before(index)

    async def close(self) -> None:
        """Writes the pending records, ends the thread and closes the files."""
        if self._writer is None:
            self._wal.files.close()
        else:
            await self._writer.close()
