"""gRPC status errors as a client sees them. As in etcd's Go client, etcd's errors are recognized by their text."""

from typing import Final

from etcdcore import errors
from etcdcore.errors import UNAVAILABLE, CoreError

CODE_NAMES: Final = (
    "OK",
    "Canceled",
    "Unknown",
    "InvalidArgument",
    "DeadlineExceeded",
    "NotFound",
    "AlreadyExists",
    "PermissionDenied",
    "ResourceExhausted",
    "FailedPrecondition",
    "Aborted",
    "OutOfRange",
    "Unimplemented",
    "Internal",
    "Unavailable",
    "DataLoss",
    "Unauthenticated",
)
"""Go's names of the gRPC status codes, indexed by code."""

_WITHOUT_EFFECT: Final = frozenset(
    {
        # etcd raises these before it proposes the request (server/etcdserver: api/v3rpc, v3_server.go).
        errors.KeyNotProvided.text,
        errors.ValueProvided.text,
        errors.LeaseProvided.text,
        errors.TooManyOperations.text,
        errors.DuplicateKey.text,
        errors.InvalidSortOption.text,
        errors.ResponseTooLarge.text,
        errors.TooManyKeysVisited.text,
        errors.InvalidClientApiVersion.text,
        errors.RequestTooLarge.text,
        errors.TooManyRequests.text,
        errors.NotCapable.text,
        errors.NotSupportedForLearner.text,
        errors.InvalidAuthToken.text,
        errors.AuthenticationFailed.text,
        # Every member raises these for the committed entry before it changes anything (server/etcdserver: apply, txn).
        errors.UserNameEmpty.text,
        errors.AuthRevisionOld.text,
        errors.PermissionDenied.text,
        errors.ClusterCorrupt.text,
        errors.KeyNotFound.text,
        errors.RevisionCompacted.text,
        errors.RevisionInFuture.text,
        errors.LeaseNotFound.text,
        errors.LeaseExists.text,
        errors.LeaseTtlTooLarge.text,
    }
)
"""The texts of the errors which prove that a request had no effect.

`NoSpace` is not included, because etcd can apply a request and only then report that the quota is exceeded.
"""
_TOO_LARGE_FOR_GRPC: Final = "grpc: received message larger than max"
"""The error text with which the server's gRPC library refuses an oversized request, before etcd sees the request."""


def code_name(code: int) -> str:
    return CODE_NAMES[code] if 0 <= code < len(CODE_NAMES) else f"Code({code})"


def status_text(code: int, text: str) -> str:
    """Formats a gRPC status as Go prints it. etcd uses this format for the cancel reason of a refused watch."""
    return f"rpc error: code = {code_name(code)} desc = {text}"


class EtcdError(Exception):
    """A call failed, at the server or in the transport. `code` is the gRPC status code and `text` its message."""

    def __init__(self, code: int, text: str, was_sent: bool = True) -> None:
        super().__init__(text)
        self.code: Final = code
        self.text: Final = text
        self.was_sent: Final = was_sent
        """False if the request cannot have reached any server."""

    @property
    def may_have_applied(self) -> bool:
        """Returns whether the failed write or lease call may still have taken effect, or may take effect later.

        To be safe, returns True for an unknown error.
        """
        return self.was_sent and self.text not in _WITHOUT_EFFECT and not self.text.startswith(_TOO_LARGE_FOR_GRPC)

    def is_(self, kind: type[CoreError]) -> bool:
        """Returns whether this is the given error of `etcdcore.errors`, as in `error.is_(RevisionCompacted)`."""
        return self.text == kind.text


def unavailable(text: str) -> EtcdError:
    """Returns the UNAVAILABLE error for a call whose connection or server is gone."""
    return EtcdError(UNAVAILABLE, text)
