"""The lifecycle states of a member, and the legal transitions between them.

    OPENED --serve--> SERVING --stop--> STOPPING --all applied--> CLOSED

A failure moves any of the first three states to FAILED, and from there to CLOSED. `stop` before `serve`, or a
cancellation of `serve`, moves directly to CLOSED.
"""

from enum import Enum
from typing import Final, final


class LifecycleState(Enum):
    """A stage in a member's lifecycle."""

    OPENED = "opened"
    """The data directory is locked and the log and the store are read. Nothing is proposed yet."""
    SERVING = "serving"
    STOPPING = "stopping"
    """The member is shutting down. It still applies the commands in flight."""
    FAILED = "failed"
    """The member has stopped after an error. It writes nothing more and has failed all pending requests."""
    CLOSED = "closed"


TRANSITIONS: Final = {
    LifecycleState.OPENED: frozenset({LifecycleState.SERVING, LifecycleState.FAILED, LifecycleState.CLOSED}),
    LifecycleState.SERVING: frozenset({LifecycleState.STOPPING, LifecycleState.FAILED, LifecycleState.CLOSED}),
    LifecycleState.STOPPING: frozenset({LifecycleState.FAILED, LifecycleState.CLOSED}),
    LifecycleState.FAILED: frozenset({LifecycleState.CLOSED}),
    LifecycleState.CLOSED: frozenset(),
}


@final
class Lifecycle:
    """The current lifecycle state of one member, with two flags derived from it that requests can check cheaply."""

    __slots__ = ("accepts_requests", "is_running", "state")

    def __init__(self) -> None:
        self.state = LifecycleState.OPENED
        self.accepts_requests = True
        """Whether new linearizable reads are accepted."""
        self.is_running = True
        """Whether the member still processes messages and entries."""

    def move(self, state: LifecycleState) -> None:
        """Moves to `state`, and asserts that the transition is legal."""
        assert state in TRANSITIONS[self.state], f"a member that is {self.state.value} cannot become {state.value}"
        self.state = state
        self.accepts_requests = state in (LifecycleState.OPENED, LifecycleState.SERVING)
        self.is_running = state not in (LifecycleState.FAILED, LifecycleState.CLOSED)
