"""The life of a member: one state, and the moves between states that may be made.

OPENED --serve--> SERVING --stop--> STOPPING --all applied--> CLOSED
   |                 |  \\               |                       ^
   |                 |   `--failure--> FAILED ------------------|
   `-----stop--------`------------cancelled---------------------'
"""

from enum import Enum
from typing import Final, final


class LifecycleState(Enum):
    """Where a member is in its life."""

    OPENED = "opened"
    """The directory is locked, log and store are read; nothing is proposed yet."""
    SERVING = "serving"
    STOPPING = "stopping"
    """No new requests; what is in flight is still applied."""
    FAILED = "failed"
    """Nothing is written any more; what was in flight has been dropped."""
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
    """The state of one member. The two booleans are derived from it at each move, since every request asks them."""

    __slots__ = ("accepts_requests", "is_running", "state")

    def __init__(self) -> None:
        self.state = LifecycleState.OPENED
        self.accepts_requests = True
        """Barriers and reads may be asked for."""
        self.is_running = True
        """What is under way is carried on."""

    def move(self, state: LifecycleState) -> None:
        """Asserts that the move is legal."""
        assert state in TRANSITIONS[self.state], f"a member that is {self.state.value} cannot become {state.value}"
        self.state = state
        self.accepts_requests = state in (LifecycleState.OPENED, LifecycleState.SERVING)
        self.is_running = state not in (LifecycleState.FAILED, LifecycleState.CLOSED)
