"""Tests the embedded store as the server's backend: write order, fencing, sessions, loading and linearizable reads."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path
from typing import Final

import pytest

from etcdcore import Compaction, Member, Put
from etcdcore.config.initial_cluster import InitialMember
from tests.unit.etcdcore.member.fakes import decide, on_loop, quick_config
from tests.waiting import until
from zkbridge.backend.embedded.opening import StoreSettings, open_standalone_store
from zkbridge.backend.embedded.store import EmbeddedBackend
from zkbridge.backend.interface import (
    REFUSED_FENCE,
    REFUSED_SESSION,
    BackendError,
    BarrierToken,
    Fence,
    FencedStoreListener,
    RevisionGone,
    RevisionSink,
    StoreEvent,
    WriteToken,
)

PREFIX: Final = b"/zk/"
FENCE_KEY: Final = b"/zk/w"
SESSION: Final = b"/zk/s1"


class Token(WriteToken):
    def __init__(self, name: str) -> None:
        self.name: Final = name

    def __repr__(self) -> str:
        return self.name


class Barrier(BarrierToken):
    def __init__(self) -> None:
        self.answers: Final[list[object]] = []

    def barrier_reached(self, revision: int) -> None:
        self.answers.append(revision)

    def barrier_dropped(self, reason: str) -> None:
        self.answers.append(reason)


class Sink(RevisionSink):
    """Records the store's notifications as short tuples."""

    def __init__(self) -> None:
        self.calls: Final[list[tuple[object, ...]]] = []
        self.events: Final[list[StoreEvent]] = []
        self.expired: Final[list[int]] = []

    def writes_applied(self, revision: int, tokens: list[WriteToken]) -> None:
        self.calls.append((revision, [], *tokens))

    def revision_applied(self, revision: int, events: list[StoreEvent]) -> None:
        self.events.extend(events)
        self.calls.append((revision, [event.key for event in events], None))

    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None:
        self.calls.append(("refused", token, reason, revision))

    def write_dropped(self, token: WriteToken, reason: str, had_no_effect: bool) -> None:
        self.calls.append(("dropped", token, had_no_effect))

    def batch_applied(self) -> None: ...

    def state_read(self, pairs): ...

    def state_replaced(self, revision): ...


class StoreListener(FencedStoreListener):
    """Records the store's notifications that `Sink` does not receive, in the same lists as `Sink`."""

    def __init__(self, sink):
        self.calls = sink.calls
        self.expired = sink.expired

    def decision_applied(self, revision, events, note):
        self.calls.append(("decision", revision))

    def foreign_write_submitted(self, intervals): ...

    def leases_expired(self, lease_ids: list[int]) -> list[int]:
        self.expired.extend(lease_ids)
        return lease_ids

    def write_state_changed(self, reason: str | None) -> None: ...

    def backend_failed(self, error: BaseException) -> None:
        self.calls.append(("failed", repr(error)))


@asynccontextmanager
async def writer(data_dir: Path) -> AsyncIterator[tuple[EmbeddedBackend, Sink, Fence]]:
    """Yields a running backend that may write, its recorded notifications, and its fence.

    The fence is the key that names the only server that may write. It was put at revision 2.
    """
    backend = EmbeddedBackend(Member.open(quick_config(data_dir)))
    sink = Sink()
    async with asyncio.TaskGroup() as group:
        group.create_task(backend.serve())
        await backend.wait_writable()
        assert backend.subscribe(sink, StoreListener(sink), PREFIX) == 1
        backend.take_over(FENCE_KEY, b"", Token("take-over"))
        await until(lambda: bool(sink.calls))
        assert repr(sink.calls) == "[(2, [], take-over)]"
        sink.calls.clear()
        try:
            yield backend, sink, Fence(FENCE_KEY, 2)
        finally:
            await backend.stop()


async def load(backend: EmbeddedBackend, revision: int, page: int) -> list[list[StoreEvent]]:
    return [events async for events in backend.load(PREFIX, revision, page)]


def submit(
    backend: EmbeddedBackend,
    fence: Fence,
    name: str,
    session: bytes | None = None,
    puts: Sequence[tuple[bytes, bytes, int]] = (),
    deletes: Sequence[bytes] = (),
) -> None:
    backend.submit(fence, session, list(puts), list(deletes), Token(name))


@on_loop
async def test_writes_are_reported_in_order_with_their_tokens_and_one_revision_each(tmp_path: Path) -> None:
    async with writer(tmp_path) as (backend, sink, fence):
        submit(backend, fence, "open", None, [(SESSION, b"", 0)])
        submit(backend, fence, "create", SESSION, [(b"/zk/n/a", b"1", 0), (b"/zk/c/", b"2", 0)])
        submit(backend, fence, "move", SESSION, [(b"/zk/n/b", b"1", 0)], [b"/zk/n/a"])
        await until(lambda: len(sink.calls) == 3)
        assert repr(sink.calls) == "[(3, [], open), (4, [], create), (5, [], move)]"
        pages = await load(backend, 5, 100)
        assert [(event.key, event.mod_revision) for event in pages[0]] == [
            (b"/zk/c/", 4),
            (b"/zk/n/b", 5),
            (SESSION, 3),
            (FENCE_KEY, 2),
        ]


@on_loop
async def test_a_write_of_a_closed_session_fails_all_later_writes(tmp_path: Path) -> None:
    async with writer(tmp_path) as (backend, sink, fence):
        submit(backend, fence, "dead", SESSION, [(b"/zk/n/a", b"", 0)])
        submit(backend, fence, "behind", None, [(b"/zk/n/b", b"", 0)])
        await until(lambda: len(sink.calls) == 3)
        assert sink.calls[0] == (3, [FENCE_KEY], None)
        assert repr(sink.calls[1:]) == (
            f"[('refused', dead, '{REFUSED_SESSION}', 3), ('refused', behind, '{REFUSED_FENCE}', 0)]"
        )
        assert (sink.events[0].create_revision, sink.events[0].mod_revision) == (2, 3)
        submit(backend, Fence(FENCE_KEY, 3), "again", None, [(b"/zk/n/b", b"", 0)])
        await until(lambda: len(sink.calls) == 4)
        assert repr(sink.calls[3]) == "(4, [], again)"


@on_loop
async def test_a_deposed_writer_writes_nothing_and_moves_no_fence(tmp_path: Path) -> None:
    async with writer(tmp_path) as (backend, sink, fence):
        await decide(backend.member, Put(FENCE_KEY, b"another writer"))
        submit(backend, fence, "late", SESSION, [(b"/zk/n/a", b"", 0)])
        await until(lambda: len(sink.calls) == 2)
        assert sink.calls[0] == (3, [FENCE_KEY], None)
        assert repr(sink.calls[1]) == f"('refused', late, '{REFUSED_FENCE}', 0)"
        assert backend.revision() == 3


@on_loop
async def test_foreign_keys_move_the_revision_without_events(tmp_path: Path) -> None:
    async with writer(tmp_path) as (backend, sink, _):
        await decide(backend.member, Put(b"/other", b""))
        await decide(backend.member, Put(b"/zk/n/a", b""))
        assert sink.calls == [(3, [], None), (4, [b"/zk/n/a"], None)]


@on_loop
async def test_a_put_with_an_unknown_lease_is_refused_with_the_error_of_the_store(tmp_path: Path) -> None:
    async with writer(tmp_path) as (backend, sink, fence):
        submit(backend, fence, "leased", None, [(b"/zk/n/a", b"", 99)])
        await until(lambda: bool(sink.calls))
        assert repr(sink.calls) == "[('refused', leased, 'etcdserver: requested lease not found', 0)]"


@on_loop
async def test_a_write_can_use_a_lease_just_granted_and_revoking_it_deletes_the_key(
    tmp_path: Path,
) -> None:
    async with writer(tmp_path) as (backend, sink, fence):
        backend.grant_lease(7, 60)
        submit(backend, fence, "open", None, [(SESSION, b"", 7)])
        await until(lambda: len(sink.calls) == 1)
        backend.revoke_lease(7)
        await until(lambda: len(sink.calls) == 2)
        assert sink.calls[1] == (4, [SESSION], None)
        assert not sink.events[-1].is_put
        backend.revoke_lease(7)
        backend.renew_leases([7, 8])


@on_loop
async def test_pages_hold_every_key_of_the_prefix_once_as_of_the_revision(tmp_path: Path) -> None:
    async with writer(tmp_path) as (backend, _, fence):
        for number in range(10):
            submit(backend, fence, "create", None, [(b"/zk/n/%d" % number, b"old", 0)])
        await decide(backend.member, Put(b"/zl", b"outside"))
        revision = backend.revision()
        await decide(backend.member, Put(b"/zk/n/3", b"new"))
        for page in (1, 3, 11, 100):
            pages = await load(backend, revision, page)
            assert all(len(events) <= page for events in pages)
            events = [event for events in pages for event in events]
            assert [event.key for event in events] == [*(b"/zk/n/%d" % number for number in range(10)), FENCE_KEY]
            assert {event.value for event in events[:10]} == {b"old"}


@on_loop
async def test_a_barrier_is_reached_at_the_revision_of_what_was_decided_before_it(tmp_path: Path) -> None:
    async with writer(tmp_path) as (backend, _, _fence):
        await decide(backend.member, Put(b"/zk/n/a", b""))
        barrier = Barrier()
        backend.request_barrier(barrier)
        await until(lambda: bool(barrier.answers))
        assert barrier.answers == [3]
    late = Barrier()
    backend.request_barrier(late)
    assert len(late.answers) == 1 and isinstance(late.answers[0], str)


@on_loop
async def test_after_a_stop_writes_are_dropped_as_decided(tmp_path: Path) -> None:
    async with writer(tmp_path) as (backend, sink, fence):
        pass
    submit(backend, fence, "late")
    assert repr(sink.calls) == "[('dropped', late, True)]"


def test_a_directory_in_use_cannot_be_opened_a_second_time(tmp_path: Path) -> None:
    first = Member.open(quick_config(tmp_path))
    try:
        with pytest.raises(BackendError, match="in use by process"):
            open_standalone_store(StoreSettings(tmp_path, compaction_retention_s=3600, segment_bytes=1 << 20))
    finally:
        first._parts.close()


def test_an_ensemble_member_without_a_peer_port_names_the_missing_flag(tmp_path: Path) -> None:
    initial_members = tuple(InitialMember(name, (f"http://{name}:2380",)) for name in "abc")
    member = Member.open(replace(quick_config(tmp_path), name="b", founders=initial_members))
    try:
        why = EmbeddedBackend(member).unavailable_reason()
    finally:
        asyncio.run(member.stop())
    assert why.startswith("it is one of 3 members")
    assert why.endswith("start it with --listen-peer-urls http://b:2380")


@on_loop
async def test_a_revision_that_is_compacted_while_it_is_loaded_is_gone(tmp_path: Path) -> None:
    async with writer(tmp_path) as (backend, sink, fence):
        submit(backend, fence, "one", None, [(b"/zk/n/a", b"1", 0), (b"/zk/n/b", b"1", 0)])
        submit(backend, fence, "two", None, [(b"/zk/n/b", b"2", 0)])
        await until(lambda: len(sink.calls) == 2)
        pages = backend.load(PREFIX, 3, 1)
        await anext(pages)
        await decide(backend.member, Compaction(4))
        with pytest.raises(RevisionGone, match="compacted"):
            await anext(pages)
