"""Applies Raft configuration changes, and reports each result to the proposer of the change."""

from typing import Final, final

from etcdcore.apply.results import AdminResult
from etcdcore.errors import CoreError
from etcdcore.member.batches import drop_proposals
from etcdcore.member.ports import Host, PeersPort
from etcdcore.member.proposals import Proposal
from etcdcore.member.state.applied_state import AppliedState
from etcdcore.raft.encoding import decode_conf_change
from etcdcore.raft.messages import CHANGE_UPDATE, NO_MEMBER, ConfChange, ConfChangeV2, ConfState, Entry
from etcdcore.raft.raw_node import RawNode
from etcdcore.types import LogIndex


@final
class Membership:
    """The applied Raft configuration, and the callbacks that wait for proposed configuration changes to be applied."""

    __slots__ = ("_host", "_peers", "_raft", "_state", "_waiting", "conf_state")

    def __init__(self, conf_state: ConfState, raft: RawNode, state: AppliedState, peers: PeersPort, host: Host) -> None:
        self._raft: Final = raft
        self._state: Final = state
        self._peers: Final = peers
        self._host: Final = host
        self.conf_state = conf_state
        self._waiting: Final[dict[LogIndex, Proposal]] = {}
        """The callbacks of the proposed configuration changes, by the log index of the change."""

    def propose(self, change: ConfChangeV2, proposal: Proposal) -> None:
        """Proposes a configuration change, and calls `proposal` once the change is applied.

        Raises ProposalDropped or ConfChangeRefused, in which case `proposal` is never called.
        """
        self._waiting[self._raft.propose_conf_change(change)] = proposal

    def apply(self, entry: Entry) -> None:
        """Applies a committed configuration change.

        An invalid change, such as the removal of an unknown member, is skipped. The check depends only on replicated
        state, so all members skip the same changes.
        """
        change = decode_conf_change(entry.data)
        error = self._state.apply_change(change)
        wanted = change.context
        if error is not None:
            change = ConfChangeV2((ConfChange(CHANGE_UPDATE, NO_MEMBER),))
        self.conf_state = self._raft.apply_conf_change(change)
        self._state.set_conf_state(self.conf_state)
        self._notify(wanted, error)
        proposal = self._waiting.pop(entry.index, None)
        if proposal is not None:
            proposal.applied(AdminResult(self._state.store.current_revision) if error is None else error)

    def replaced(self, conf_state: ConfState) -> None:
        """Adopts the configuration of an installed snapshot."""
        self.conf_state = conf_state
        self._notify(b"", None)

    def _notify(self, change: bytes, error: CoreError | None) -> None:
        self._host.membership_changed(change, error)
        self._peers.members_changed()

    def drop_waiting(self, error: CoreError) -> None:
        """Fails all pending configuration changes with an unknown outcome, since the changes may still be applied."""
        waiting = list(self._waiting.values())
        self._waiting.clear()
        drop_proposals(waiting, error, is_decided=False)
