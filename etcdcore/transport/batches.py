"""Encodes a batch of outgoing messages. Entries that go to several followers are encoded only once."""

from typing import Final, final

from etcdcore.raft.encoding import encode_entries, encode_message_head, encode_snapshot
from etcdcore.raft.messages import (
    MSG_APPEND_RESPONSE,
    MSG_HEARTBEAT,
    MSG_HEARTBEAT_RESPONSE,
    MSG_PRE_VOTE,
    MSG_PRE_VOTE_RESPONSE,
    MSG_READ_INDEX,
    MSG_READ_INDEX_RESPONSE,
    MSG_TIMEOUT_NOW,
    MSG_VOTE,
    MSG_VOTE_RESPONSE,
    Message,
)
from etcdcore.transport.frames import BULK, MESSAGE, URGENT, Outbox

_URGENT: Final = frozenset(
    (
        MSG_APPEND_RESPONSE,
        MSG_HEARTBEAT,
        MSG_HEARTBEAT_RESPONSE,
        MSG_PRE_VOTE,
        MSG_PRE_VOTE_RESPONSE,
        MSG_READ_INDEX,
        MSG_READ_INDEX_RESPONSE,
        MSG_TIMEOUT_NOW,
        MSG_VOTE,
        MSG_VOTE_RESPONSE,
    )
)
"""The kinds of message that are sent ahead of other queued data: small messages that are useless when late.

Appends are excluded, because an append that overtook another would be rejected.
"""


def lane_of(message: Message) -> int:
    return URGENT if message.kind in _URGENT else BULK


@final
class Encoder:
    """Encodes a batch of outgoing Raft messages. Entries that consecutive appends share are encoded only once."""

    __slots__ = ("_encoded", "_first", "_last")

    def __init__(self) -> None:
        self._first: object = None
        self._last: object = None
        self._encoded = b""

    def add(self, outbox: Outbox, message: Message) -> None:
        entries = message.entries
        body = b""
        if entries:
            assert message.snapshot is None, "entries come without a snapshot"
            if entries[0] is not self._first or entries[-1] is not self._last:
                self._first, self._last = entries[0], entries[-1]
                self._encoded = encode_entries(entries)
            body = self._encoded
        elif message.snapshot is not None:
            body = encode_snapshot(message.snapshot)
        outbox.add(lane_of(message), MESSAGE, encode_message_head(message), body)
