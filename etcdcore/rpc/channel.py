"""The client's interface to a server: channels and streams that carry serialized messages."""

from abc import ABC, abstractmethod
from collections.abc import Mapping


class Stream(ABC):
    """The client side of a streaming call."""

    @abstractmethod
    async def send(self, message: bytes) -> None:
        """Sends a message, waiting while the server accepts no more. Raises EtcdError."""

    @abstractmethod
    async def receive(self) -> bytes | None:
        """Returns the next message, or None if the server has ended the call with OK. Raises EtcdError."""

    @abstractmethod
    def end_input(self) -> None:
        """Signals to the server that no more messages follow."""

    @abstractmethod
    def cancel(self) -> None:
        """Cancels the call. Does nothing if it has already ended."""


class Channel(ABC):
    """A client's connection to one server, or to several members of one cluster."""

    @abstractmethod
    async def unary(self, path: str, request: bytes, metadata: Mapping[str, str], timeout_s: float | None) -> bytes:
        """Makes a unary call and returns the response. Raises EtcdError. Cancelling the task cancels the call."""

    @abstractmethod
    def stream(self, path: str, metadata: Mapping[str, str]) -> Stream:
        """Opens a streaming call."""

    @abstractmethod
    def try_another(self) -> None:
        """Directs the next call to another server, if the channel has several."""

    @abstractmethod
    async def close(self) -> None:
        """Closes the channel and cancels the calls in progress. May be called more than once."""
