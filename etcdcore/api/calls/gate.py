"""Who is calling, and whether he may: one object that every service asks before it does anything.

`admit` lets a call in, `admit_command` one that writes. The order is etcd's and stands here alone:

1. the interceptor's checks: learner, client-api-version, `hasleader` without a leader;
2. writes only: the quota; then what is wrong with the request in any case (`apply.checks`);
3. the token, or the certificate's name;
4. writes only: the size, the lag of the apply loop, what alarms and the table of permissions refuse before the log.

What a caller may read is looked up when it is read, in the same turn of the loop: `check_range`, `check_read_txn`,
`check_keys`. A stream is let in by `check_call` and asks who is calling (`identify`) at each of its requests.

Source: etcd server/etcdserver/api/v3rpc (interceptor.go, quota.go), v3_server.go; docs/etcd-api.md.

Invariant: a refusal is a `CoreError` value and has changed nothing, but for the alarm that a full store raises.
"""

from collections.abc import Iterable
from typing import Final, final

from etcdcore.api.settings import ApiSettings
from etcdcore.apply.checks import check_command
from etcdcore.apply.commands import (
    AsUser,
    Command,
    Compaction,
    LeaseGrant,
    LeaseRevoke,
    Range,
    Txn,
)
from etcdcore.apply.costs import cost_of
from etcdcore.auth.records import READ
from etcdcore.auth.tokens import index_of
from etcdcore.errors import (
    AuthRevisionOld,
    CoreError,
    InvalidClientApiVersion,
    NoLeader,
    NotSupportedForLearner,
    RequestTooLarge,
    TooManyRequests,
    UserNameEmpty,
)
from etcdcore.member.member import Member
from etcdcore.rpc.calls import Call

REQUEST_OVERHEAD_BYTES: Final = 18
"""What etcd's raft envelope adds to a request: its size, not the request's own, is held against the limit."""
APPLY_LAG_MAX: Final = 5000
"""Entries committed and not yet applied; with more of them commands are refused."""


@final
class Identity:
    """A user, and the revision of the auth store under which his token was found good. No user: nobody is asked."""

    __slots__ = ("auth_revision", "user")

    def __init__(self, user: str, auth_revision: int) -> None:
        self.user: Final = user
        self.auth_revision: Final = auth_revision


ANONYMOUS_REVISION: Final = Identity("", 0)
"""The caller while authentication is off, who may do everything; and one without a token while it is on."""


@final
class Gate:
    """One for all services of a member."""

    __slots__ = ("_admin", "_member", "_settings")

    def __init__(self, member: Member, settings: ApiSettings) -> None:
        self._member: Final = member
        self._admin: Final = member.admin
        self._settings: Final = settings

    def admit(self, call: Call, fault: CoreError | None = None, is_for_learners: bool = False) -> Identity | CoreError:
        """Who is calling, if the call is let in. `fault` is what is wrong with its request, whoever sends it."""
        error = self.check_call(call, is_for_learners)
        if error is not None:
            return error
        return self.identify(call) if fault is None else fault

    def admit_user(self, call: Call, is_for_learners: bool = False) -> Identity | CoreError:
        """As `admit`, for whoever says who he is. Refuses UserNameEmpty."""
        identity = self.admit(call, None, is_for_learners)
        error = self.check_user(identity) if isinstance(identity, Identity) else None
        return identity if error is None else error

    def admit_command(self, call: Call, command: Command, request_bytes: int) -> Command | CoreError:
        """The command as it goes to the log."""
        error = self.check_call(call)
        if error is None and self._admin.quota_bytes:
            error = self._admin.check_quota(cost_of(command))
        if error is None:
            error = check_command(command, self._settings.transaction_operations_max)
        if error is not None:
            return error
        identity = self.identify(call)
        if not isinstance(identity, Identity):
            return identity
        if request_bytes + REQUEST_OVERHEAD_BYTES > self._settings.request_bytes_max:
            return RequestTooLarge()
        return self.in_name_of(identity, command)

    def check_call(self, call: Call, is_for_learners: bool = False) -> CoreError | None:
        """What is asked of every call before its request is looked at.

        Refuses NotSupportedForLearner (`is_for_learners`: it is), InvalidClientApiVersion, NoLeader.
        """
        if self._admin.is_learner and not is_for_learners:
            return NotSupportedForLearner()
        metadata = call.metadata
        version = metadata.get("client-api-version")
        if version is not None and not version.isascii() and not _is_text(version):
            return InvalidClientApiVersion()
        if metadata.get("hasleader") == "true" and not self._member.has_leader:
            return NoLeader()
        return None

    def is_token_ahead(self, call: Call) -> bool:
        """Whether the call has to wait for the log entry of its token (`token_wait`).

        It also waits while authentication is off here: the entry that turns it on may be missing as well.
        """
        token = _token_of(call)
        if token is None or index_of(token) <= self._member.applied_index:
            return False
        return self.check_call(call, True) is None

    def identify(self, call: Call) -> Identity | CoreError:
        """Who is calling; `0` while authentication is off, or if he names nobody. Refuses InvalidAuthToken."""
        auth = self._member.admin_state.auth
        if not auth.is_enabled:
            return ANONYMOUS_REVISION
        token = _token_of(call)
        if token is None:
            if self._settings.client_cert_auth and call.common_name:
                return Identity(call.common_name, auth.revision)
            return ANONYMOUS_REVISION
        found = self._member.authentication.identify(token.removeprefix("Bearer "))
        return found if isinstance(found, CoreError) else Identity(found[0], found[1])

    def identify_again(self, call: Call, identity: Identity) -> Identity:
        """Who is calling, after a read index. A simple token does not age by what was applied meanwhile."""
        if identity.auth_revision in (0, self._member.admin_state.auth.revision):
            return identity
        found = self.identify(call)
        return found if isinstance(found, Identity) else identity

    def check_range(self, identity: Identity, wanted: Range) -> CoreError | None:
        """Whether he may read the interval. Refuses UserNameEmpty, PermissionDenied, AuthRevisionOld."""
        return self.check_watch(identity, wanted.key, wanted.range_end)

    def check_read_txn(self, identity: Identity, txn: Txn) -> CoreError | None:
        """As `check_range`, for a transaction that only reads, and so never enters the log."""
        if not self._member.admin_state.auth.is_enabled:
            return None
        error = self._member.permissions.check_op(identity.user, identity.auth_revision, txn)
        return error or self._check_current(identity)

    def check_watch(self, identity: Identity, key: bytes, range_end: bytes) -> CoreError | None:
        """Whether he may read the interval from now on."""
        auth = self._member.admin_state.auth
        if not auth.is_enabled:
            return None
        error = auth.check(identity.user, identity.auth_revision, key, range_end, READ)
        return error or self._check_current(identity)

    def check_user(self, identity: Identity) -> CoreError | None:
        """Whether he has said who he is, where that is asked. Refuses UserNameEmpty."""
        if identity.user or not self._member.admin_state.auth.is_enabled:
            return None
        return UserNameEmpty()

    def check_keys(self, identity: Identity, keys: Iterable[bytes]) -> CoreError | None:
        """Whether he may read each of the keys: those of a lease. Administrators may, whatever their token's age."""
        auth = self._member.admin_state.auth
        if not auth.is_enabled:
            return None
        if not identity.user:
            return UserNameEmpty()
        if auth.check_admin(identity.user) is None:
            return None
        for key in keys:
            error = auth.check(identity.user, identity.auth_revision, key, b"", READ)
            if error is not None:
                return error
        return None

    def check_renewal(self, identity: Identity, lease_id: int) -> CoreError | None:
        """Whether he may keep a lease alive: he must be allowed to write each of its keys."""
        if not self._member.admin_state.auth.is_enabled:
            return None
        if not identity.user:
            return UserNameEmpty()
        return self._member.permissions.check_lease_write(identity.user, identity.auth_revision, lease_id)

    def check_admin(self, identity: Identity) -> CoreError | None:
        """Whether he may do what only an administrator may. Refuses UserNameEmpty, UserNotFound, PermissionDenied."""
        return self._member.admin_state.auth.check_admin(identity.user)

    @property
    def names_callers(self) -> bool:
        """Whether commands say in whose name they are: another member may know of authentication before this one."""
        state = self._member.admin_state
        return state.auth.is_enabled or len(state.members.members) > 1

    def in_name_of(self, identity: Identity, command: Command) -> Command | CoreError:
        """The command with whatever applying it needs to know of the caller.

        Refuses TooManyRequests, and what alarms and the table of permissions refuse before the log.
        """
        member = self._member
        if member.pending_count > APPLY_LAG_MAX and member.commit_index - member.applied_index > APPLY_LAG_MAX:
            return TooManyRequests()
        state = member.admin_state
        is_alarmed = state.alarms.is_active
        if not is_alarmed and not self.names_callers:
            return command
        assert not isinstance(command, AsUser), "a command has one caller"
        error: CoreError | None = None
        if isinstance(command, Compaction):
            error = self.check_admin(identity)
        elif isinstance(command, LeaseGrant | LeaseRevoke):
            error = self.check_user(identity)
        # A follower may not have applied the alarm's end yet, so it leaves the refusal to the log.
        if error is None and is_alarmed and member.is_leader:
            error = state.alarms.refusal(cost_of(command) > 0)
        return AsUser(identity.user, identity.auth_revision, command) if error is None else error

    def _check_current(self, identity: Identity) -> CoreError | None:
        """As etcd, which does not serve a read whose user is from an auth revision other than the current one."""
        revision = identity.auth_revision
        if revision == 0 or revision == self._member.admin_state.auth.revision:
            return None
        return AuthRevisionOld()


def _token_of(call: Call) -> str | None:
    token = call.metadata.get("token")
    return call.metadata.get("authorization") if token is None else token


def _is_text(value: str) -> bool:
    """Whether a header is text: carriers hand on bytes beyond ASCII as characters of the same number."""
    try:
        value.encode("latin-1").decode()
    except UnicodeError:
        return False
    return True
