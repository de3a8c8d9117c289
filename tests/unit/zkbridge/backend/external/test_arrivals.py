"""Watch events and transaction responses are merged into one sequence of revisions."""

from zkbridge.backend.external.arrivals import Arrivals, EventList, RevisionWaiter
from zkbridge.backend.interface import RevisionSink, StoreEvent, WriteToken


class Listener(RevisionSink):
    """Records the revisions that it receives."""

    def __init__(self) -> None:
        self.calls: list[str] = []

    def writes_applied(self, revision: int, tokens: list[WriteToken]) -> None:
        self.calls.append(f"{revision} ours {len(tokens)}")

    def revision_applied(self, revision: int, events: list[StoreEvent]) -> None:
        self.calls.append(f"{revision} {[event.key.decode() for event in events]}")

    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None: ...

    def write_dropped(self, token: WriteToken, reason: str, had_no_effect: bool) -> None: ...

    def batch_applied(self) -> None: ...

    def state_read(self, pairs): ...

    def state_replaced(self, revision): ...


class Waiter(RevisionWaiter):
    """Records the notification that the awaited revision has arrived."""

    def __init__(self, calls: list[str], name: str) -> None:
        self._calls = calls
        self._name = name

    def revision_delivered(self, revision: int) -> None:
        self._calls.append(f"{self._name} at {revision}")


def put(key: str) -> EventList:
    return EventList([StoreEvent(True, key.encode(), b"", 1, 1, 0)])


def test_a_revision_on_an_undecided_key_and_later_ones_wait_for_the_response() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.sent([b"a"])
    arrivals.seen(7, put("a"))
    arrivals.seen(8, put("b"))
    arrivals.deliver()
    assert sink.calls == []
    arrivals.made(7, [WriteToken()])
    arrivals.decided([b"a"])
    arrivals.deliver()
    assert sink.calls == ["7 ours 1", "8 ['b']"]


def test_another_clients_revision_on_a_contested_key_is_delivered_with_events() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.sent([b"a"])
    arrivals.seen(7, put("a"))
    arrivals.decided([b"a"])  # A conflicting write committed first.
    arrivals.deliver()
    assert sink.calls == ["7 ['a']"]


def test_an_answer_before_the_watch_waits_for_it() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.sent([b"a"])
    arrivals.made(8, [WriteToken(), WriteToken()])
    arrivals.decided([b"a"])
    arrivals.deliver()
    assert sink.calls == []
    arrivals.seen(7, put("b"))
    arrivals.seen(8, put("a"))
    arrivals.deliver()
    assert sink.calls == ["7 ['b']", "8 ours 2"]


def test_the_next_revision_needs_no_watch_if_it_is_ours() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.sent([b"a", b"b"])
    arrivals.made(8, [WriteToken(), WriteToken()])
    arrivals.deliver()
    assert sink.calls == []
    arrivals.made(7, [WriteToken()])
    arrivals.decided([b"a", b"b"])
    arrivals.deliver()
    assert sink.calls == ["7 ours 1", "8 ours 2"]
    for revision, key in ((7, "a"), (8, "b"), (9, "c")):
        arrivals.seen(revision, put(key))
    arrivals.deliver()
    assert sink.calls == ["7 ours 1", "8 ours 2", "9 ['c']"]


def test_a_waiter_is_notified_after_its_revision_and_before_the_next() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.wait(6, Waiter(sink.calls, "at once"))
    arrivals.wait(7, Waiter(sink.calls, "later"))
    arrivals.deliver()
    assert arrivals.missing == 7
    arrivals.seen(7, EventList([]))
    arrivals.seen(8, put("b"))
    assert arrivals.missing == 0
    arrivals.deliver()
    assert sink.calls == ["at once at 6", "7 []", "later at 7", "8 ['b']"]


def test_a_reload_replaces_the_revisions_up_to_its_own() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.sent([b"a"])
    known, late = WriteToken(), WriteToken()
    assert arrivals.made(8, [known])
    assert arrivals.replaced(9) == [known]
    assert not arrivals.made(9, [late])
    arrivals.decided([b"a"])
    arrivals.seen(9, put("a"))
    arrivals.seen(10, put("b"))
    arrivals.deliver()
    assert sink.calls == ["10 ['b']"]


def test_answers_do_not_run_ahead_of_a_state_that_is_being_read() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.lose_history()
    for revision in (7, 8, 9):
        arrivals.made(revision, [WriteToken()])
    arrivals.deliver()
    assert sink.calls == []
    assert len(arrivals.replaced(8)) == 2
    arrivals.deliver()
    assert sink.calls == ["9 ours 1"]


def test_progress_up_to_a_queued_revision_is_ignored() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.seen(8, put("b"))
    arrivals.seen(8, EventList([]))
    arrivals.seen(7, EventList([]))
    arrivals.deliver()
    assert sink.calls == ["8 ['b']"]
