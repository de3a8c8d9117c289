"""Watch events and transaction responses are merged into one sequence of revisions."""

from zkbridge.backend.external.arrivals import Arrivals, EventList, RevisionWaiter
from zkbridge.backend.interface import RevisionSink, StoreEvent, WriteToken


class Listener(RevisionSink):
    """Records the revisions that it receives."""

    def __init__(self) -> None:
        self.told: list[str] = []

    def writes_applied(self, revision: int, tokens: list[WriteToken]) -> None:
        self.told.append(f"{revision} ours {len(tokens)}")

    def revision_applied(self, revision: int, events: list[StoreEvent]) -> None:
        self.told.append(f"{revision} {[event.key.decode() for event in events]}")

    def write_refused(self, token: WriteToken, reason: str, revision: int) -> None: ...

    def write_dropped(self, token: WriteToken, reason: str, is_decided: bool) -> None: ...

    def batch_applied(self) -> None: ...

    def state_read(self, pairs): ...

    def state_replaced(self, revision): ...


class Waiter(RevisionWaiter):
    """Records when it is notified."""

    def __init__(self, told: list[str], name: str) -> None:
        self._told = told
        self._name = name

    def revision_delivered(self, revision: int) -> None:
        self._told.append(f"{self._name} at {revision}")


def put(key: str) -> EventList:
    return EventList([StoreEvent(True, key.encode(), b"", 1, 1, 0)])


def test_a_revision_that_may_be_ours_waits_for_the_answer_and_those_behind_it_too() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.sent([b"a"])
    arrivals.seen(7, put("a"))
    arrivals.seen(8, put("b"))
    arrivals.deliver()
    assert sink.told == []
    arrivals.made(7, [WriteToken()])
    arrivals.decided([b"a"])
    arrivals.deliver()
    assert sink.told == ["7 ours 1", "8 ['b']"]


def test_a_revision_on_our_key_that_somebody_else_made_is_told_by_its_events() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.sent([b"a"])
    arrivals.seen(7, put("a"))
    arrivals.decided([b"a"])  # the write has lost the race
    arrivals.deliver()
    assert sink.told == ["7 ['a']"]


def test_an_answer_before_the_watch_waits_for_it() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.sent([b"a"])
    arrivals.made(8, [WriteToken(), WriteToken()])
    arrivals.decided([b"a"])
    arrivals.deliver()
    assert sink.told == []
    arrivals.seen(7, put("b"))
    arrivals.seen(8, put("a"))
    arrivals.deliver()
    assert sink.told == ["7 ['b']", "8 ours 2"]


def test_the_next_revision_needs_no_watch_if_it_is_ours() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.sent([b"a", b"b"])
    arrivals.made(8, [WriteToken(), WriteToken()])
    arrivals.deliver()
    assert sink.told == []
    arrivals.made(7, [WriteToken()])
    arrivals.decided([b"a", b"b"])
    arrivals.deliver()
    assert sink.told == ["7 ours 1", "8 ours 2"]
    for revision, key in ((7, "a"), (8, "b"), (9, "c")):
        arrivals.seen(revision, put(key))
    arrivals.deliver()
    assert sink.told == ["7 ours 1", "8 ours 2", "9 ['c']"]


def test_who_waits_for_a_revision_hears_behind_it_and_before_the_next() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.wait(6, Waiter(sink.told, "at once"))
    arrivals.wait(7, Waiter(sink.told, "later"))
    arrivals.deliver()
    assert arrivals.missing == 7
    arrivals.seen(7, EventList([]))
    arrivals.seen(8, put("b"))
    assert arrivals.missing == 0
    arrivals.deliver()
    assert sink.told == ["at once at 6", "7 []", "later at 7", "8 ['b']"]


def test_a_state_read_anew_takes_the_place_of_the_revisions_up_to_it() -> None:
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
    assert sink.told == ["10 ['b']"]


def test_answers_do_not_run_ahead_of_a_state_that_is_being_read() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.lose_history()
    for revision in (7, 8, 9):
        arrivals.made(revision, [WriteToken()])
    arrivals.deliver()
    assert sink.told == []
    assert len(arrivals.replaced(8)) == 2
    arrivals.deliver()
    assert sink.told == ["9 ours 1"]


def test_progress_behind_what_was_seen_says_nothing_new() -> None:
    sink = Listener()
    arrivals = Arrivals(sink, 6)
    arrivals.seen(8, put("b"))
    arrivals.seen(8, EventList([]))
    arrivals.seen(7, EventList([]))
    arrivals.deliver()
    assert sink.told == ["8 ['b']"]
