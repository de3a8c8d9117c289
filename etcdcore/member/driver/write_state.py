"""Tracks whether the member accepts commands and can commit them, and notifies the listeners of changes."""

from collections.abc import Sequence
from typing import Final, final

from etcdcore.errors import CoreError, NoLeader, NoSpace
from etcdcore.member.ports import Host
from etcdcore.member.proposals import RevisionListener


@final
class WriteState:
    """Tracks the four conditions that stop writes, and reports them to the listeners.

    - After shutdown, new commands are refused with ServerStopped.
    - On a full disk, new commands are refused with NoSpace.
    - Without a leader, commands are accepted and wait.
    - During an etcd alarm, commands are accepted, so that clients can still free space. A write that the alarm forbids
      fails when it is applied.

    `refusal` is the error with which new commands are refused, or None.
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
        """Whether this member leads and has applied all entries of earlier terms."""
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
        """Whether the member accepts commands and knows a leader to which it may send them."""
        return self.refusal is None and self._wait is None

    @property
    def is_full(self) -> bool:
        return self._is_log_full or self._is_engine_full

    def set_role(self, wait: CoreError | None, is_writer: bool) -> None:
        """Records the result of a leadership change.

        `wait` is the reason why commands must wait, or None if they can be sent to a leader. `is_writer` is whether
        this member leads and has applied all entries of earlier terms.
        """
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
        """Records the error that an active alarm causes for commands that grow the store, or None without an alarm."""
        if error != self._alarm:
            self._alarm = error
            self._update()

    def stop(self, error: CoreError) -> None:
        """Refuses all commands with `error` from now on."""
        self._stopped = error
        self._update()

    @property
    def is_stopped(self) -> bool:
        """Whether commands are refused permanently."""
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
