"""ZooKeeper clients for the compose tests: kazoo on the host or in a container, and one that records its writes."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import ConnectionLoss, KazooException, NodeExistsError
from kazoo.handlers.threading import KazooTimeoutError
from kazoo.retry import KazooRetry

from integration.peers.kazoo_session import connected
from integration.peers.process import ask_four_letters
from tests.waiting import wait_until

TIMEOUT_S = 180.0
SESSION_S = 30.0

# A script for a container: it holds an ephemeral znode and prints each change of its connection state.
IDLE_CLIENT = """
import sys, time
from kazoo.client import KazooClient
client = KazooClient({hosts!r}, timeout={timeout_s}, connection_retry=dict(max_tries=-1, delay=0.1, max_delay=1))
client.add_listener(lambda state: print(state, flush=True))
client.start(timeout=120)
client.create({path!r}, b"here", ephemeral=True, makepath=True)
print("created", client.client_id[0], flush=True)
while True:
    time.sleep(1)
"""


def wait_serving(port: int, version: str = "") -> None:
    """Polls `srvr` until the server serves, which is faster than waiting for Docker's health check."""

    def is_serving() -> bool:
        output = ask_four_letters(port, "srvr")
        return "Mode: " in output and version in output

    wait_until(is_serving, TIMEOUT_S, f"the server at port {port} serves {version}".rstrip())


@contextmanager
def zookeeper(port: int, session_s: float = SESSION_S) -> Iterator[KazooClient]:
    """Opens a session through a published port."""
    retry = KazooRetry(max_tries=-1, delay=0.1, backoff=1, max_delay=0.5)
    with connected(f"127.0.0.1:{port}", timeout=session_s, connection_retry=retry) as client:
        yield client


class Writer:
    """Creates znodes below `parent` in a thread, and records which creates were acknowledged.

    A create without a reply may or may not have taken effect. It is not retried: the next one uses a new name.
    """

    def __init__(self, port: int, parent: str) -> None:
        self.parent = parent
        self.acknowledged: list[str] = []
        self.unknown: list[str] = []
        self.interruptions = 0
        """How often the connection was lost. This includes losses while no write was in flight, which `unknown` misses.
        """
        self._ending = threading.Event()
        self._failure: BaseException | None = None
        self._client_of_port = port
        self._thread = threading.Thread(target=self._write, daemon=True)

    def __enter__(self) -> Writer:
        self._thread.start()
        self.wait_for_more(10)
        return self

    def __exit__(self, *failure: object) -> None:
        self._ending.set()
        self._thread.join(TIMEOUT_S)
        assert not self._thread.is_alive(), "the writer does not end"
        if self._failure is not None:
            raise self._failure

    def wait_for_more(self, count: int) -> None:
        """Waits until `count` more writes are acknowledged."""
        wanted = len(self.acknowledged) + count
        what = f"{count} more writes are acknowledged"
        wait_until(lambda: self._failure is not None or len(self.acknowledged) >= wanted, TIMEOUT_S, what)
        if self._failure is not None:
            raise self._failure

    def _note_state(self, state: str) -> None:
        self.interruptions += state != KazooState.CONNECTED

    def _write(self) -> None:
        try:
            with zookeeper(self._client_of_port) as client:
                client.add_listener(self._note_state)
                client.retry(client.ensure_path, self.parent)
                number = 0
                while not self._ending.is_set():
                    number += 1
                    name = f"n{number:06d}"
                    try:
                        client.create(f"{self.parent}/{name}", name.encode())
                    except (KazooException, KazooTimeoutError, ConnectionLoss):
                        self.unknown.append(name)
                        self._ending.wait(0.05)
                    else:
                        self.acknowledged.append(name)
        except BaseException as error:
            self._failure = error

    def check(self, client: KazooClient) -> None:
        """Asserts that every acknowledged znode is intact, and that no znode exists that was never requested."""
        there = set(client.get_children(self.parent))
        lost = [name for name in self.acknowledged if name not in there]
        assert not lost, f"{len(lost)} acknowledged writes are lost, the first is {lost[0]}"
        foreign = there.difference(self.acknowledged, self.unknown)
        assert not foreign, f"the writer never created {sorted(foreign)[:3]}"
        for name in self.acknowledged[-50:]:
            assert client.get(f"{self.parent}/{name}")[0] == name.encode()


def try_create(client: KazooClient, path: str, data: bytes) -> bool:
    """Tries to create a znode. Returns True if it was created or already existed, and False after any other error."""
    try:
        client.create(path, data)
    except NodeExistsError:
        return True
    except (KazooException, KazooTimeoutError):
        return False
    return True
