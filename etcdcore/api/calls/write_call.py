"""The base class for gRPC write calls. Such a call waits until its write is applied, or until it times out.

Invariant: the call is answered once, with the write's result or with a timeout error. After a timeout the write may
still be applied.
"""

from collections.abc import Sequence
from typing import Final

from mypy_extensions import mypyc_attr

from etcdcore.errors import CoreError, RequestTimedOut
from etcdcore.member.proposals import Proposal
from etcdcore.rpc.calls import Call


@mypyc_attr(allow_interpreted_subclasses=True)
class WriteCall(Proposal):
    """A Raft proposal whose result answers a gRPC call. Subclasses encode the response in `applied`."""

    __slots__ = ("call",)

    def __init__(self, call: Call) -> None:
        self.call: Final = call

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self.call.refuse(error if is_decided else RequestTimedOut())

    def time_out(self) -> None:
        """Fails the call with RequestTimedOut."""
        self.call.refuse(RequestTimedOut())


def time_out_all(proposals: Sequence[Proposal | None]) -> int:
    """Fails the gRPC calls that wait for these Raft proposals with RequestTimedOut. Returns the number of calls.

    Proposals that are not a `WriteCall` are skipped.
    """
    count = 0
    for proposal in proposals:
        # This check must stay in a module that mypyc compiles. In interpreted code, `isinstance` can give wrong results
        # for compiled abstract classes (see `MethodTable`).
        if isinstance(proposal, WriteCall):
            proposal.time_out()
            count += 1
    return count
