"""Whether commands are taken, and whether they get on: told to the listeners when it changes."""

from collections.abc import Sequence
from typing import Final, final

from etcdcore.errors import CoreError, NoLeader, NoSpace
from etcdcore.member.ports import Host
from etcdcore.member.proposals import RevisionListener


@final
class WriteState:
    """`refusal` is None while commands are taken. The graver reason counts: stopped, no room. Without a leader they are
    taken and wait, which is told as well.

    An alarm refuses nothing here, since commands that free room are taken all the same; but the listeners are told, as
    of a full disk, and whoever asks in a user's name is refused when his command is applied.
    """

    __slots__ = (
        "_alarm",
        "_host",
        "_is_engine_full",
        "_is_log_full",
        "_listeners",
        "_obstacle",
        "_reported",
        "_stopped",
        "_wait",
        "is_writer",
        "refusal",
    )

    def __init__(self, listeners: Sequence[RevisionListener], host: Host) -> None:
        self._listeners: Final = listeners
        self._host: Final = host
        self._wait: CoreError | None = NoLeader()
        self.is_writer = False
        """Whether this member leads, and has applied all that came before its term."""
        self._is_log_full = False
        self._is_engine_full = False
        self._stopped: CoreError | None = None
        self.refusal: CoreError | None = None
        self._obstacle: CoreError | None = self._wait
        self._alarm: CoreError | None = None
        self._reported: CoreError | None = self._wait

    @property
    def is_alarmed(self) -> bool:
        return self._alarm is not None

    @property
    def is_open(self) -> bool:
        """Whether commands are taken and there is a leader for them."""
        return self.refusal is None and self._wait is None

    @property
    def is_full(self) -> bool:
        return self._is_log_full or self._is_engine_full

    def set_role(self, wait: CoreError | None, is_writer: bool) -> None:
        """`wait`: what commands wait for; None if a leader takes them."""
        self._wait = wait
        self.is_writer = is_writer
        self._update()

    def set_log_full(self, is_full: bool) -> None:
        self._is_log_full = is_full
        self._update()

    def set_engine_full(self, is_full: bool) -> None:
        self._is_engine_full = is_full
        self._update()

    def set_alarm(self, error: CoreError | None) -> None:
        """What an alarm makes of commands that grow the store; None: there is none."""
        if error != self._alarm:
            self._alarm = error
            self._update()

    def stop(self, error: CoreError) -> None:
        """For good."""
        self._stopped = error
        self._update()

    @property
    def is_stopped(self) -> bool:
        """Whether the refusal is one for good."""
        return self._stopped is not None

    def _update(self) -> None:
        self.refusal = self._stopped or (NoSpace() if self.is_full else None)
        obstacle = self.refusal or self._wait
        if obstacle != self._obstacle:
            self._obstacle = obstacle
            self._host.refusal_changed()
        reported = obstacle or self._alarm
        if reported != self._reported:
            self._reported = reported
            for listener in self._listeners:
                listener.write_state_changed(reported)
