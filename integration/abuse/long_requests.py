"""Requests that are expensive for a server. Each function sends one kind and waits for all its replies."""

from __future__ import annotations

import struct
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from integration.abuse.connection import ANYONE, RawConnection, create, request
from integration.conformance.client import wire
from integration.conformance.client.frame_socket import Closed
from integration.peers.process import ask_four_letters

PARENT = b"/wide"
TIMEOUT_S = 300.0
CONNECTIONS = 10
CREATES_PER_MULTI = 1000
PATHS_PER_REQUEST = 20_000
EPHEMERAL = 1
SETTINGS = {"maxSessionTimeout": "300000", "maxClientCnxns": "0"}
"""The settings that a server needs for these requests."""


@contextmanager
def session(port: int) -> Iterator[RawConnection]:
    with RawConnection(port) as connection:
        connection.socket.settimeout(TIMEOUT_S)
        connection.open_session(int(TIMEOUT_S * 1000))
        yield connection


def call_all(connection: RawConnection, frames: Sequence[bytes]) -> bytes:
    """Pipelines the requests, checks that each succeeds, and returns the body of the last reply."""
    sender = threading.Thread(target=connection.send_bytes, args=(b"".join(frames),), daemon=True)
    sender.start()
    reply = b""
    for _ in frames:
        reply = connection.read_frame()
        (code,) = struct.unpack_from(">i", reply, 12)
        if code:
            raise RuntimeError(f"a request was refused with {code}")
    sender.join()
    return reply[16:]


def multi(opcode: int, records: Iterable[bytes], kind: int = wire.MULTI) -> bytes:
    operations = b"".join(wire.multi_header(opcode, False, -1) + record for record in records)
    return request(1, kind, operations + wire.multi_header(-1, True, -1))


def creates(paths: Sequence[bytes], flags: int = 0) -> list[bytes]:
    """Encodes multis that create the paths."""
    records = [wire.buffer(path) + wire.buffer(b"") + ANYONE + wire.i32(flags) for path in paths]
    starts = range(0, len(records), CREATES_PER_MULTI)
    return [multi(wire.CREATE, records[start : start + CREATES_PER_MULTI]) for start in starts]


def fill(port: int, count: int) -> None:
    """Creates the znode `PARENT` with `count` children, which the workloads of this module need."""
    with session(port) as connection:
        call_all(connection, [create(1, PARENT)])
        for frame in creates([b"%s/%d" % (PARENT, number) for number in range(count)]):
            call_all(connection, [frame])


def from_many(port: int, frames: Sequence[bytes]) -> list[bytes]:
    """Sends the same requests on several connections at once."""

    def send(_: int) -> bytes:
        with session(port) as connection:
            return call_all(connection, frames)

    with ThreadPoolExecutor(CONNECTIONS) as pool:
        return list(pool.map(send, range(CONNECTIONS)))


def count_descendants(port: int, count: int) -> None:
    answers = from_many(port, [request(1, wire.GET_ALL_CHILDREN_NUMBER, wire.buffer(PARENT))] * 10)
    if set(answers) != {wire.i32(count)}:
        raise RuntimeError(f"getAllChildrenNumber returned {answers}, expected {count}")


def list_changing_children(port: int, count: int) -> None:
    listing = request(1, wire.GET_CHILDREN, wire.buffer(PARENT) + wire.flag(False))
    delete = request(1, wire.DELETE, wire.buffer(PARENT + b"/new") + wire.i32(-1))
    with session(port) as connection:
        call_all(connection, [create(1, PARENT + b"/new"), listing, delete, listing] * 5)


def create_quota_statistics(port: int, count: int) -> None:
    """Sends one multi that creates and deletes the `zookeeper_stats` znode of a quota on `PARENT` 500 times."""
    folder = b"/zookeeper/quota" + PARENT
    stats = wire.buffer(folder + b"/zookeeper_stats")
    pair = wire.multi_header(wire.CREATE, False, -1) + stats + wire.buffer(b"") + ANYONE + wire.i32(0)
    pair += wire.multi_header(wire.DELETE, False, -1) + stats + wire.i32(-1)
    with session(port) as connection:
        body = pair * 500 + wire.multi_header(-1, True, -1)
        delete = request(1, wire.DELETE, wire.buffer(folder) + wire.i32(-1))
        call_all(connection, [create(1, folder), request(1, wire.MULTI, body), delete])


def write_large_multis(port: int, count: int) -> None:
    paths = (b"%s/%d" % (PARENT, number) for number in range(count // 40))
    from_many(
        port, [multi(wire.SET_DATA, (wire.buffer(path) + wire.buffer(b"x") + wire.i32(-1) for path in paths))] * 3
    )


def write_deep_pipelines(port: int, count: int) -> None:
    record = wire.buffer(PARENT) + wire.buffer(b"x") + wire.i32(-1)
    from_many(port, [request(1, wire.SET_DATA, record)] * (count // 20))


def read_large_multis(port: int, count: int) -> None:
    records = [wire.buffer(PARENT) + wire.flag(False)] * (count // 20)
    from_many(port, [multi(wire.GET_DATA, records, wire.MULTI_READ)] * 5)


def set_watches(connection: RawConnection, first: int, count: int) -> None:
    for start in range(first, first + count, PATHS_PER_REQUEST):
        end = min(start + PATHS_PER_REQUEST, first + count)
        paths = wire.vector([wire.buffer(b"/absent/%d" % number) for number in range(start, end)])
        call_all(connection, [request(1, wire.SET_WATCHES, wire.i64(0) + wire.vector([]) + paths + wire.vector([]))])


def watch_list_and_close(port: int, count: int) -> None:
    """Sets `5 * count` watches, lists them with `wchc`, and sets one more watch.

    zkbridge may close the connection for that last watch if the connection already has a million.
    """
    with session(port) as connection:
        set_watches(connection, 0, 5 * count)
        ask_four_letters(port, "wchc")
        try:
            set_watches(connection, 5 * count, 1)
        except Closed:
            if 5 * count < 1_000_000:
                raise


def list_ephemerals_and_close(port: int, count: int) -> None:
    with session(port) as connection:
        for frame in creates([b"%s/e%d" % (PARENT, number) for number in range(count // 2)], EPHEMERAL):
            call_all(connection, [frame])
        call_all(connection, [request(1, wire.GET_EPHEMERALS, wire.buffer(b"/none"))] * 20)
        call_all(connection, [request(1, wire.CLOSE_SESSION)])


LOADS: dict[str, Callable[[int, int], None]] = {
    "100 getAllChildrenNumber": count_descendants,
    "getChildren between writes": list_changing_children,
    "500 quota statistics in one multi": create_quota_statistics,
    "large multis": write_large_multis,
    "deep pipelines of writes": write_deep_pipelines,
    "large multiReads": read_large_multis,
    "watches are set, listed and closed": watch_list_and_close,
    "ephemerals are listed and closed": list_ephemerals_and_close,
}
"""The workloads by name. Each takes the client port and the number of `PARENT`'s children."""
