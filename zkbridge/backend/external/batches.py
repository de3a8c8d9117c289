"""Chooses the waiting writes that share the next transaction. Pure.

The writes of one lane (one session) form a chain, and each write is a link of it. Without chains, a client that
pipelines would get one write for each round trip. The price is that writes can share a zxid, unless `--no-etcd-merge`
is set.

A write that loses a race must fail only the later writes of its own session. Nesting each link in the success branch of
the previous one achieves that, but costs etcd more. So a chain is first sent flat, all or nothing, and is nested if
that fails. etcd evaluates all compares on the state before the transaction.

    waiting: A1 B1 A2 C1        txn: [if A1 and A2 then A1, A2] [if B1 then B1] [if C1 then C1]
    if chain A fails:                [if A1 then (A1, [if A2 then A2])]

Invariants:
1. A write is taken only if all earlier waiting writes of its lane are, and its lane has no transaction in flight.
2. A transaction stays within etcd's limits. As in `checkTxnRequest` (etcd's `api/v3rpc/key.go`), operations are counted
   along each path of nested transactions: the number of chains, plus the larger of each link's compares and operations.
"""

from collections.abc import Iterable
from typing import Final, final

from zkbridge.backend.external.interface import GuardedWrite

Chain = list[GuardedWrite]


def operation_count(write: GuardedWrite) -> int:
    """Returns what a write counts against `--max-txn-ops`, including one operation for a link nested in it."""
    return max(len(write.guards), len(write.puts) + len(write.deletes) + 1)


@final
class Limits:
    """etcd's `--max-txn-ops` and `--max-request-bytes`. With `is_merging`, several writes may share a transaction."""

    __slots__ = ("is_merging", "operations_max", "request_bytes_max")

    def __init__(self, operations_max: int, request_bytes_max: int, is_merging: bool) -> None:
        self.operations_max: Final = operations_max
        self.request_bytes_max: Final = request_bytes_max
        self.is_merging: Final = is_merging

    def refusal_of(self, write: GuardedWrite) -> str:
        """Returns why the write is too large for any transaction and which flag to raise, or an empty string if it
        fits.
        """
        operations = operation_count(write)
        if operations > self.operations_max:
            return (
                f"the write needs {operations} operations in one transaction, etcd allows {self.operations_max}: "
                "raise etcd's --max-txn-ops and the bridge's --etcd-max-txn-ops"
            )
        size = write.size()
        if size > self.request_bytes_max:
            return (
                f"the write has {size} bytes, etcd allows {self.request_bytes_max} in one request: "
                "raise etcd's --max-request-bytes and the bridge's --etcd-max-request-bytes"
            )
        return ""


def take_batch(waiting: list[GuardedWrite], busy: Iterable[int], limits: Limits) -> tuple[list[Chain], Chain]:
    """Splits the waiting writes into the chains of the next transaction and the rest, and keeps their order.

    `busy` holds the lanes that cannot send now.
    """
    chains: dict[int, Chain] = {}
    costs: dict[int, int] = {}
    blocked = set(busy)
    rest: Chain = []
    size = longest = 0
    for write in waiting:
        lane = write.lane or -write.order  # A write without a lane forms its own chain.
        if lane in blocked:
            rest.append(write)
            continue
        cost = costs.get(lane, 0) + operation_count(write)
        width = len(chains) + (lane not in chains)
        bytes_more = write.size()
        is_first = not chains
        fits = width + max(longest, cost) <= limits.operations_max and size + bytes_more <= limits.request_bytes_max
        if not is_first and not (fits and limits.is_merging):
            blocked.add(lane)  # I1
            rest.append(write)
            continue
        chains.setdefault(lane, []).append(write)
        costs[lane] = cost
        longest = max(longest, cost)
        size += bytes_more
    return list(chains.values()), rest
