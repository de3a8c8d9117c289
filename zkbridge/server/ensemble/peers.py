"""Routes the messages that the other servers of an ensemble send to this one."""

from __future__ import annotations

from typing import Final, final

import structlog

from zkbridge.backend.ensemble_interface import EnsembleListener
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
from zkbridge.server.ensemble.touches import EnsembleTouchReporter
from zkbridge.server.writer.role import FencedRole

_log = structlog.get_logger()


@final
class PeerMessages(EnsembleListener):
    """Decodes the other servers' messages, and passes each message to its handler.

    A message is a forwarded request, a report of active sessions, or the acknowledgement of such a report.
    """

    def __init__(
        self, role: FencedRole, link: WriterLink, forwarded: ForwardedWrites, touches: EnsembleTouchReporter
    ) -> None:
        self._role: Final = role
        self._link: Final = link
        self._forwarded: Final = forwarded
        self._touches: Final = touches

    def data_received(self, member_id: int, data: bytes) -> None:
        try:
            messages = decode_messages(data)
        except MessageFormatError as error:
            # The sender has a later version. Its requests stay undecided until a writer understands them.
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
                self._touches.receive(member_id, message)
            elif isinstance(message, TouchesAcknowledged):
                self._touches.acknowledged(message)

    def connection_lost(self, member_id: int) -> None:
        self._link.connection_lost(member_id)
