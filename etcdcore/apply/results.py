"""The result types of successful commands. A command that fails returns a `CoreError` instead.

A result's `revision` is the one in etcd's response header: the store's revision after a write, or at the time of a
read.
"""

from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore.apply.alarms import Alarm
from etcdcore.errors import CoreError
from etcdcore.types import KeyValue


@final
class RangeResult:
    """The result of a range request.

    `count` is the number of keys in the interval, regardless of the request's limit and filters. `more` is True if the
    limit left out some keys.
    """

    __slots__ = ("count", "kvs", "more", "revision")

    def __init__(self, revision: int, kvs: list[KeyValue], more: bool, count: int) -> None:
        self.revision: Final = revision
        self.kvs: Final = kvs
        self.more: Final = more
        self.count: Final = count


@final
@mypyc_attr(acyclic=True)
class PutResult:
    __slots__ = ("prev_kv", "revision")

    def __init__(self, revision: int, prev_kv: KeyValue | None) -> None:
        self.revision: Final = revision
        self.prev_kv: Final = prev_kv


@final
@mypyc_attr(acyclic=True)
class DeleteRangeResult:
    __slots__ = ("deleted", "prev_kvs", "revision")

    def __init__(self, revision: int, deleted: int, prev_kvs: list[KeyValue]) -> None:
        self.revision: Final = revision
        self.deleted: Final = deleted
        self.prev_kvs: Final = prev_kvs


@final
@mypyc_attr(acyclic=True)
class TxnResult:
    """The result of a transaction. `responses` has one result for each operation of the branch that ran, in order."""

    __slots__ = ("responses", "revision", "succeeded")

    def __init__(self, revision: int, succeeded: bool, responses: "list[OpResult]") -> None:
        self.revision: Final = revision
        self.succeeded: Final = succeeded
        self.responses: Final = responses


@final
class CompactionResult:
    __slots__ = ("revision",)

    def __init__(self, revision: int) -> None:
        self.revision: Final = revision


@final
@mypyc_attr(acyclic=True)
class LeaseGrantResult:
    """The result of a lease grant. `ttl_s` is the effective TTL, which is at least the server's minimum."""

    __slots__ = ("lease_id", "revision", "ttl_s")

    def __init__(self, revision: int, lease_id: int, ttl_s: int) -> None:
        self.revision: Final = revision
        self.lease_id: Final = lease_id
        self.ttl_s: Final = ttl_s


@final
@mypyc_attr(acyclic=True)
class LeaseRevokeResult:
    __slots__ = ("revision",)

    def __init__(self, revision: int) -> None:
        self.revision: Final = revision


@final
class AdminResult:
    """The result of an admin command that returns no data."""

    __slots__ = ("revision",)

    def __init__(self, revision: int) -> None:
        self.revision: Final = revision


@final
class AlarmResult:
    """The result of an alarm command, with the alarms that it raised or disarmed."""

    __slots__ = ("alarms", "revision")

    def __init__(self, revision: int, alarms: list[Alarm]) -> None:
        self.revision: Final = revision
        self.alarms: Final = alarms


@final
class AuthenticateResult:
    """The result of a login: the auth revision, and the new simple auth token, or "" if none was created."""

    __slots__ = ("auth_revision", "revision", "token")

    def __init__(self, revision: int, token: str, auth_revision: int) -> None:
        self.revision: Final = revision
        self.token: Final = token
        self.auth_revision: Final = auth_revision


OpResult = RangeResult | PutResult | DeleteRangeResult | TxnResult
AnyAdminResult = AdminResult | AlarmResult | AuthenticateResult
Result = OpResult | CompactionResult | LeaseGrantResult | LeaseRevokeResult | AnyAdminResult
Outcome = Result | CoreError
