"""Which of the waiting writes share the next transaction, and in which shape. Pure.

Writes of one lane become a chain: a lost race takes along what its session wrote behind it, and nobody else. So each is
nested in the branch of the one before it, at least once they have lost as a whole. etcd decides all compares of a
transaction on the state before it.

    waiting: A1 B1 A2 C1        txn: [if A1 and A2 then A1, A2] [if B1 then B1] [if C1 then C1]
    if that A has lost:              [if A1 then (A1, [if A2 then A2])]

Invariants:
1. A write is taken only if all that wait before it in its lane are, and no transaction of its lane is in flight.
2. A transaction stays within etcd's limits. It counts the operations along each path of nested transactions, as
   `checkTxnRequest` in etcd's `api/v3rpc/key.go` does: the chains, then the longer of compares and operations a link.
"""

from collections.abc import Iterable
from typing import Final, final

from zkbridge.backend.external.interface import GuardedWrite

Chain = list[GuardedWrite]


def operation_count(write: GuardedWrite) -> int:
    """What one link costs; one more for the link that may follow."""
    return max(len(write.guards), len(write.puts) + len(write.deletes) + 1)


@final
class Limits:
    """etcd's `--max-txn-ops` and `--max-request-bytes`. `is_merging`: several writes may share a transaction."""

    __slots__ = ("is_merging", "operations_max", "request_bytes_max")

    def __init__(self, operations_max: int, request_bytes_max: int, is_merging: bool) -> None:
        self.operations_max: Final = operations_max
        self.request_bytes_max: Final = request_bytes_max
        self.is_merging: Final = is_merging

    def refusal_of(self, write: GuardedWrite) -> str:
        """Why no transaction can hold the write, with the etcd flag that would; empty if one can."""
        operations = operation_count(write)
        if operations > self.operations_max:
            return (
                f"the write needs {operations} operations in one transaction, etcd takes {self.operations_max}: "
                "raise etcd's --max-txn-ops and the bridge's --etcd-max-txn-ops"
            )
        size = write.size()
        if size > self.request_bytes_max:
            return (
                f"the write has {size} bytes, etcd takes {self.request_bytes_max} in one request: "
                "raise etcd's --max-request-bytes and the bridge's --etcd-max-request-bytes"
            )
        return ""


def take_batch(waiting: list[GuardedWrite], busy: Iterable[int], limits: Limits) -> tuple[list[Chain], Chain]:
    """(the next transaction, what waits on), both in order. `busy`: lanes with a transaction in flight."""
    chains: dict[int, Chain] = {}
    costs: dict[int, int] = {}
    passed = set(busy)
    rest: Chain = []
    size = longest = 0
    for write in waiting:
        lane = write.lane or -write.order  # one without a lane has one of its own
        if lane in passed:
            rest.append(write)
            continue
        cost = costs.get(lane, 0) + operation_count(write)
        width = len(chains) + (lane not in chains)
        bytes_more = write.size()
        is_first = not chains
        fits = width + max(longest, cost) <= limits.operations_max and size + bytes_more <= limits.request_bytes_max
        if not is_first and not (fits and limits.is_merging):
            passed.add(lane)  # I1
            rest.append(write)
            continue
        chains.setdefault(lane, []).append(write)
        costs[lane] = cost
        longest = max(longest, cost)
        size += bytes_more
    return list(chains.values()), rest
