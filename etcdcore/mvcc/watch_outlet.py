"""The interface between a watch stream and the connection that sends the stream's responses to the client."""

from abc import ABC, abstractmethod

from mypy_extensions import mypyc_attr


@mypyc_attr(allow_interpreted_subclasses=True)
class WatchOutlet(ABC):
    """The sender of a watch stream's responses."""

    __slots__ = ()

    @abstractmethod
    def responses_ready(self) -> None:
        """Called when a response is added to the watch stream's empty queue. The method must not call `WatchHub`."""

    def has_capacity(self) -> bool:
        """Returns True if a large watch response can be sent to the client now.

        If it returns False, the response is not queued. The watcher falls behind, and later reads the missed events
        from the store's history.
        """
        return True
