"""Remote calls from a member to its leader: lease renewals, remaining lease times and membership changes.

The calls use these fields of a Raft `Message`:

    call      MSG_CALL            index: the call's number   context: kind u8 | body
    response  MSG_CALL_RESPONSE   index: the same number     context: status u8 | body, or the error's class name

The field `commit` carries the sender's applied index. The leader answers only once its own applied index has reached
the caller's, since the caller may already know a lease that the leader does not.

Messages may be lost, so a call is repeated to the current leader until it is answered. Each membership change carries a
unique id, so the leader can recognize a repeated request (see `admin.membership_changes`).

Invariants:
1. Each call ends exactly once: by the leader's response, by timeout, or when the member stops.
2. A leader makes membership changes one at a time, from a bounded queue.
3. A leader confirms its leadership with a ReadIndex before it answers about a lease, in three cases: its process was
   paused, members are applying a slow entry (`driver.grace`), or the lease is unknown. In these cases the leader also
   routes its own clients' lease requests through a call to itself.
"""

import asyncio
from abc import ABC, abstractmethod
from collections.abc import Sequence
from struct import Struct
from typing import Final, final

from mypy_extensions import mypyc_attr

from etcdcore import errors
from etcdcore.apply.results import Outcome
from etcdcore.config.settings import MemberConfig
from etcdcore.errors import (
    CoreError,
    LeaderChanged,
    NoLeader,
    NotLeader,
    RequestTimedOut,
    ServerStopped,
    TooManyRequests,
)
from etcdcore.member.driver.driver import Driver
from etcdcore.member.ports import PeersPort
from etcdcore.member.proposals import Proposal
from etcdcore.raft.messages import MSG_CALL, MSG_CALL_RESPONSE, NO_INDEX, NO_MEMBER, Message
from etcdcore.types import LogIndex, MemberId

# Kinds of calls, each with the layout of its request and its response.
RENEW: Final = 1
"""The call that renews leases. The request is a list of i64 lease ids.

The response has an i64 for each lease: the granted seconds, 0 if the lease is missing, or -1 if it is being revoked.
"""
LEASE_TIMES: Final = 2
"""The call that reads lease TTLs. The request is a list of i64 lease ids.

The response has two i64 for each lease: the remaining seconds and the granted seconds.
"""
CHANGE: Final = 3
"""The call that makes a membership change. The request is an encoded MemberChange, and the response is empty."""

REPEAT_TICKS: Final = 5
PENDING_CALLS_MAX: Final = 65_536
"""The limit on one member's unanswered calls."""
CHANGES_WAITING_MAX: Final = 64
PAUSE_TICKS: Final = 3
"""A leader that has missed this many ticks assumes that its process was paused and that it may have been deposed.

Source: etcd's ensureLeadership.
"""
CONFIRM_ELECTIONS: Final = 3
"""The number of election timeouts for which a leader doubts its leadership after its process was suspended.

During that time, the leader confirms its leadership with a ReadIndex before it answers a lease request. The value
exceeds the two election timeouts within which Raft deposes a leader that has lost its quorum.
"""

_DONE: Final = 0
_REFUSED: Final = 1
_NOT_LEADER: Final = 2
NUMBER: Final = Struct(">q")


@mypyc_attr(allow_interpreted_subclasses=True)
class Reply(ABC):
    """Receives the outcome of a call to the leader. Exactly one of its methods is called, once."""

    __slots__ = ()

    @abstractmethod
    def answered(self, body: bytes) -> None:
        """Receives the leader's response, whose layout depends on the kind of call."""

    @abstractmethod
    def refused(self, error: CoreError) -> None:
        """Receives the leader's refusal, or the reason why no response came."""


class MembershipHandler(ABC):
    """Makes the membership changes that followers send to the leader."""

    @abstractmethod
    async def make_change(self, encoded: bytes) -> None:
        """Carries out an encoded MemberChange that the requesting member has already validated. Raises CoreError."""


@final
class _Call:
    __slots__ = ("context", "number", "reply", "since_tick")

    def __init__(self, number: int, context: bytes, reply: Reply, since_tick: int) -> None:
        self.number: Final = number
        self.context: Final = context
        self.reply: Final = reply
        self.since_tick: Final = since_tick


@final
class LeaderCalls:
    """Sends lease and membership requests to the leader, and answers such requests while this member leads.

    Use it only on the member's event loop.
    """

    __slots__ = (
        "_asked",
        "_changes",
        "_confirm_ticks",
        "_confirm_until_tick",
        "_confirming_count",
        "_driver",
        "_early",
        "_making",
        "_number",
        "_pause_ms",
        "_peers",
        "_tick",
        "_ticked_at_ms",
        "_ticks_max",
    )

    def __init__(self, driver: Driver, peers: PeersPort, config: MemberConfig, first_number: int) -> None:
        """Calls are numbered from `first_number`, which must differ for each start of the member.

        Otherwise a late response to the previous process could match a new call.
        """
        self._driver: Final = driver
        self._peers: Final = peers
        self._ticks_max: Final = int(config.request_timeout_s * 1000) // config.tick_ms
        self._pause_ms: Final = PAUSE_TICKS * config.tick_ms
        self._confirm_ticks: Final = CONFIRM_ELECTIONS * config.election_ticks
        self._ticked_at_ms = driver.now_ms()
        self._confirm_until_tick = 0
        self._confirming_count = 0
        """The number of lease calls that wait for a ReadIndex to confirm this member's leadership."""
        self._number = first_number
        self._tick = 0
        self._asked: Final[dict[int, _Call]] = {}
        self._early: list[Message] = []
        """Received calls and responses that wait until this member's applied index reaches their sender's."""
        self._changes: Final[asyncio.Queue[Message]] = asyncio.Queue(CHANGES_WAITING_MAX)
        self._making: Final[set[int]] = set()
        """The call numbers of the followers' membership change requests that are queued or in progress.

        A repeated request with one of these numbers is ignored.
        """

    # --- calling ---

    def ask(self, kind: int, body: bytes, reply: Reply) -> int:
        """Sends a call to the leader, or queues the call until a leader is known. Returns the call's number."""
        number = self.new_number()
        if len(self._asked) >= PENDING_CALLS_MAX:
            asyncio.get_running_loop().call_soon(reply.refused, TooManyRequests())
            return number
        call = _Call(number, bytes((kind,)) + body, reply, self._tick)
        self._asked[call.number] = call
        self._send([call])
        return number

    def probe(self, member_ids: list[MemberId]) -> None:
        """Sends each of these members a request whose only purpose is to get a response.

        The request is a LEASE_TIMES call without lease ids, which members of every release answer.
        """
        if member_ids:
            raft, context = self._driver.raft, bytes((LEASE_TIMES,))
            self._peers.send([Message(MSG_CALL, one, raft.member_id, raft.term, context=context) for one in member_ids])

    def new_number(self) -> int:
        """Returns an unused number for a call or a membership change."""
        self._number += 1
        return self._number

    def withdraw(self, number: int) -> None:
        """Cancels a call. Its response will be ignored."""
        self._asked.pop(number, None)

    def tick(self) -> None:
        """Detects a pause of this process, times out old calls and repeats the unanswered ones."""
        self._tick += 1
        now_ms = self._driver.now_ms()
        if now_ms - self._ticked_at_ms > self._pause_ms or self._driver.grace.is_active:
            self._confirm_until_tick = self._tick + self._confirm_ticks
        self._ticked_at_ms = now_ms
        if not self._asked or self._tick % REPEAT_TICKS:
            return
        for call in list(self._asked.values()):
            if self._tick - call.since_tick >= self._ticks_max:
                del self._asked[call.number]
                call.reply.refused(RequestTimedOut())
        self._send(list(self._asked.values()))

    def drop_all(self, error: CoreError) -> None:
        asked = list(self._asked.values())
        self._asked.clear()
        for call in asked:
            call.reply.refused(error)

    def _send(self, calls: Sequence[_Call]) -> None:
        leader_id = self._driver.raft.leader_id
        if leader_id == NO_MEMBER or not calls:
            return
        if self._driver.raft.is_leader:
            for call in calls:
                self._call_locally(call)
            return
        self._peers.send([self._message(MSG_CALL, leader_id, one.number, one.context) for one in calls])

    def _call_locally(self, call: _Call) -> None:
        if call.context[0] == CHANGE:
            self.withdraw(call.number)
            call.reply.refused(LeaderChanged())  # The caller retries, and then makes the change locally.
        else:
            self._confirm(self._message(MSG_CALL, self._driver.raft.member_id, call.number, call.context))

    def _message(self, kind: int, target: MemberId, number: int, context: bytes) -> Message:
        raft = self._driver.raft
        applied = self._driver.state.applied_index
        return Message(kind, target, raft.member_id, raft.term, LogIndex(number), commit=applied, context=context)

    # --- answering ---

    def is_sure_of(self, lease_id: int) -> bool:
        """Returns whether this member may answer a request about the lease from its local state.

        The result is True on a leader that is the only voter. It is also True on a leader that knows the lease, if the
        process has run without a recent pause in which it could have been deposed. If the result is False, send the
        request to the leader with `ask`.
        """
        driver = self._driver
        if driver.raft.lone_read_index() != NO_INDEX:
            return True
        if not driver.raft.is_leader or lease_id not in driver.state.lessor.leases:
            return False
        return self._tick >= self._confirm_until_tick and driver.now_ms() - self._ticked_at_ms <= self._pause_ms

    def received(self, message: Message) -> None:
        """Handles a MSG_CALL or a MSG_CALL_RESPONSE."""
        if message.kind == MSG_CALL_RESPONSE:
            self._take_answer(message)
        elif not self._driver.raft.is_leader:
            self._answer(message, _NOT_LEADER, b"")
        elif message.commit > self._driver.state.applied_index:
            if len(self._early) < PENDING_CALLS_MAX:
                self._early.append(message)
        elif message.context and message.context[0] in (RENEW, LEASE_TIMES):
            if all(self.is_sure_of(lease_id) for lease_id in unpack_numbers(message.context[1:])):
                self._answer_leases(message)
            else:
                self._confirm(message)
        elif message.index not in self._making and not self._changes.full():
            self._making.add(message.index)
            self._changes.put_nowait(message)

    def progressed(self) -> None:
        """Handles the received messages that were deferred until this member had applied more log entries."""
        if self._early:
            early, self._early = self._early, []
            for message in early:
                self.received(message)

    async def serve(self, handler: MembershipHandler) -> None:
        """Makes the membership changes that followers request, one at a time, until it is cancelled."""
        while True:
            message = await self._changes.get()
            try:
                await handler.make_change(message.context[1:])
            except (LeaderChanged, NoLeader, NotLeader):
                self._answer(message, _NOT_LEADER, b"")
            except CoreError as error:
                self._answer(message, _REFUSED, type(error).__name__.encode())
            else:
                self._answer(message, _DONE, b"")
            finally:
                self._making.remove(message.index)

    def _confirm(self, call: Message) -> None:
        if call.context[0] == RENEW:
            self._renew(call.context[1:])  # The lease must not expire while its renewal waits for the barrier.
        if self._confirming_count < PENDING_CALLS_MAX:
            self._confirming_count += 1
            self._driver.read_index(_Confirmation(self, call))

    def barrier_ended(self, call: Message, is_reached: bool) -> None:
        """Answers a lease call once the ReadIndex that confirms this member's leadership has ended.

        If the ReadIndex failed (`is_reached` is False), no response is sent and the calling member repeats the call.
        """
        self._confirming_count -= 1
        if is_reached and self._driver.raft.is_leader:
            self._answer_leases(call)

    def _answer_leases(self, call: Message) -> None:
        if call.context[0] == RENEW:
            self._answer(call, _DONE, self._renew(call.context[1:]))
            return
        lessor, now_ms = self._driver.state.lessor, self._driver.now_ms()
        times = [lessor.time_to_live(lease_id, now_ms) for lease_id in unpack_numbers(call.context[1:])]
        self._answer(call, _DONE, pack_numbers([seconds for pair in times for seconds in pair]))

    def _renew(self, body: bytes) -> bytes:
        lessor, now_ms = self._driver.state.lessor, self._driver.now_ms()
        answers: list[int] = []
        for lease_id in unpack_numbers(body):
            granted_s = lessor.renew(lease_id, now_ms)
            answers.append(-1 if not granted_s and lessor.is_due(lease_id, now_ms) else granted_s)
        return pack_numbers(answers)

    def _answer(self, call: Message, status: int, body: bytes) -> None:
        answer = self._message(MSG_CALL_RESPONSE, call.sender, call.index, bytes((status,)) + body)
        if answer.target == answer.sender:
            self._take_answer(answer)
        else:
            self._peers.send([answer])

    def _take_answer(self, message: Message) -> None:
        call = self._asked.get(message.index)
        if call is None or not message.context:
            return
        status, body = message.context[0], message.context[1:]
        if status == _NOT_LEADER:
            return  # The call will be repeated.
        if call.context[0] == CHANGE and message.commit > self._driver.state.applied_index:
            self._early.append(message)  # The caller must find the change applied on this member too.
            return
        del self._asked[call.number]
        if status == _DONE:
            call.reply.answered(body)
        else:
            call.reply.refused(_error_named(body.decode(errors="replace")))


@final
class _Confirmation(Proposal):
    """The callback of the ReadIndex by which a leader confirms its leadership before it answers a lease call."""

    __slots__ = ("_calls", "_question")

    def __init__(self, calls: LeaderCalls, call: Message) -> None:
        self._calls: Final = calls
        self._question: Final = call

    def applied(self, result: Outcome | int) -> None:
        self._calls.barrier_ended(self._question, True)

    def dropped(self, error: CoreError, is_decided: bool) -> None:
        self._calls.barrier_ended(self._question, False)


@final
class LeaderReply(Reply):
    """A `Reply` that resolves a future, for callers off the hot path."""

    __slots__ = ("future",)

    def __init__(self) -> None:
        self.future: Final[asyncio.Future[bytes]] = asyncio.get_running_loop().create_future()

    def answered(self, body: bytes) -> None:
        if not self.future.done():
            self.future.set_result(body)

    def refused(self, error: CoreError) -> None:
        if not self.future.done():
            self.future.set_exception(error)


def pack_numbers(numbers: Sequence[int]) -> bytes:
    """Encodes lease ids or seconds for RENEW and LEASE_TIMES, as big-endian i64."""
    return b"".join([NUMBER.pack(number) for number in numbers])


def unpack_numbers(body: bytes) -> list[int]:
    """Decodes a body of big-endian i64 numbers, as `pack_numbers` writes it."""
    return [NUMBER.unpack_from(body, offset)[0] for offset in range(0, len(body) - NUMBER.size + 1, NUMBER.size)]


def _error_named(name: str) -> CoreError:
    """Returns the error with this class name. An unknown name, from another release, becomes ServerStopped."""
    kind = getattr(errors, name, None)
    return kind() if isinstance(kind, type) and issubclass(kind, CoreError) else ServerStopped()
