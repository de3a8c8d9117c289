"""Steps shared by the async handlers of Auth, Cluster, Maintenance and RangeStream: admission, proposals, headers."""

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
    """Wraps the gate and the member for async handlers. Its methods raise a CoreError instead of returning it."""

    def __init__(self, member: Member, gate: Gate, headers: Headers) -> None:
        self.member: Final = member
        self.gate: Final = gate
        self.headers: Final = headers

    @property
    def admin(self) -> Administration:
        return self.member.admin

    def identify(self, call: Call, is_for_learners: bool = False) -> Identity:
        """Admits the call and returns the caller's identity, which may be anonymous."""
        return checked(self.gate.admit(call, None, is_for_learners))

    def require_user(self, call: Call, is_for_learners: bool = False) -> Identity:
        """Admits the call and returns the caller's identity. Refuses an anonymous caller if auth is enabled."""
        return checked(self.gate.admit_user(call, is_for_learners))

    def require_admin(self, call: Call) -> Identity:
        identity = self.identify(call)
        checked(self.gate.check_admin(identity))
        return identity

    async def decide(self, identity: Identity, command: AdminCommand) -> Outcome:
        """Proposes a command as the caller and returns its outcome. Permissions are checked when it is applied."""
        if not self.gate.commands_need_caller:
            return await self.admin.decide(command)
        return await self.admin.decide(AsUser(identity.user, identity.auth_revision, command))

    def answer(self, response: Message, revision: int = -1) -> bytes:
        """Serializes a response with a header. `revision` defaults to the current one, and 0 omits the revision."""
        header = self.headers.now() if revision < 0 else self.headers.encode(revision)
        return header + response.SerializeToString()
