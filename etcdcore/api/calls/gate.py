"""Admission control: authenticates and authorizes every call before a service acts on it.

Services call `Gate.admit` for a read and `Gate.admit_command` for a write. The checks run in etcd's order, which only
this module defines:
1. This member is not a learner, the `client-api-version` header is valid, and a leader exists if the client requires
   one.
2. A write fits the storage quota, and the request is valid (`apply.checks`).
3. The auth token or the client certificate identifies the caller.
4. For a write: the request is not too large, and not too many committed entries wait to be applied. Alarms and
   permissions are checked as far as that is possible before the write is proposed.

Read permissions are checked separately, in the same event-loop iteration as the read itself. A stream gets check 1 when
it opens, and check 3 for each of its requests.

Source: etcd server/etcdserver/api/v3rpc (interceptor.go, quota.go), v3_server.go; docs/etcd-api.md.

Invariant: a refusal is returned as a `CoreError` value. Its only possible side effect is to activate the NOSPACE alarm
when the quota is exceeded.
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
"""The size of etcd's Raft envelope around a request. etcd counts it towards the request size limit."""
APPLY_LAG_MAX: Final = 5000
"""Commands are refused while more committed entries than this are waiting to be applied."""


@final
class Identity:
    """An authenticated user, and the auth revision at which the user's credentials were validated.

    An empty user name means an anonymous caller.
    """

    __slots__ = ("auth_revision", "user")

    def __init__(self, user: str, auth_revision: int) -> None:
        self.user: Final = user
        self.auth_revision: Final = auth_revision


ANONYMOUS: Final = Identity("", 0)
"""The identity of every caller while auth is disabled, and of a caller without credentials while it is enabled."""


@final
class Gate:
    """Runs the admission and permission checks for all services of one member."""

    __slots__ = ("_admin", "_member", "_settings")

    def __init__(self, member: Member, settings: ApiSettings) -> None:
        self._member: Final = member
        self._admin: Final = member.admin
        self._settings: Final = settings

    def admit(self, call: Call, fault: CoreError | None = None, is_for_learners: bool = False) -> Identity | CoreError:
        """Runs the admission checks and authenticates the caller. Returns the caller's identity, or the error to send.

        `fault` is the error that the service has found in the request, if any. As in etcd, it takes precedence over an
        authentication error. Pass `is_for_learners=True` if a Raft learner may serve the call.
        """
        error = self.check_call(call, is_for_learners)
        if error is not None:
            return error
        return self.identify(call) if fault is None else fault

    def admit_user(self, call: Call, is_for_learners: bool = False) -> Identity | CoreError:
        """Like `admit`, but returns UserNameEmpty for an anonymous caller while auth is enabled."""
        identity = self.admit(call, None, is_for_learners)
        error = self.check_user(identity) if isinstance(identity, Identity) else None
        return identity if error is None else error

    def admit_command(self, call: Call, command: Command, request_bytes: int) -> Command | CoreError:
        """Checks a write's quota, validity, credentials and size. Returns the command to propose, or an error."""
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
        return self.attach_caller(identity, command)

    def check_call(self, call: Call, is_for_learners: bool = False) -> CoreError | None:
        """Runs the admission checks that need only the call's headers and not the request message.

        Returns None if the call may proceed. Otherwise returns one of these errors:
        - NotSupportedForLearner: this member is a learner, and `is_for_learners` is False.
        - InvalidClientApiVersion: the header `client-api-version` is not valid UTF-8.
        - NoLeader: the client requires a leader (the `hasleader` header), and this member knows none.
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
        """Returns whether the call's auth token was issued by a log entry that this member has not applied yet.

        Such a call must wait until this member has caught up. It must wait even while auth is disabled on this member,
        because one of the unapplied entries may enable auth.
        """
        token = _token_of(call)
        if token is None or index_of(token) <= self._member.applied_index:
            return False
        return self.check_call(call, True) is None

    def identify(self, call: Call) -> Identity | CoreError:
        """Authenticates the caller by auth token or client certificate. Returns the identity, or InvalidAuthToken.

        The identity is ANONYMOUS if auth is disabled or the call has no credentials.
        """
        auth = self._member.admin_state.auth
        if not auth.is_enabled:
            return ANONYMOUS
        token = _token_of(call)
        if token is None:
            if self._settings.client_cert_auth and call.common_name:
                return Identity(call.common_name, auth.revision)
            return ANONYMOUS
        found = self._member.authentication.identify(token.removeprefix("Bearer "))
        return found if isinstance(found, CoreError) else Identity(found[0], found[1])

    def identify_again(self, call: Call, identity: Identity) -> Identity:
        """Authenticates the caller again if users, roles or permissions have changed since `identity` was created.

        Such a change can happen while a read waits, for example for a Raft read index. With the old identity the read
        would fail with AuthRevisionOld, although the client's token is still valid.
        """
        if identity.auth_revision in (0, self._member.admin_state.auth.revision):
            return identity
        found = self.identify(call)
        return found if isinstance(found, Identity) else identity

    def check_range(self, identity: Identity, wanted: Range) -> CoreError | None:
        """Checks read permission for a range. Returns UserNameEmpty, PermissionDenied, AuthRevisionOld or None."""
        return self.check_watch(identity, wanted.key, wanted.range_end)

    def check_read_txn(self, identity: Identity, txn: Txn) -> CoreError | None:
        """Checks the user's permissions for a read-only transaction. Returns the same errors as `check_range`.

        A read-only transaction never enters the Raft log, so it is not checked at apply time.
        """
        if not self._member.admin_state.auth.is_enabled:
            return None
        error = self._member.permissions.check_op(identity.user, identity.auth_revision, txn)
        return error or self._check_current(identity)

    def check_watch(self, identity: Identity, key: bytes, range_end: bytes) -> CoreError | None:
        """Checks read permission for the key range of a watch. Returns the same errors as `check_range`."""
        auth = self._member.admin_state.auth
        if not auth.is_enabled:
            return None
        error = auth.check(identity.user, identity.auth_revision, key, range_end, READ)
        return error or self._check_current(identity)

    def check_user(self, identity: Identity) -> CoreError | None:
        """Returns UserNameEmpty if auth is enabled and the caller is anonymous."""
        if identity.user or not self._member.admin_state.auth.is_enabled:
            return None
        return UserNameEmpty()

    def check_keys(self, identity: Identity, keys: Iterable[bytes]) -> CoreError | None:
        """Checks that the user may read all of `keys`, the keys attached to a lease. Returns the error, or None.

        An administrator is always permitted, even with a token from an older auth revision.
        """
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
        """Checks that the caller may renew a lease, which needs write permission for all its keys."""
        if not self._member.admin_state.auth.is_enabled:
            return None
        if not identity.user:
            return UserNameEmpty()
        return self._member.permissions.check_lease_write(identity.user, identity.auth_revision, lease_id)

    def check_admin(self, identity: Identity) -> CoreError | None:
        """Checks that the caller is an administrator. Returns UserNameEmpty, UserNotFound, PermissionDenied or None."""
        return self._member.admin_state.auth.check_admin(identity.user)

    @property
    def commands_need_caller(self) -> bool:
        """True if a proposed command must name the user who issued it, for the permission check at apply time.

        The user is needed while auth is enabled. A cluster of several members always needs the user, because a log
        entry that this member has not applied yet may enable auth.
        """
        state = self._member.admin_state
        return state.auth.is_enabled or len(state.members.members) > 1

    def attach_caller(self, identity: Identity, command: Command) -> Command | CoreError:
        """Returns `command` wrapped in `AsUser`, so that each member can check the user's permissions at apply time.

        A single member with auth disabled and no active alarm returns the command unchanged.

        Returns an error instead in three cases:
        - Too many committed entries wait to be applied (TooManyRequests).
        - An active alarm forbids the command.
        - The user may not issue this kind of command.
        """
        member = self._member
        if member.pending_count > APPLY_LAG_MAX and member.commit_index - member.applied_index > APPLY_LAG_MAX:
            return TooManyRequests()
        state = member.admin_state
        is_alarmed = state.alarms.is_active
        if not is_alarmed and not self.commands_need_caller:
            return command
        assert not isinstance(command, AsUser), "a command has one caller"
        error: CoreError | None = None
        if isinstance(command, Compaction):
            error = self.check_admin(identity)
        elif isinstance(command, LeaseGrant | LeaseRevoke):
            error = self.check_user(identity)
        # A follower may not have applied the alarm's deactivation yet, so it leaves the check to apply time.
        if error is None and is_alarmed and member.is_leader:
            error = state.alarms.refusal(cost_of(command) > 0)
        return AsUser(identity.user, identity.auth_revision, command) if error is None else error

    def _check_current(self, identity: Identity) -> CoreError | None:
        """Returns AuthRevisionOld if users or roles have changed since the caller was authenticated, as etcd does."""
        revision = identity.auth_revision
        if revision == 0 or revision == self._member.admin_state.auth.revision:
            return None
        return AuthRevisionOld()


def _token_of(call: Call) -> str | None:
    token = call.metadata.get("token")
    return call.metadata.get("authorization") if token is None else token


def _is_text(value: str) -> bool:
    """Returns whether a header value is valid UTF-8. Transports deliver header bytes decoded as latin-1."""
    try:
        value.encode("latin-1").decode()
    except UnicodeError:
        return False
    return True
