"""A kazoo client for the duration of a `with` block."""

from collections.abc import Iterator
from contextlib import contextmanager

from kazoo.client import KazooClient

from tests.waiting import TIMEOUT_S


@contextmanager
def connected(hosts: str, timeout: float = 20.0, **options: object) -> Iterator[KazooClient]:
    """Yields a connected client and closes it afterwards. `timeout` is the session timeout. `options` go to kazoo."""
    client = KazooClient(hosts, timeout=timeout, **options)
    client.start(timeout=TIMEOUT_S)
    try:
        yield client
    finally:
        client.stop()
        client.close()
