"""Tests the checkers: each kind of violation is planted in a clean history, and must be the only one reported."""

from __future__ import annotations

from dataclasses import replace
from random import Random

import pytest

from integration.etcd.guarantees.history import (
    NEVER,
    OPEN_END,
    Compaction,
    Delete,
    Delivery,
    Event,
    Exchange,
    Get,
    Operation,
    Pair,
    PutAll,
    Request,
    Result,
    Revoke,
    WatchRecord,
)
from integration.etcd.guarantees.linearizability import check_keys, check_revisions, is_linearizable
from integration.etcd.guarantees.replay import Replay, replay
from integration.etcd.guarantees.watch_checks import check_watches


def did(request: Request, called: int, returned: int, revision: int, changed: bool = True) -> Operation:
    return Operation(request, called, returned, Result(revision, changed))


def got(key: bytes, called: int, returned: int, revision: int, pair: Pair | None) -> Operation:
    return Operation(Get(key), called, returned, Result(revision, False, pair))


def put(key: bytes, value: bytes, lease: int = 0) -> PutAll:
    return PutAll(((key, value),), lease)


def clean_operations() -> list[Operation]:
    """Returns a history of revisions 2 to 6: put a, put a and b, delete b, put a with a lease, revoke the lease."""
    return [
        did(put(b"a", b"1"), 0, 1, 2),
        did(PutAll(((b"a", b"2"), (b"b", b"3"))), 2, 3, 3),
        did(Delete(b"b"), 4, 5, 4),
        did(put(b"a", b"4", lease=7), 6, 7, 5),
        did(Revoke(7), 8, 9, 6, changed=False),
    ]


def events_of(operations: list[Operation]) -> dict[int, tuple[Event, ...]]:
    # Only a watch reveals the revision of the revocation.
    gone = Event(True, Pair(b"a", b"", 0, 6, 0), None, False)
    revocation_watch = WatchRecord(b"a", OPEN_END, 6, False, deliveries=[Delivery(6, (gone,))])
    truth = replay(operations, [revocation_watch], {})
    assert not truth.violations
    return truth.events


def clean_watch() -> tuple[WatchRecord, Replay]:
    """Returns a correct record of a watch on all keys, and the reconstructed history that it must match.

    The watch has previous key-value pairs, and progress responses after revisions 4 and 6.
    """
    events = events_of(clean_operations())
    deliveries = [Delivery(3, events[2]), Delivery(3, events[3]), Delivery(4, events[4]), Delivery(4)]
    deliveries += [Delivery(6, events[5] + events[6]), Delivery(6)]
    watch = WatchRecord(b"a", OPEN_END, 2, True, deliveries=deliveries)
    return watch, Replay(2, 6, events)


def guarantees(watch: WatchRecord, truth: Replay) -> set[str]:
    return {violation.guarantee for violation in check_watches([watch], truth)}


def test_a_clean_history_has_no_violation() -> None:
    watch, truth = clean_watch()
    assert guarantees(watch, truth) == set()
    assert replay(clean_operations(), [watch], {}).violations == []
    assert check_keys(clean_operations(), {}) == []


def test_the_replay_derives_creations_versions_and_previous_pairs() -> None:
    events = events_of(clean_operations())
    assert events[3] == (
        Event(False, Pair(b"a", b"2", 2, 3, 2), Pair(b"a", b"1", 2, 2, 1), False),
        Event(False, Pair(b"b", b"3", 3, 3, 1), None, True),
    )
    assert events[6] == (Event(True, Pair(b"a", b"", 0, 6, 0), Pair(b"a", b"4", 2, 5, 3, 7), False),)


def test_events_out_of_order_are_found() -> None:
    watch, truth = clean_watch()
    watch.deliveries[0], watch.deliveries[1] = watch.deliveries[1], watch.deliveries[0]
    assert guarantees(watch, truth) == {"ordered"}


def test_an_event_ahead_of_its_header_is_found() -> None:
    watch, truth = clean_watch()
    watch.deliveries[2] = replace(watch.deliveries[2], revision=3)
    assert guarantees(watch, truth) == {"ordered"}


def test_an_event_that_comes_twice_is_found() -> None:
    watch, truth = clean_watch()
    watch.deliveries.insert(1, watch.deliveries[0])
    assert guarantees(watch, truth) == {"unique"}


def test_a_revision_in_two_responses_is_found_unless_they_are_fragments() -> None:
    watch, truth = clean_watch()
    first, second = watch.deliveries[1].events
    watch.deliveries[1:2] = [Delivery(3, (first,)), Delivery(3, (second,))]
    assert guarantees(watch, truth) == {"atomic"}
    watch.deliveries[1] = replace(watch.deliveries[1], is_fragment=True)
    assert guarantees(watch, truth) == set()


def test_a_partly_delivered_revision_is_found() -> None:
    watch, truth = clean_watch()
    watch.deliveries[1] = Delivery(3, watch.deliveries[1].events[:1])
    assert guarantees(watch, truth) == {"atomic"}


def test_a_missing_revision_is_found() -> None:
    watch, truth = clean_watch()
    del watch.deliveries[2]
    assert guarantees(watch, truth) == {"reliable"}


def test_a_progress_response_that_overtakes_an_event_is_found() -> None:
    """Imitates etcd issue 15220. The overtaken event counts as late if it still arrives, else as missing."""
    watch, truth = clean_watch()
    watch.deliveries[3] = Delivery(5)
    assert guarantees(watch, truth) == {"bookmarkable"}
    del watch.deliveries[4]
    assert guarantees(watch, truth) == {"reliable"}


def test_a_progress_response_that_goes_back_is_found() -> None:
    """See etcd issue 15271, in which a watch goes back in time."""
    watch, truth = clean_watch()
    watch.deliveries[3] = Delivery(2)
    assert guarantees(watch, truth) == {"bookmarkable"}


def test_a_watch_that_begins_too_late_or_too_early_is_found() -> None:
    watch, truth = clean_watch()
    del watch.deliveries[0]
    assert guarantees(watch, truth) == {"resumable"}
    watch, truth = clean_watch()
    late = replace(watch, first_revision=3)
    assert guarantees(late, truth) == {"resumable"}


def test_a_cancellation_for_a_compaction_that_is_not_ahead_is_found() -> None:
    watch, truth = clean_watch()
    watch.deliveries.append(Delivery(0, compact_revision=2))
    assert guarantees(watch, truth) == {"resumable"}


@pytest.mark.parametrize(
    "asked", [{"range_end": b"b"}, {"range_end": b""}, {"key": b"b"}, {"no_puts": True}, {"no_deletes": True}]
)
def test_an_event_that_was_not_asked_for_is_found(asked: dict[str, bytes | bool]) -> None:
    watch, truth = clean_watch()
    assert guarantees(replace(watch, **asked), truth) == {"filter"}


def damaged(watch: WatchRecord, at: int, **changes: object) -> WatchRecord:
    """Changes fields of the first event of one delivery, and returns the watch."""
    events = watch.deliveries[at].events
    event = replace(events[0], **changes)
    watch.deliveries[at] = replace(watch.deliveries[at], events=(event, *events[1:]))
    return watch


def test_a_wrong_previous_pair_is_found_where_it_was_asked_for() -> None:
    watch, truth = clean_watch()
    wrong = damaged(watch, 1, previous=Pair(b"a", b"0", 2, 2, 1))
    assert guarantees(wrong, truth) == {"previous"}
    assert guarantees(replace(wrong, with_previous=False), truth) == set()


def test_a_previous_pair_may_be_missing_only_once_it_may_be_compacted() -> None:
    watch, truth = clean_watch()
    missing = damaged(watch, 1, previous=None)
    missing.deliveries[1] = replace(missing.deliveries[1], received=10)
    assert {found.guarantee for found in check_watches([missing], truth, [Compaction(3, 11)])} == {"previous"}
    assert {found.guarantee for found in check_watches([missing], truth, [Compaction(2, 9)])} == {"previous"}
    assert check_watches([missing], truth, [Compaction(3, 9)]) == []


def test_a_wrong_creation_flag_is_found() -> None:
    watch, truth = clean_watch()
    assert guarantees(damaged(watch, 0, is_create=False), truth) == {"create"}


@pytest.mark.parametrize("wrong", [{"value": b"x"}, {"version": 9}, {"create_revision": 3}, {"lease": 1}])
def test_wrong_contents_are_found(wrong: dict[str, object]) -> None:
    watch, truth = clean_watch()
    pair = replace(watch.deliveries[1].events[0].pair, **wrong)
    assert guarantees(damaged(watch, 1, pair=pair), truth) == {"contents"}


def test_an_event_of_a_revision_that_did_not_touch_the_key_is_found() -> None:
    watch, truth = clean_watch()
    wrong = Event(False, Pair(b"c", b"1", 2, 2, 1), None, True)
    watch.deliveries[0] = Delivery(3, (*watch.deliveries[0].events, wrong))
    assert guarantees(watch, truth) == {"contents"}


def test_an_acknowledged_write_that_no_watch_delivers_is_found() -> None:
    watch, _ = clean_watch()
    del watch.deliveries[2]
    truth = replay(clean_operations(), [watch], {})
    assert guarantees(watch, truth) == {"reliable"}


def test_an_event_of_no_operation_is_found() -> None:
    watch, _ = clean_watch()
    operations = [operation for operation in clean_operations() if not isinstance(operation.request, Revoke)]
    assert [violation.guarantee for violation in replay(operations, [watch], {}).violations] == ["reliable"]


def test_a_revision_of_no_operation_is_found() -> None:
    operations = [did(put(b"a", b"1"), 0, 1, 2), did(put(b"a", b"2"), 2, 3, 4)]
    assert [violation.guarantee for violation in replay(operations, [], {}).violations] == ["reliable"]


def test_two_answers_with_one_revision_are_found() -> None:
    operations = [did(put(b"a", b"1"), 0, 1, 2), did(put(b"b", b"2"), 0, 3, 2)]
    assert [violation.guarantee for violation in replay(operations, [], {}).violations] == ["revisions"]


def test_a_write_of_unknown_result_may_have_happened_or_not() -> None:
    lost = Operation(put(b"a", b"2"), 2, NEVER, None)
    first = did(put(b"a", b"1"), 0, 1, 2)
    one = Pair(b"a", b"1", 2, 2, 1)
    two = Pair(b"a", b"2", 2, 3, 2)
    assert is_linearizable(b"a", [first, lost, got(b"a", 4, 5, 2, one)], None)
    assert is_linearizable(b"a", [first, lost, got(b"a", 4, 5, 3, two)], None)
    assert is_linearizable(b"a", [first, lost, got(b"a", 4, 5, 2, one), got(b"a", 6, 7, 3, two)], None)
    assert not is_linearizable(b"a", [first, lost, got(b"a", 4, 5, 3, two), got(b"a", 6, 7, 3, one)], None)
    event = Event(False, two, None, False)
    watch = WatchRecord(b"a", b"", 2, False, deliveries=[Delivery(3, (event,))])
    found = replay([first, lost], [watch], {})
    assert found.violations == []
    assert [operation.result for operation in found.settled] == [Result(2, True), Result(3, True)]
    assert replay([first, lost], [], {}).settled == [first]


def test_a_lost_write_is_found() -> None:
    operations = [did(put(b"a", b"1"), 0, 1, 2), got(b"a", 2, 3, 2, None)]
    assert [violation.guarantee for violation in check_keys(operations, {})] == ["linearizable"]


def test_a_stale_read_is_found_unless_it_overlaps_the_write() -> None:
    one = Pair(b"a", b"1", 2, 2, 1)
    first, second = did(put(b"a", b"1"), 0, 1, 2), did(put(b"a", b"2"), 2, 5, 3)
    assert is_linearizable(b"a", [first, second, got(b"a", 3, 4, 2, one)], None)
    assert not is_linearizable(b"a", [first, second, got(b"a", 6, 7, 3, one)], None)
    assert check_revisions([first, second, got(b"a", 6, 7, 2, one)])


def test_a_revision_that_goes_back_over_all_keys_is_found() -> None:
    """See etcd issue 17780, in which revisions decrease after a crash."""
    operations = [did(put(b"a", b"1"), 0, 1, 9), did(put(b"b", b"2"), 2, 3, 8)]
    assert check_revisions(operations)
    assert not check_revisions([operations[0], did(put(b"b", b"2"), 0, 3, 8)])


def test_an_exchange_succeeds_only_at_the_expected_revision() -> None:
    first = did(put(b"a", b"1"), 0, 1, 2)
    one, two = Pair(b"a", b"1", 2, 2, 1), Pair(b"a", b"2", 2, 3, 2)
    won = did(Exchange(b"a", 2, b"2"), 2, 3, 3)
    refused = Operation(Exchange(b"a", 2, b"3"), 4, 5, Result(3, False, two))
    assert is_linearizable(b"a", [first, won, refused], None)
    both = did(Exchange(b"a", 2, b"3"), 4, 5, 4)
    assert not is_linearizable(b"a", [first, won, both], None), "two exchanges of one revision won"
    wrongly = Operation(Exchange(b"a", 2, b"3"), 2, 3, Result(2, False, one))
    assert not is_linearizable(b"a", [first, wrongly], None), "refused although the revision was right"
    create = did(Exchange(b"a", 0, b"9"), 2, 3, 3)
    assert not is_linearizable(b"a", [first, create], None), "created although it was there"


def test_a_delete_must_report_whether_the_key_existed() -> None:
    first = did(put(b"a", b"1"), 0, 1, 2)
    assert is_linearizable(b"a", [first, did(Delete(b"a"), 2, 3, 3), did(Delete(b"a"), 4, 5, 3, False)], None)
    assert not is_linearizable(b"a", [first, did(Delete(b"a"), 2, 3, 2, False)], None)


def test_a_revocation_must_delete_exactly_the_attached_keys() -> None:
    on_lease, revoked = did(put(b"a", b"1", lease=7), 0, 1, 2), did(Revoke(7), 2, 3, 3, False)
    missing = got(b"a", 4, 5, 3, None)
    assert check_keys([on_lease, revoked, missing], {}) == []
    one = Pair(b"a", b"1", 2, 2, 1, 7)
    assert check_keys([on_lease, revoked, got(b"a", 4, 5, 3, one)], {}) != []
    detached = did(put(b"a", b"2"), 2, 3, 3)
    late = did(Revoke(7), 4, 5, 3, False)
    assert check_keys([on_lease, detached, late, got(b"a", 6, 7, 3, None)], {}) != []


@pytest.mark.parametrize("seed", range(20))
def test_any_history_of_a_correct_register_passes_and_one_wrong_read_in_it_does_not(seed: int) -> None:
    """Operations overlap, each takes effect between its call and its return, and some results are unknown."""
    random = Random(seed)
    operations: list[Operation] = []
    state: Pair | None = None
    revision = 1
    for moment in range(10, 900, 3):
        called, returned = moment - random.randrange(1, 10), moment + random.randrange(1, 10)
        if random.random() < 0.4:
            operations.append(got(b"a", called, returned, revision, state))
            continue
        revision += 1
        value = b"%d" % revision
        state = Pair(b"a", value, 2, revision, revision - 1)
        operation = did(put(b"a", value), called, returned, revision)
        operations.append(replace(operation, returned=NEVER, result=None) if random.random() < 0.02 else operation)
    assert is_linearizable(b"a", operations, None)
    reads = [at for at, operation in enumerate(operations) if isinstance(operation.request, Get) and at > 20]
    at = random.choice(reads)
    result = operations[at].result
    assert result is not None
    first = operations[next(at for at, found in enumerate(operations) if found.result and found.result.has_changed)]
    assert first.result is not None
    assert isinstance(first.request, PutAll)
    old = Pair(b"a", first.request.pairs[0][1], 2, first.result.revision, 1)
    operations[at] = replace(operations[at], result=replace(result, pair=old))
    assert not is_linearizable(b"a", operations, None)
