"""One bridge among the others of an ensemble: who leads, and to whom in this bridge a message goes."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Sequence
from typing import Final, final

import structlog
from mypy_extensions import mypyc_attr

from zkbridge.backend.interface import EnsembleListener
from zkbridge.commit.bridge_messages import (
    MessageFormatError,
    NumberedMessage,
    SessionTouches,
    TouchesAcknowledged,
    UnderFence,
    decode_messages,
)
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.ensemble.leader import ForwardedWrites
from zkbridge.server.ensemble.link import WriterLink
from zkbridge.server.sessions.touches import TouchReporter
from zkbridge.server.writer.role import FencedRole

_log = structlog.get_logger()


@mypyc_attr(allow_interpreted_subclasses=True)
class LeadershipWatcher(ABC):
    """Who wants to know, beside those who write."""

    @abstractmethod
    def leadership_changed(self, leader_id: int, is_writer: bool) -> None:
        """As `EnsembleListener` hears it."""


@final
class EnsembleBridge(EnsembleListener):
    """`leader_id` is the member that leads, 0 if none is known."""

    def __init__(
        self, member_id: int, role: FencedRole, link: WriterLink, forwarded: ForwardedWrites, heard: TouchReporter
    ) -> None:
        self._member_id: Final = member_id
        self._role: Final = role
        self._link: Final = link
        self._forwarded: Final = forwarded
        self._heard: Final = heard
        self._watchers: Sequence[LeadershipWatcher] = ()
        self.leader_id = 0

    def tell(self, watchers: Sequence[LeadershipWatcher]) -> None:
        """They hear of all changes from now on."""
        self._watchers = watchers

    def leadership_changed(self, leader_id: int, is_writer: bool) -> None:
        self.leader_id = leader_id
        for watcher in self._watchers:
            watcher.leadership_changed(leader_id, is_writer)
        if is_writer:
            self._role.may_begin()
            return
        self._role.must_end()
        if leader_id not in (0, self._member_id):
            self._role.other_leads()

    def data_received(self, member_id: int, data: bytes) -> None:
        try:
            messages = decode_messages(data)
        except MessageFormatError as error:
            # A bridge of a later version: what it asks is undecided until a writer understands it.
            _log.error("bridge_message_unreadable", member_id=f"{member_id:x}", reason=str(error))
            return
        is_for_us = False
        now_ms = monotonic_ms()
        for message in messages:
            if isinstance(message, UnderFence):
                is_for_us = self._role.is_under(message.value)
            elif isinstance(message, NumberedMessage):
                if is_for_us:
                    self._forwarded.receive(member_id, message, now_ms)
            elif isinstance(message, SessionTouches):
                self._heard.take(member_id, message)
            elif isinstance(message, TouchesAcknowledged):
                self._heard.noted(message)

    def connection_lost(self, member_id: int) -> None:
        self._link.connection_lost(member_id)
