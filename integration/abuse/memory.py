"""Measures the resident memory of a server process."""

from __future__ import annotations

import threading
from types import TracebackType
from typing import Self

import psutil

from integration.peers.servers import ZooKeeperServer
from tests.waiting import wait_until

MIB = 1024 * 1024
SAMPLE_INTERVAL_S = 0.02
RETURN_TIMEOUT_S = 60.0


def resident_mib(server: ZooKeeperServer) -> float:
    """Returns the server's resident memory, without mapped files, whose pages the kernel can reclaim."""
    memory = psutil.Process(server.child.pid).memory_info()
    return float(memory.rss - memory.shared) / MIB


class PeakMemory:
    """Samples a server's resident memory during a `with` block, relative to the start of the block."""

    def __init__(self, server: ZooKeeperServer) -> None:
        self.server = server
        self.before_mib = resident_mib(server)
        self.peak_mib = self.before_mib
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)

    @property
    def growth_mib(self) -> float:
        """The peak growth of resident memory."""
        return self.peak_mib - self.before_mib

    @property
    def kept_mib(self) -> float:
        """The server's current resident memory minus its resident memory at the start of the block."""
        return resident_mib(self.server) - self.before_mib

    def wait_returned(self, kept_max_mib: float) -> None:
        """Waits until the growth has fallen to `kept_max_mib` or less."""
        wait_until(
            lambda: self.kept_mib <= kept_max_mib,
            RETURN_TIMEOUT_S,
            lambda: f"at most {kept_max_mib:.0f} MiB more than before, but it is {self.kept_mib:.0f}",
            poll_s=0.1,
        )

    def _watch(self) -> None:
        while not self._ended.wait(SAMPLE_INTERVAL_S):
            if not self.server.child.is_running():
                return
            self.peak_mib = max(self.peak_mib, resident_mib(self.server))

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._ended.set()
        self._thread.join()
