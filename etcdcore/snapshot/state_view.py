"""A point-in-time view of the store, from which a snapshot or a backup is copied while the member keeps running."""

from typing import Final, final

from etcdcore.mvcc.engine import EngineView
from etcdcore.raft.messages import ConfState
from etcdcore.types import LogIndex, Term


@final
class StateView:
    """A read-only view of the store at one log index, with the term and the Raft configuration at that index."""

    __slots__ = ("conf_state", "engine", "index", "term")

    def __init__(self, engine: EngineView, index: LogIndex, term: Term, conf_state: ConfState) -> None:
        self.engine: Final = engine
        self.index: Final = index
        self.term: Final = term
        self.conf_state: Final = conf_state
