"""Gives the health, version and metrics pages access to a server's state."""

import asyncio
from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Final, final

from etcdcore.apply.commands import Range
from etcdcore.errors import CoreError, RequestTimedOut
from etcdcore.member.member import Member
from etcdcore.member.proposals import Proposal

if TYPE_CHECKING:
    from etcdcore.apply.results import Outcome

READ_TIMEOUT_S: Final = 7.0
"""The timeout of a health check's linearizable read. It is etcd's request timeout: 5 s plus two election timeouts."""
_PROBE: Final = b"\0"
ALARM_NOSPACE: Final = 1
ALARM_CORRUPT: Final = 2


class ServerStatus(ABC):
    """The state of a server as its HTTP pages need it. Tests implement it with fakes."""

    @abstractmethod
    def alarms(self) -> tuple[int, ...]:
        """Returns the type of each alarm that is active on any member."""

    @abstractmethod
    def is_disk_full(self) -> bool:
        """Returns True while this member refuses writes because its disk is full.

        Unlike an exceeded quota, a full disk raises no cluster-wide alarm, so the other members keep accepting writes.
        """

    @abstractmethod
    def has_leader(self) -> bool:
        """Returns True if this member knows a leader."""

    @abstractmethod
    def is_learner(self) -> bool:
        """Returns True if this member is a learner, which has no vote."""

    @abstractmethod
    def is_auth_enabled(self) -> bool:
        """Returns True if clients must authenticate."""

    @abstractmethod
    def auth_revision(self) -> int:
        """Returns the revision of the users, roles and permissions. It starts at 1 and grows with each change."""

    @abstractmethod
    def versions(self) -> tuple[str, str]:
        """Returns the cluster version and the storage version. Each is "" until the cluster has agreed on a version."""

    @abstractmethod
    async def check_read(self, is_serializable: bool) -> CoreError | None:
        """Tries a serializable or a linearizable read of one key. Returns its error, or None if it succeeded."""


@final
class _Barrier(Proposal):
    """A ReadIndex request to Raft. The future `error` resolves to None on success, or else to the error."""

    __slots__ = ("error",)

    def __init__(self) -> None:
        self.error: Final[asyncio.Future[CoreError | None]] = asyncio.get_running_loop().create_future()

    def applied(self, result: "Outcome | int") -> None:
        self._end(None)

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self._end(error)

    def _end(self, error: CoreError | None) -> None:
        if not self.error.done():
            self.error.set_result(error)


@final
class MemberStatus(ServerStatus):
    def __init__(self, member: Member) -> None:
        self._member: Final = member

    def alarms(self) -> tuple[int, ...]:
        return tuple(alarm.kind for alarm in self._member.admin_state.alarms.listed())

    def is_disk_full(self) -> bool:
        return self._member.is_out_of_room

    def has_leader(self) -> bool:
        return self._member.has_leader

    def is_learner(self) -> bool:
        return self._member.admin.is_learner

    def is_auth_enabled(self) -> bool:
        return self._member.admin_state.auth.is_enabled

    def auth_revision(self) -> int:
        return self._member.admin_state.auth.revision

    def versions(self) -> tuple[str, str]:
        cluster_version = self._member.admin_state.members.cluster_version
        return cluster_version, cluster_version

    async def check_read(self, is_serializable: bool) -> CoreError | None:
        if not is_serializable:
            barrier = _Barrier()
            self._member.read_index(barrier)
            try:
                async with asyncio.timeout(READ_TIMEOUT_S):
                    error = await barrier.error
            except TimeoutError:
                error = RequestTimedOut()
            if error is not None:
                return error
        found = self._member.range(Range(_PROBE, keys_only=True, limit=1))
        return found if isinstance(found, CoreError) else None
