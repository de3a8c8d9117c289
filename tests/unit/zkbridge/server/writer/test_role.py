"""Tests how a server gains and loses the right to write for the ensemble when its Raft leadership changes."""

from tests.simulation.bridge.memory_backend import MemoryBackend
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.server.writer.role import FencedRole, WritePermit, WriterTask
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.replica import Replica


class RecordingTask(WriterTask):
    """A fake leader-only task that records the notifications that it receives."""

    def __init__(self) -> None:
        self.calls: list[str] = []

    def writer_began(self) -> None:
        self.calls.append("began")

    def writer_ended(self) -> None:
        self.calls.append("ended")


class Role:
    """A `FencedRole` with its dependencies, for a server that has not yet gained the right to write."""

    def __init__(self) -> None:
        self.task = RecordingTask()
        backend = MemoryBackend(is_automatic=False)
        self.committer = OrderedCommitter(backend, Overlay(Replica()), b"/zk/w")
        self.role = FencedRole(backend, self.committer, WritePermit(), [self.task], 1)

    def apply(self) -> None:
        self.role.fence_applied(self.committer.take_over_token, 5)


def test_tasks_are_notified_when_leadership_is_lost_during_a_take_over() -> None:
    """Writes queue up once the server wins the election, and must be released if the server then loses the lead."""
    one = Role()
    one.role.may_begin()
    one.role.must_end()
    assert one.task.calls == ["ended"]
    one.apply()
    assert one.task.calls == ["ended"] and not one.committer.can_submit


def test_the_first_take_over_is_also_retried_when_the_store_has_space() -> None:
    one = Role()
    one.role.store_writable()
    assert [one.committer.fence_value] == [b""], "it does not lead"
    one.role.may_begin()
    first = one.committer.fence_value
    one.role.fence_dropped()
    one.role.store_writable()
    assert one.committer.fence_value != first
    one.apply()
    assert one.task.calls == ["began"] and one.committer.can_submit
