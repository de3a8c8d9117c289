"""Encodes etcd's ResponseHeader, which is protobuf field 1 of a response.

The header's fields are `cluster_id`, `member_id`, `revision` and `raft_term`. Fields that are zero are omitted.
"""

from typing import Final, final

from etcdcore.member.member import Member
from etcdcore.varint import encode_varint

_HEADER_TAG: Final = b"\x0a"


def encode_revision_header(revision: int) -> bytes:
    """Encodes the header of an operation inside a transaction, which has only the revision."""
    body = b"\x18" + encode_varint(revision)
    return _HEADER_TAG + encode_varint(len(body)) + body


@final
class Headers:
    """Encodes the response headers of one member, caching the fields that do not change within a term."""

    __slots__ = ("_encoded", "_head", "_member", "_tail", "_term", "revision")

    def __init__(self, member: Member) -> None:
        self._member: Final = member
        self._head: Final = b"\x08" + encode_varint(member.cluster_id) + b"\x10" + encode_varint(member.member_id)
        self._term = -1
        self._tail = b""
        self.revision = -1
        self._encoded = b""
        """The most recently encoded header, cached because many responses share a revision."""

    def encode(self, revision: int) -> bytes:
        """Returns the ResponseHeader as a protobuf field, with tag and length.

        With `revision` 0 the header has no revision, as in etcd's responses of the Cluster service.
        """
        term = self._member.term
        if term != self._term:
            self._term = term
            self._tail = b"\x20" + encode_varint(term) if term else b""
        elif revision == self.revision:
            return self._encoded
        body = self._head + (b"\x18" + encode_varint(revision) if revision else b"") + self._tail
        self.revision = revision
        self._encoded = _HEADER_TAG + encode_varint(len(body)) + body
        return self._encoded

    def now(self) -> bytes:
        """Returns the header for the member's current revision."""
        return self.encode(self._member.revision())
