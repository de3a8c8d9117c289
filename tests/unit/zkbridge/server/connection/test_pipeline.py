"""Unanswered requests are counted for each connection and for the server until they are answered or dropped."""

import pytest

from tests.simulation.bridge.memory_backend import MemoryBackend
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.server.connection.pipeline import (
    ENTRY_BYTES,
    HELD_BYTES_MAX,
    HELD_BYTES_OF_SERVER_MAX,
    READ,
    Intake,
    Pending,
    Pipeline,
)
from zkbridge.tree.acl import Credentials
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.replica import Replica

REQUESTS_MAX = 10


@pytest.fixture
def intake() -> Intake:
    return Intake(OrderedCommitter(MemoryBackend(), Overlay(Replica()), b"/zk/fence"), REQUESTS_MAX)


def pending(size: int) -> Pending:
    return Pending(READ, 1, 4, bytes(size), Credentials(), 0)


def test_what_all_connections_hold_is_the_sum_of_what_each_holds(intake: Intake) -> None:
    first, second = Pipeline(intake), Pipeline(intake)
    first.append(pending(10))
    second.append(pending(20))
    second.append(pending(30))
    assert (first.held_bytes, second.held_bytes) == (10 + ENTRY_BYTES, 50 + 2 * ENTRY_BYTES)
    assert intake.held_bytes == 60 + 3 * ENTRY_BYTES
    assert len(second.popleft().frame) == 20
    assert intake.held_bytes == 40 + 2 * ENTRY_BYTES
    second.clear()
    first.clear()
    assert (len(first), len(second), intake.held_bytes) == (0, 0, 0)


def test_between_half_the_limit_and_the_limit_reading_neither_pauses_nor_resumes(intake: Intake) -> None:
    pipeline = Pipeline(intake)
    pipeline.append(pending(HELD_BYTES_MAX - ENTRY_BYTES))
    assert not pipeline.must_pause_reading() and not pipeline.may_resume_reading()
    pipeline.append(pending(0))
    assert pipeline.must_pause_reading()
    pipeline.popleft()
    assert not pipeline.must_pause_reading() and pipeline.may_resume_reading()


def test_past_the_servers_limit_only_connections_with_an_empty_pipeline_are_read(intake: Intake) -> None:
    small, empty = Pipeline(intake), Pipeline(intake)
    small.append(pending(0))
    intake.held_bytes += HELD_BYTES_OF_SERVER_MAX - ENTRY_BYTES
    assert not small.must_pause_reading()
    intake.held_bytes += 1
    assert small.must_pause_reading() and not small.may_resume_reading()
    assert not empty.must_pause_reading() and empty.may_resume_reading()
