"""Tests how many bytes a command is charged against the storage quota (docs/etcd-api.md#maintenance)."""

from etcdcore.apply.commands import Compaction, DeleteRange, LeaseGrant, LeaseRevoke, Put, Range, Txn
from etcdcore.apply.costs import cost_of


def test_a_put_costs_its_bytes_and_an_overhead() -> None:
    assert cost_of(Put(b"key", b"value")) == 256 + 3 + 5


def test_a_transaction_costs_as_much_as_its_more_expensive_branch_including_nested_ones() -> None:
    nested = Txn((), (Put(b"a", b""), Put(b"b", b"")), ())
    assert cost_of(Txn((), (Put(b"a", b""),), (nested, DeleteRange(b"x")))) == 2 * 257
    assert cost_of(Txn((), (Range(b"a"), DeleteRange(b"b")), ())) == 0


def test_a_lease_grant_has_a_fixed_cost_and_commands_that_add_no_data_are_free() -> None:
    assert cost_of(LeaseGrant(1, 2)) == 64
    for command in (DeleteRange(b"a"), Range(b"a"), LeaseRevoke(1), Compaction(5)):
        assert cost_of(command) == 0
