"""The way to the writer's bridge: what was asked of it and is not decided yet, in order.

    ask 7, 8, 9 -> writer A              decided 7 (in the log)      A dies; 8 and 9 may be in its log or not
    fence of writer B applied here       8 was decided meanwhile     9 can't be any more: it is sent to B

Invariants:
1. Each request ends in one of `decided`, `returned`, `lost`.
2. A writer's decisions are fenced. So once another writer's fence is applied here, what was not decided by then never
   will be by the former one, and is sent anew, in order.
3. A writer takes each number once, so after a broken connection everything undecided is sent again.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.backend.interface import Ensemble
from zkbridge.commit.bridge_messages import UnderFence, encode_message
from zkbridge.commit.decisions import Answer, Decision
from zkbridge.plan.plan import Plan
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.writer.role import WriterTask

SEND_BYTES: Final = 256 * 1024
"""Requests go out in pieces of about so much, that others on the connection have their turn."""
RETRY_S: Final = 0.01
"""Until a connection that took nothing is tried again."""


@mypyc_attr(allow_interpreted_subclasses=True)
class ForwardedRequest(ABC):
    """Who waits for the writer's decision. The rest is the link's: `data` is what the writer is asked, under `number`;
    `was_sent`: some writer may have it."""

    __slots__ = ("asked_ms", "data", "number", "was_sent")

    def mark_requested(self, nonce: int, number: int, now_ms: int) -> None:
        """It has a number, and waits to be sent."""
        self.asked_ms = now_ms
        self.number = number
        self.data = self.encode(nonce, number)
        self.was_sent = False

    def mark_sent(self) -> None:
        """It is on its way."""
        self.was_sent = True

    @property
    @abstractmethod
    def is_wanted(self) -> bool:
        """Whether anybody still waits: what its connection's end has overtaken is not sent again."""

    @abstractmethod
    def encode(self, nonce: int, number: int) -> bytes:
        """What the writer is asked: a numbered message of `bridge_messages`."""

    @abstractmethod
    def decided(self, outcome: Plan | Answer) -> None:
        """This bridge's replica shows what became of it."""

    @abstractmethod
    def returned(self) -> None:
        """No other bridge will decide it: this one is the writer now. `resubmit` follows when all have heard."""

    @abstractmethod
    def resubmit(self) -> None:
        """It may be planned here."""

    @abstractmethod
    def lost(self) -> None:
        """Nobody can tell what became of it."""


@final
class WriterLink(WriterTask):
    """`writer_id` is the member beside which the writer is, 0 as long as no fence was seen."""

    def __init__(self, ensemble: Ensemble, nonce: int) -> None:
        self._ensemble: Final = ensemble
        self._nonce: Final = nonce
        self._undecided: Final[dict[int, ForwardedRequest]] = {}
        self._unsent: Final[list[ForwardedRequest]] = []
        self._number = 0
        self._turn_ms = 0
        self._fence_value = b""
        self._is_flush_due = False
        self.writer_id = 0

    @property
    def undecided_count(self) -> int:
        return len(self._undecided)

    def lag_ms(self) -> int:
        """For how long the oldest undecided request has waited."""
        for asked in self._undecided.values():
            return monotonic_ms() - asked.asked_ms
        return 0

    def ask(self, request: ForwardedRequest) -> None:
        """It goes out with this turn's others, or as soon as there is a writer."""
        self._flush_later(0.0)
        number = self._number = self._number + 1
        request.mark_requested(self._nonce, number, self._turn_ms)
        self._undecided[number] = request
        self._unsent.append(request)

    # What the log says

    def fence_seen(self, value: bytes, writer_id: int) -> None:
        """A fence was applied here; one with the value of the last one is the same writer's."""
        if value != self._fence_value:
            self._fence_value = value
            self.writer_id = writer_id
            self._send_anew()  # I2

    def decided(self, decision: Decision) -> None:
        """If the request was asked here, it is over."""
        origin = decision.origin
        if origin.nonce == self._nonce and origin.member_id == self._ensemble.member_id:
            request = self._undecided.pop(origin.number, None)
            if request is not None:
                request.decided(decision.outcome)

    def writer_began(self) -> None:
        """This bridge's own fence is applied, so nobody else decides what is left: it is planned here."""
        self.writer_id = self._ensemble.member_id
        taken = self._take_all()
        for request in taken:
            request.returned()
        for request in taken:
            request.resubmit()

    def writer_ended(self) -> None:
        pass

    def lose_all(self) -> None:
        """The log was skipped here, and with it perhaps some decisions. What nobody was asked yet stays."""
        taken = self._take_all()
        for request in taken:
            if not request.was_sent:
                self._undecided[request.number] = request
        for request in taken:
            if request.was_sent:
                request.lost()
        self._send_anew()  # but for what the same clients asked for after something that is lost

    def _take_all(self) -> list[ForwardedRequest]:
        taken = list(self._undecided.values())
        self._undecided.clear()
        self._unsent.clear()
        return taken

    # Sending

    def connection_lost(self, member_id: int) -> None:
        """What was on its way there may be lost."""
        if member_id == self.writer_id:
            self._send_anew()  # I3

    def _send_anew(self) -> None:
        self._unsent.clear()
        for number, request in list(self._undecided.items()):
            if request.is_wanted:
                self._unsent.append(request)
            else:
                # The session may be another bridge's by now, or come back to this one.
                del self._undecided[number]
                request.lost()
        self._flush_later(0.0)

    def _flush_later(self, delay_s: float) -> None:
        if not self._is_flush_due:
            self._is_flush_due = True
            self._turn_ms = monotonic_ms()
            loop = asyncio.get_running_loop()
            if delay_s:
                loop.call_later(delay_s, self._flush)
            else:
                loop.call_soon(self._flush)

    def _flush(self) -> None:
        self._is_flush_due = False
        unsent = self._unsent
        if self.writer_id in (0, self._ensemble.member_id):
            return  # The next fence sends everything.
        while unsent:
            parts: list[bytes] = [encode_message(UnderFence(self._fence_value))]
            size = 0
            for request in unsent:
                data = request.data
                parts.append(data)
                size += len(data)
                if size > SEND_BYTES:
                    break
            if not self._ensemble.send(self.writer_id, b"".join(parts)):
                self._flush_later(RETRY_S)
                return
            sent = unsent[: len(parts) - 1]
            del unsent[: len(parts) - 1]
            for request in sent:
                request.mark_sent()
