"""Builds one Raft state machine with a durable log, and has helpers that elect it and send it messages."""

from random import Random

from etcdcore.raft.machine import Machine
from etcdcore.raft.messages import (
    MSG_APPEND_RESPONSE,
    MSG_PRE_VOTE_RESPONSE,
    MSG_VOTE_RESPONSE,
    ConfState,
    Entry,
    HardState,
    Message,
)
from etcdcore.raft.replicator import ROLE_CANDIDATE, ROLE_PRE_CANDIDATE, RaftConfig
from etcdcore.raft.storage import MemoryStorage
from etcdcore.types import LogIndex, MemberId, Term

ME = MemberId(1)


def machine(
    *terms: int,
    voters: tuple[int, ...] = (1, 2, 3),
    learners: tuple[int, ...] = (),
    term: int = 0,
    commit: int = 0,
    vote: int = 0,
    pre_vote: bool = False,
    check_quorum: bool = False,
    inflight_max: int = 8,
    max_message_bytes: int = 1000,
) -> Machine:
    """Returns the Raft state machine of member 1, whose log has one entry for each of `terms`."""
    storage = MemoryStorage(ConfState(tuple(MemberId(i) for i in voters), tuple(MemberId(i) for i in learners)))
    storage.append([Entry(LogIndex(i + 1), Term(t), data=b"old") for i, t in enumerate(terms)])
    storage.set_hard_state(HardState(Term(term), MemberId(vote), LogIndex(commit)))
    config = RaftConfig(ME, 10, 1, max_message_bytes, inflight_max, pre_vote, check_quorum)
    return Machine(config, storage, Random(1))


def deliver(one: Machine, kind: int, sender: int, term: int | None = None, **fields: object) -> list[Message]:
    """Delivers one message, by default in the current term, and returns the messages that it causes."""
    message = Message(kind, ME, MemberId(sender), Term(one.term if term is None else term), **fields)
    one.step(message)
    return take(one)


def take(one: Machine) -> list[Message]:
    """Removes and returns all outgoing messages, including those that wait for the disk."""
    one.flush_appends()
    messages = one.before_persist + one.after_persist
    one.before_persist = []
    one.after_persist = []
    one.check_invariants()
    return messages


def write(one: Machine) -> None:
    """Persists all unstable entries."""
    entries = one.log.unstable.take_entries()
    assert isinstance(one.log.storage, MemoryStorage)
    one.log.storage.append(entries)
    if entries:
        one.persisted(entries[-1].index, entries[-1].term)
    one.check_invariants()


def apply_all(one: Machine) -> None:
    """Marks all committed entries as applied. Membership changes do not take effect."""
    for entry in one.log.take_committed():
        one.applied(entry.index)


def elect(one: Machine) -> None:
    """Makes the Raft state machine the leader, and discards the append messages that it sends first."""
    one.campaign()
    for role, kind, ahead in (
        (ROLE_PRE_CANDIDATE, MSG_PRE_VOTE_RESPONSE, 1),
        (ROLE_CANDIDATE, MSG_VOTE_RESPONSE, 0),
    ):
        for voter in one.tracker.config.all_voters():
            if one.role == role and voter != ME:
                deliver(one, kind, voter, one.term + ahead)
    take(one)
    write(one)
    take(one)


def acknowledge(one: Machine, sender: int, index: int) -> list[Message]:
    """Delivers a follower's acknowledgement of the entries up to `index`."""
    return deliver(one, MSG_APPEND_RESPONSE, sender, index=LogIndex(index))


def kinds(messages: list[Message]) -> list[int]:
    return [message.kind for message in messages]
