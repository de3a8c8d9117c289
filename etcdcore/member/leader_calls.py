"""What only the leader knows or does, asked by other members for their clients: leases' times, membership changes.

question: MSG_CALL, index: its number, context: kind u8 | body              to the leader of now
          commit: what the asking member has applied; the leader may be behind that, and answers once it is not
answer:   MSG_CALL_RESPONSE, the same number, context: status u8 | body     or the name of the refusal

Messages may be lost, so a question is asked again after some ticks, of whoever leads then, until it is answered. A
membership change has a number by which it is known again: see `member.membership`.

Invariants:
1. Each question is answered once: by the leader, by the end of its time, or by that of the member.
2. A leader makes membership changes one after the other; of those that wait for it there is a bound.
3. A leader that was paused, is in a grace period, or does not know a lease, answers about it only behind a read
   barrier. For that it puts its own clients' questions to itself.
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

# Kinds of questions.
RENEW: Final = 1
"""ids i64 | ... -> seconds i64 | ...: as granted, 0 for a lease that is gone, -1 for one that is being revoked."""
LEASE_TIMES: Final = 2
"""ids i64 | ... -> seconds left i64 | seconds granted i64 | ..."""
CHANGE: Final = 3
"""An encoded MemberChange -> nothing"""

REPEAT_TICKS: Final = 5
PENDING_CALLS_MAX: Final = 65_536
"""Questions of one member that wait for their answers."""
CHANGES_WAITING_MAX: Final = 64
PAUSE_TICKS: Final = 3
"""A member that has not ticked for so long was paused, and another may lead. Source: etcd's ensureLeadership."""
CONFIRM_ELECTIONS: Final = 3
"""The doubt lasts so many election timeouts. Within two, raft deposes a leader whom no quorum answers."""

_DONE: Final = 0
_REFUSED: Final = 1
_NOT_LEADER: Final = 2
NUMBER: Final = Struct(">q")


@mypyc_attr(allow_interpreted_subclasses=True)
class Reply(ABC):
    """Who has asked. One of the two is called, once, in a later turn than the question's."""

    __slots__ = ()

    @abstractmethod
    def answered(self, body: bytes) -> None:
        """As the kind of the question says."""

    @abstractmethod
    def refused(self, error: CoreError) -> None:
        """By the leader, or since there was no answer."""


class MembershipHandler(ABC):
    """Where a leader has the changes made that others ask for."""

    @abstractmethod
    async def make_change(self, encoded: bytes) -> None:
        """A MemberChange that the asking member has checked. Raises CoreError."""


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
    """Both sides, for one member. `serve` is a task; all else is called on the loop."""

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
        """`first_number`: another one at each start, so that no late answer is taken for one of now."""
        self._driver: Final = driver
        self._peers: Final = peers
        self._ticks_max: Final = int(config.request_timeout_s * 1000) // config.tick_ms
        self._pause_ms: Final = PAUSE_TICKS * config.tick_ms
        self._confirm_ticks: Final = CONFIRM_ELECTIONS * config.election_ticks
        self._ticked_at_ms = driver.now_ms()
        self._confirm_until_tick = 0
        self._confirming_count = 0
        """Counts the questions that wait for a read barrier."""
        self._number = first_number
        self._tick = 0
        self._asked: Final[dict[int, _Call]] = {}
        self._early: list[Message] = []
        """Questions of members that have applied more than this one, and answers of such."""
        self._changes: Final[asyncio.Queue[Message]] = asyncio.Queue(CHANGES_WAITING_MAX)
        self._making: Final[set[int]] = set()
        """The numbers of those questions."""

    # --- asking ---

    def ask(self, kind: int, body: bytes, reply: Reply) -> int:
        """Asks the leader, once there is one. Returns the question's number."""
        number = self.new_number()
        if len(self._asked) >= PENDING_CALLS_MAX:
            asyncio.get_running_loop().call_soon(reply.refused, TooManyRequests())
            return number
        call = _Call(number, bytes((kind,)) + body, reply, self._tick)
        self._asked[call.number] = call
        self._send([call])
        return number

    def probe(self, member_ids: list[MemberId]) -> None:
        """Makes these members say something. It asks about no lease at all, which members of every release answer."""
        if member_ids:
            raft, context = self._driver.raft, bytes((LEASE_TIMES,))
            self._peers.send([Message(MSG_CALL, one, raft.member_id, raft.term, context=context) for one in member_ids])

    def new_number(self) -> int:
        """One that nobody else has."""
        self._number += 1
        return self._number

    def withdraw(self, number: int) -> None:
        """Nobody waits for the answer any more."""
        self._asked.pop(number, None)

    def tick(self) -> None:
        """Ends what has waited too long, and asks again for what may be lost."""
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
            call.reply.refused(LeaderChanged())  # who asks again is answered here
        else:
            self._confirm(self._message(MSG_CALL, self._driver.raft.member_id, call.number, call.context))

    def _message(self, kind: int, target: MemberId, number: int, context: bytes) -> Message:
        raft = self._driver.raft
        applied = self._driver.state.applied_index
        return Message(kind, target, raft.member_id, raft.term, LogIndex(number), commit=applied, context=context)

    # --- answering ---

    def is_sure_of(self, lease_id: int) -> bool:
        """Whether this member may answer about the lease at once (I3); otherwise `ask` finds the answer."""
        driver = self._driver
        if driver.raft.lone_read_index() != NO_INDEX:
            return True
        if not driver.raft.is_leader or lease_id not in driver.state.lessor.leases:
            return False
        return self._tick >= self._confirm_until_tick and driver.now_ms() - self._ticked_at_ms <= self._pause_ms

    def received(self, message: Message) -> None:
        """One of the two kinds of messages."""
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
        """More was applied here."""
        if self._early:
            early, self._early = self._early, []
            for message in early:
                self.received(message)

    async def serve(self, handler: MembershipHandler) -> None:
        """Long-lived: the membership changes that others ask for."""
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
            self._renew(call.context[1:])  # No lease shall run out while its renewal waits.
        if self._confirming_count < PENDING_CALLS_MAX:
            self._confirming_count += 1
            self._driver.read_index(_Confirmation(self, call))

    def barrier_ended(self, call: Message, is_reached: bool) -> None:
        """A question that gets no answer here is asked again, of whoever leads then."""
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
            return  # it is asked again
        if call.context[0] == CHANGE and message.commit > self._driver.state.applied_index:
            self._early.append(message)  # whoever has asked finds the change made here, too
            return
        del self._asked[call.number]
        if status == _DONE:
            call.reply.answered(body)
        else:
            call.reply.refused(_error_named(body.decode(errors="replace")))


@final
class _Confirmation(Proposal):
    """The read barrier of one question."""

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
    """For those who have the time: a future of the answer."""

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
    """For RENEW and LEASE_TIMES."""
    return b"".join([NUMBER.pack(number) for number in numbers])


def unpack_numbers(body: bytes) -> list[int]:
    """Reads what `pack_numbers` wrote."""
    return [NUMBER.unpack_from(body, offset)[0] for offset in range(0, len(body) - NUMBER.size + 1, NUMBER.size)]


def _error_named(name: str) -> CoreError:
    """The refusal of another member, whose release may know others."""
    kind = getattr(errors, name, None)
    return kind() if isinstance(kind, type) and issubclass(kind, CoreError) else ServerStopped()
