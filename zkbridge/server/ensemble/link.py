"""Forwards requests to the leader, and keeps each request until its result appears in the Raft log.

A new leader first writes its id to a special etcd key, the fence key. That write marks the point in the log after which
no write of the former leader can succeed.

Example: this server sends requests 7, 8 and 9 to leader A, which dies. The log then shows the results of 7 and 8,
followed by leader B's write of the fence key. A can no longer commit request 9, so this server sends it to B.

Invariants:
1. Each request ends with one call of `decided`, `forwarding_cancelled` or `lost`.
2. When a new leader's write of the fence key is applied, the requests without a result are sent again, in order.
3. After a broken connection, all requests without a result are sent again. That is safe, because a leader accepts each
   request number only once.
"""

from __future__ import annotations

import asyncio
from abc import ABC, abstractmethod
from typing import Final, final

from mypy_extensions import mypyc_attr

from zkbridge.backend.ensemble_interface import Ensemble
from zkbridge.commit.bridge_messages import UnderFence, encode_message
from zkbridge.commit.decisions import Answer, Decision
from zkbridge.plan.plan import Plan
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.writer.role import WriterTask

SEND_BYTES: Final = 256 * 1024
"""The approximate size of one batch of forwarded requests. The limit keeps other traffic between the servers flowing.
"""
RETRY_S: Final = 0.01
"""The pause before a failed send is retried."""


@mypyc_attr(allow_interpreted_subclasses=True)
class ForwardedRequest(ABC):
    """A request that is forwarded to the leader. A subclass encodes the request and handles its result."""

    __slots__ = ("data", "number", "queued_ms", "was_sent")

    def assign_number(self, nonce: int, number: int, now_ms: int) -> None:
        """Numbers the request and encodes it for sending.

        `nonce` is random for each run of this process. It distinguishes requests that have the same number before and
        after a restart.
        """
        self.queued_ms = now_ms
        self.number = number
        """Identifies the request among those that this process has forwarded."""
        self.data = self.encode(nonce, number)
        """The encoded message for the leader."""
        self.was_sent = False
        """Whether a leader may have received the request."""

    def mark_sent(self) -> None:
        """Records that a leader may have received the request."""
        self.was_sent = True

    @property
    @abstractmethod
    def is_wanted(self) -> bool:
        """False if the client has disconnected, in which case the request is not sent again."""

    @abstractmethod
    def encode(self, nonce: int, number: int) -> bytes:
        """Returns the message for the leader. `nonce` identifies this run of the process, and `number` the request."""

    @abstractmethod
    def decided(self, outcome: Plan | Answer) -> None:
        """Called when this server has applied the request's result from the Raft log.

        `outcome` is a `Plan` if the request changed the store, and an `Answer` if it changed nothing (such as an
        error).
        """

    @abstractmethod
    def forwarding_cancelled(self) -> None:
        """Called when this server has become the leader, and so has to execute the request itself.

        Do not execute the request in this method. `resubmit` is called for that, after all forwarded requests have been
        cancelled.
        """

    @abstractmethod
    def resubmit(self) -> None:
        """Executes the request locally, now that this server is the leader."""

    @abstractmethod
    def lost(self) -> None:
        """Called when the request's outcome will never be known."""


@final
class WriterLink(WriterTask):
    """The queue of the requests that this server forwards to the leader.

    `writer_id` is the leader's Raft member id, or 0 until a leader is known. `nonce` is random for each run of this
    process, so that the result of a request from before a restart is not mistaken for that of a new request.
    """

    def __init__(self, ensemble: Ensemble, nonce: int) -> None:
        self._ensemble: Final = ensemble
        self._nonce: Final = nonce
        self._undecided: Final[dict[int, ForwardedRequest]] = {}
        self._unsent: Final[list[ForwardedRequest]] = []
        self._number = 0
        self._batch_ms = 0
        self._fence_value = b""
        self._is_flush_due = False
        self.writer_id = 0

    @property
    def undecided_count(self) -> int:
        return len(self._undecided)

    def lag_ms(self) -> int:
        """Returns how long the oldest forwarded request has waited for its result, or 0 if no request waits."""
        for request in self._undecided.values():
            return monotonic_ms() - request.queued_ms
        return 0

    def send(self, request: ForwardedRequest) -> None:
        """Queues a request, to be sent at the end of this event-loop iteration or as soon as there is a leader."""
        self._flush_later(0.0)
        number = self._number = self._number + 1
        request.assign_number(self._nonce, number, self._batch_ms)
        self._undecided[number] = request
        self._unsent.append(request)

    # Events from the log

    def fence_seen(self, value: bytes, writer_id: int) -> None:
        """If a new leader has taken over, sends it every forwarded request that has no result yet.

        `value` is the current value of the fence key, an etcd key that each new leader overwrites with a unique value.
        `writer_id` is the Raft member id of the leader that wrote `value`.
        """
        if value != self._fence_value:
            self._fence_value = value
            self.writer_id = writer_id
            self._resend_all()  # invariant 2

    def decided(self, decision: Decision) -> None:
        """Delivers a result from the Raft log to the matching request, if this server forwarded that request."""
        origin = decision.origin
        if origin.nonce == self._nonce and origin.member_id == self._ensemble.member_id:
            request = self._undecided.pop(origin.number, None)
            if request is not None:
                request.decided(decision.outcome)

    def writer_began(self) -> None:
        """Called when this server has become the leader. Executes the forwarded requests that have no result yet.

        They cannot take effect twice, because the former leader can no longer commit any of them.
        """
        self.writer_id = self._ensemble.member_id
        taken = self._take_all()
        for request in taken:
            request.forwarding_cancelled()
        for request in taken:
            request.resubmit()

    def writer_ended(self) -> None:
        pass

    def lose_all(self) -> None:
        """Reports all sent requests as lost, because a snapshot has replaced log entries that may hold their results.

        Requests that were never sent stay queued.
        """
        taken = self._take_all()
        for request in taken:
            if not request.was_sent:
                self._undecided[request.number] = request
        for request in taken:
            if request.was_sent:
                request.lost()
        self._resend_all()  # This skips the later requests of the clients that were just disconnected.

    def _take_all(self) -> list[ForwardedRequest]:
        taken = list(self._undecided.values())
        self._undecided.clear()
        self._unsent.clear()
        return taken

    # Sending

    def connection_lost(self, member_id: int) -> None:
        """Sends all requests without a result again, if the broken connection was the one to the leader."""
        if member_id == self.writer_id:
            self._resend_all()  # invariant 3

    def _resend_all(self) -> None:
        self._unsent.clear()
        for number, request in list(self._undecided.items()):
            if request.is_wanted:
                self._unsent.append(request)
            else:
                # The session may have moved to another server, or its client may reconnect to this one.
                del self._undecided[number]
                request.lost()
        self._flush_later(0.0)

    def _flush_later(self, delay_s: float) -> None:
        if not self._is_flush_due:
            self._is_flush_due = True
            self._batch_ms = monotonic_ms()
            loop = asyncio.get_running_loop()
            if delay_s:
                loop.call_later(delay_s, self._flush)
            else:
                loop.call_soon(self._flush)

    def _flush(self) -> None:
        self._is_flush_due = False
        unsent = self._unsent
        if self.writer_id in (0, self._ensemble.member_id):
            return  # All requests are sent when the next leader has written the fence key.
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
