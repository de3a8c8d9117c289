"""Tests which writes are merged into one etcd transaction. Source: etcd api/v3rpc/key.go, checkTxnRequest."""

from zkbridge.backend.external.batches import Limits, operation_count, take_batch
from zkbridge.backend.external.interface import GuardedWrite
from zkbridge.backend.interface import WriteToken

LIMITS = Limits(128, 1 << 20, True)


def a_write(lane: int, order: int, key: bytes = b"k", size: int = 1, puts: int = 1) -> GuardedWrite:
    records = [(key + b"%d" % index, b"x" * size, 0) for index in range(puts)]
    write = GuardedWrite([(key, 41), (b"session", 7)], records, [], lane, WriteToken())
    write.mark_submitted(order)
    return write


def orders(writes: list[GuardedWrite]) -> list[int]:
    return [write.order for write in writes]


def test_a_sessions_writes_are_one_chain_in_their_order() -> None:
    waiting = [a_write(7, 1), a_write(8, 2), a_write(7, 3), a_write(0, 4), a_write(0, 5)]
    chains, rest = take_batch(waiting, (), LIMITS)
    assert [orders(chain) for chain in chains] == [[1, 3], [2], [4], [5]]
    assert rest == []


def test_only_a_lane_with_a_transaction_in_flight_waits() -> None:
    chains, rest = take_batch([a_write(7, 1), a_write(8, 2), a_write(7, 3)], {7}, LIMITS)
    assert [orders(chain) for chain in chains] == [[2]]
    assert orders(rest) == [1, 3]


def test_a_write_that_does_not_fit_waits_and_its_session_stays_in_order() -> None:
    large = a_write(7, 2, size=900_000)
    chains, rest = take_batch([a_write(8, 1, size=900_000), large, a_write(7, 3), a_write(9, 4)], (), LIMITS)
    assert [orders(chain) for chain in chains] == [[1], [4]]
    assert orders(rest) == [2, 3]


def test_chains_and_the_longest_of_them_stay_within_etcds_count_of_operations() -> None:
    waiting = [a_write(lane, lane * 100 + step) for step in range(30) for lane in range(1, 60)]
    chains, rest = take_batch(waiting, (), LIMITS)
    longest = max(sum(operation_count(write) for write in chain) for chain in chains)
    assert len(chains) == 59 and len(chains) + longest <= 128
    assert sum(map(len, chains)) + len(rest) == len(waiting)


def test_without_merging_each_write_goes_alone() -> None:
    chains, rest = take_batch([a_write(7, 1), a_write(8, 2)], (), Limits(128, 1 << 20, False))
    assert ([orders(chain) for chain in chains], orders(rest)) == ([[1]], [2])


def test_an_oversized_write_is_refused_with_the_name_of_etcds_flag() -> None:
    assert LIMITS.refusal_of(a_write(7, 1, puts=100)) == ""
    assert "--max-txn-ops" in LIMITS.refusal_of(a_write(7, 1, puts=128))
    assert "--max-request-bytes" in LIMITS.refusal_of(a_write(7, 1, size=2 << 20))
