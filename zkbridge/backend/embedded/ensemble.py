"""Implements the `Ensemble` interface on the Raft member that runs in this process."""

import time
from collections.abc import Awaitable, Iterator, Sequence
from contextlib import suppress
from typing import Final, final

from etcdcore import CoreError, Member, MemberId, MemberNotFound, PeerUrlsExist, is_outcome_unknown
from zkbridge.backend.embedded.pages import state_pages
from zkbridge.backend.ensemble_interface import Ensemble, EnsembleListener, EnsembleMember, Follower, MembershipRefused
from zkbridge.backend.interface import LeadershipListener, StoreEvent

_PERMANENT_ERRORS: Final[tuple[type[CoreError], ...]] = (MemberNotFound, PeerUrlsExist)
"""Errors of a membership change that a retry cannot fix."""
_REPLICATE_STATE: Final = "replicate"
"""Raft's progress state of a follower that receives each new entry at once."""


@final
class _NullLeadershipListener(LeadershipListener):
    """A placeholder listener that ignores leader changes. It is used until the server has loaded the tree."""

    __slots__ = ()

    def leadership_changed(self, leader_id: int, is_writer: bool) -> None:
        pass


@final
class _NullListener(EnsembleListener):
    """A placeholder listener that ignores other servers' messages. It is used until the server has loaded the tree."""

    __slots__ = ()

    def data_received(self, member_id: int, data: bytes) -> None:
        pass

    def connection_lost(self, member_id: int) -> None:
        pass


class EmbeddedEnsemble(Ensemble):
    """Provides the Raft status, membership changes and messages to other servers, through this server's Raft member.

    Call `attach` once that member is open.
    """

    __slots__ = ("_member_id", "leadership_listener", "listener", "member")

    def __init__(self) -> None:
        self._member_id = 0
        self.listener: EnsembleListener = _NullListener()
        self.leadership_listener: LeadershipListener = _NullLeadershipListener()

    def attach(self, member: Member) -> None:
        self.member = member
        self._member_id = member.member_id
        # If this member led before its server has loaded the tree, all writes would wait for the load.
        member.set_reluctant(is_reluctant=True)

    @property
    def member_id(self) -> int:
        return self._member_id

    @property
    def leader_id(self) -> int:
        return self.member.leader_id

    def cut_off_ms(self) -> int:
        return self.member.cut_off_ms()

    def is_stranded(self) -> bool:
        return self.member.is_stranded()

    def relies_on_survivors(self) -> bool:
        return self.member.relies_on_survivors()

    def is_connected(self, member_id: int) -> bool:
        return self.member.is_connected(MemberId(member_id))

    def log_positions(self) -> tuple[int, int]:
        return self.member.applied_index, self.member.known_commit_index

    def read_state(self, prefix: bytes, revision: int) -> Iterator[list[StoreEvent]]:
        return state_pages(self.member, prefix, revision)

    def members(self) -> list[EnsembleMember]:
        return [
            EnsembleMember(one.member_id, one.name, tuple(one.peer_urls), is_learner=one.is_learner)
            for one in self.member.admin.members()
        ]

    async def add_member(self, peer_urls: Sequence[str], is_learner: bool) -> None:
        # The caller has not seen this member yet. If another server has just added it, a retry will find it.
        await _await_change(self.member.admin.add_server(peer_urls, is_learner, int(time.time())), permanent=())

    def check_removal(self, member_id: int) -> None:
        try:
            self.member.admin.check_removal(member_id)
        except CoreError as error:
            raise MembershipRefused(error.text, is_retryable=True) from error

    async def remove_member(self, member_id: int) -> None:
        await _await_change(self._remove(member_id))

    async def _remove(self, member_id: int) -> None:
        with suppress(MemberNotFound):  # Another server has already removed it.
            await self.member.admin.remove_member(member_id)

    async def update_member(self, member_id: int, peer_urls: Sequence[str]) -> None:
        await _await_change(self.member.admin.update_member(member_id, peer_urls))

    async def promote_member(self, member_id: int) -> None:
        await _await_change(self.member.admin.promote_member(member_id))

    def followers(self) -> list[Follower]:
        return [
            Follower(
                member_id,
                is_learner=known.is_learner,
                is_recently_active=known.is_recently_active,
                is_synced=known.state == _REPLICATE_STATE,
            )
            for member_id, known in self.member.raft_status().progress.items()
            if member_id != self.member.member_id
        ]

    def proposal_bytes(self) -> tuple[int, int, int]:
        return self.member.log_writer.write_bytes

    def join(self, listener: EnsembleListener) -> None:
        self.listener = listener

    def watch_leadership(self, listener: LeadershipListener) -> None:
        """Reports the current Raft leader and every later change of leader to `listener`.

        After this call, this server no longer postpones elections in favor of other members.
        """
        self.leadership_listener = listener
        self.member.set_reluctant(is_reluctant=False)
        listener.leadership_changed(self.member.leader_id, self.member.is_writer)

    def send(self, member_id: int, data: bytes) -> bool:
        return self.member.send_peer_data(MemberId(member_id), data)


async def _await_change(change: Awaitable[object], permanent: tuple[type[CoreError], ...] = _PERMANENT_ERRORS) -> None:
    """Awaits a membership change. Raises MembershipRefused, which is retryable unless the error is in `permanent`."""
    try:
        await change
    except CoreError as error:
        raise MembershipRefused(
            error.text, is_retryable=not isinstance(error, permanent), is_undecided=is_outcome_unknown(error)
        ) from error
