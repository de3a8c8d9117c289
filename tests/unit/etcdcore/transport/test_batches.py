"""Tests that each Raft message is encoded into the right send queue for its peer: the urgent or the bulk queue."""

from etcdcore.raft.encoding import decode_message
from etcdcore.raft.messages import MSG_APPEND, MSG_HEARTBEAT, Entry, Message
from etcdcore.transport.batches import Encoder
from etcdcore.transport.frames import BULK, MESSAGE, URGENT, FrameReader, Outbox
from etcdcore.types import LogIndex, MemberId, Term

ENTRIES = [Entry(LogIndex(5), Term(2), data=b"five"), Entry(LogIndex(6), Term(2), data=b"six")]


def append(target: int, entries: list[Entry]) -> Message:
    return Message(MSG_APPEND, MemberId(target), MemberId(1), Term(2), LogIndex(entries[0].index - 1), entries=entries)


def test_messages_survive_encoding_and_heartbeats_are_sent_first() -> None:
    encoder, outbox = Encoder(), Outbox()
    messages = [append(2, list(ENTRIES)), append(2, ENTRIES[1:]), append(2, ENTRIES)]
    heartbeat = Message(MSG_HEARTBEAT, MemberId(2), MemberId(1), Term(2))
    for message in (*messages, heartbeat):
        encoder.add(outbox, message)
    assert outbox.waiting_bytes(URGENT) < outbox.waiting_bytes(BULK)
    records = FrameReader().receive_bytes(outbox.take_frame() + outbox.take_frame())
    assert [kind for kind, _ in records] == [MESSAGE] * 4
    assert [decode_message(body) for _, body in records] == [heartbeat, *messages]
