"""Chooses which queued writes share the next etcd transaction. The module does no I/O.

A transaction may hold several writes of one session, which are called a chain. This lets a pipelining client complete
more than one write in a round trip. The price is that writes can share a zxid, unless `--no-etcd-merge` is set.

If a write's compares fail, only that write and the later writes of its session may fail. Nesting each write in the
success branch of the previous write achieves that, but costs etcd more. So a chain is first sent with all its compares
together, and is resent nested only if they fail. etcd evaluates all compares against the state before the transaction.
For writes of the sessions A, B and C:

    queued: A1 B1 A2 C1         txn: [if A1 and A2 then A1, A2] [if B1 then B1] [if C1 then C1]
    if chain A fails:                [if A1 then (A1, [if A2 then A2])]

Invariants:
1. A write is chosen only if all earlier queued writes of its session are chosen too, and the session has no transaction
   in flight.
2. A transaction stays within etcd's limits. Its operation count is the number of chains plus the operations of the
   largest chain, as in `checkTxnRequest` (etcd's `api/v3rpc/key.go`).
"""

from collections.abc import Iterable
from typing import Final, final

from zkbridge.backend.external.interface import GuardedWrite

Chain = list[GuardedWrite]


def operation_count(write: GuardedWrite) -> int:
    """Returns the size of a write as counted against etcd's limit `--max-txn-ops`.

    That is the number of its compares or of its operations, whichever is larger. One more operation is reserved for a
    nested transaction, which may carry the session's next write.
    """
    return max(len(write.guards), len(write.puts) + len(write.deletes) + 1)


@final
class Limits:
    """The limits on one etcd transaction: etcd's `--max-txn-ops` and `--max-request-bytes`.

    If `is_merging` is True, several writes may share a transaction.
    """

    __slots__ = ("is_merging", "operations_max", "request_bytes_max")

    def __init__(self, operations_max: int, request_bytes_max: int, is_merging: bool) -> None:
        self.operations_max: Final = operations_max
        self.request_bytes_max: Final = request_bytes_max
        self.is_merging: Final = is_merging

    def refusal_of(self, write: GuardedWrite) -> str:
        """Returns an error message if the write alone exceeds etcd's limits, or else an empty string."""
        operations = operation_count(write)
        if operations > self.operations_max:
            return (
                f"the write needs {operations} operations in one transaction, etcd allows {self.operations_max}: "
                "raise etcd's --max-txn-ops and zkbridge's --etcd-max-txn-ops"
            )
        size = write.size()
        if size > self.request_bytes_max:
            return (
                f"the write has {size} bytes, etcd allows {self.request_bytes_max} in one request: "
                "raise etcd's --max-request-bytes and zkbridge's --etcd-max-request-bytes"
            )
        return ""


def take_batch(waiting: list[GuardedWrite], busy: Iterable[int], limits: Limits) -> tuple[list[Chain], Chain]:
    """Chooses the writes for the next transaction, and returns `(chosen, remaining)`.

    `chosen` has one list of writes for each session. Both results keep the order of `waiting`. The writes of the
    sessions in `busy` are not chosen.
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
            blocked.add(lane)  # invariant 1
            rest.append(write)
            continue
        chains.setdefault(lane, []).append(write)
        costs[lane] = cost
        longest = max(longest, cost)
        size += bytes_more
    return list(chains.values()), rest
