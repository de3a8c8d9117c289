"""Code that the async handlers of Auth, Cluster, Maintenance and RangeStream share.

It authenticates the caller, proposes commands to Raft and adds the header to responses.
"""

from typing import Final, TypeVar, final

from google.protobuf.message import Message

from etcdcore.api.calls.gate import Gate, Identity
from etcdcore.api.codec.header import Headers
from etcdcore.apply.admin_commands import AdminCommand
from etcdcore.apply.commands import AsUser
from etcdcore.apply.results import Outcome
from etcdcore.errors import CoreError
from etcdcore.member.admin.administration import Administration
from etcdcore.member.member import Member
from etcdcore.rpc.calls import Call

AnyResult = TypeVar("AnyResult")


def checked(result: "AnyResult | CoreError") -> "AnyResult":
    """Returns `result`, or raises it if it is a CoreError."""
    if isinstance(result, CoreError):
        raise result
    return result


@final
class AdminCalls:
    """Lets async gRPC handlers authenticate a caller, propose a command to Raft and serialize a response.

    A failed check raises its CoreError, whereas the underlying `Gate` returns the error as a value.
    """

    def __init__(self, member: Member, gate: Gate, headers: Headers) -> None:
        self.member: Final = member
        self.gate: Final = gate
        self.headers: Final = headers

    @property
    def admin(self) -> Administration:
        return self.member.admin

    def identify(self, call: Call, is_for_learners: bool = False) -> Identity:
        """Runs the admission checks and authenticates the caller. The returned identity may be anonymous."""
        return checked(self.gate.admit(call, None, is_for_learners))

    def require_user(self, call: Call, is_for_learners: bool = False) -> Identity:
        """Like `identify`, but raises UserNameEmpty for an anonymous caller while auth is enabled."""
        return checked(self.gate.admit_user(call, is_for_learners))

    def require_admin(self, call: Call) -> Identity:
        identity = self.identify(call)
        checked(self.gate.check_admin(identity))
        return identity

    async def decide(self, identity: Identity, command: AdminCommand) -> Outcome:
        """Proposes a command to Raft on behalf of the user `identity`, and returns the result of applying the command.

        The user's permissions are checked when the command is applied.
        """
        if not self.gate.commands_need_caller:
            return await self.admin.decide(command)
        return await self.admin.decide(AsUser(identity.user, identity.auth_revision, command))

    def answer(self, response: Message, revision: int = -1) -> bytes:
        """Serializes `response` and prepends etcd's ResponseHeader.

        `revision` is the revision to put in the header. Pass -1 for the store's current revision, or 0 for none.
        """
        header = self.headers.now() if revision < 0 else self.headers.encode(revision)
        return header + response.SerializeToString()
