"""The interface through which the watch hub notifies the code that sends responses to a client."""

from abc import ABC, abstractmethod

from mypy_extensions import mypyc_attr


@mypyc_attr(allow_interpreted_subclasses=True)
class WatchOutlet(ABC):
    """The sender of a watch stream's responses."""

    __slots__ = ()

    @abstractmethod
    def responses_ready(self) -> None:
        """Called when the stream's outbox becomes nonempty. It must not call back into the hub."""

    def has_capacity(self) -> bool:
        """Returns True if a large response can be sent now. Otherwise the hub reads it from history later."""
        return True
