"""Tests that streams which require a leader (`hasleader` metadata) end when the member has none."""

from etcdcore.api.calls.leader_watch import LeaderWatch
from etcdcore.api.calls.refused_stream import REFUSED
from tests.unit.etcdcore.api.harness import FakeCall


def _open(watch: LeaderWatch, metadata: dict[str, str]) -> FakeCall:
    call = FakeCall(metadata)
    call.listener = REFUSED
    watch.add(call)
    return call


def test_only_streams_that_require_a_leader_end_three_election_timeouts_after_its_loss() -> None:
    watch = LeaderWatch(1.0)
    requiring, finished = _open(watch, {"hasleader": "true"}), _open(watch, {"hasleader": "true"})
    others = [_open(watch, {}), _open(watch, {"hasleader": "false"})]
    watch.forget(finished)
    watch.poll(True, 10.0)
    watch.poll(False, 10.5)
    watch.poll(False, 13.0)
    assert not requiring.is_done
    watch.poll(False, 13.1)
    assert requiring.status is not None and (requiring.status.code, requiring.status.text) == (
        14,
        "etcdserver: no leader",
    )
    assert not finished.is_done and not any(call.is_done for call in others)


def test_streams_stay_open_if_a_leader_is_elected_in_time() -> None:
    watch = LeaderWatch(1.0)
    requiring = _open(watch, {"hasleader": "true"})
    for now_s, has_leader in ((0.0, False), (2.9, False), (3.0, True), (5.9, False)):
        watch.poll(has_leader, now_s)
    assert not requiring.is_done
