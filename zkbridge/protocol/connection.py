"""Parses the byte stream of one client connection into either a four-letter word or a sequence of frames.

stream: four letters | (length i32 BE, body)*      A word is recognized only at the start of the stream.

Invariants:
1. Each frame is returned exactly once, in stream order.
2. A stream yields a four-letter word or frames, never both.

Source: ZooKeeper NIOServerCnxn.readLength, FourLetterCommands.
"""

from typing import Final, final

from zkbridge.errors import ProtocolError
from zkbridge.jute.frames import FrameSplitter
from zkbridge.jute.wire import JuteError

_TELNET_CLOSE: Final = b"\xff\xf4\xff\xfd"
MASK_BYTES: Final = 8
"""The size of the trace mask that follows the four-letter word `stmk`."""

FOUR_LETTER_WORDS: Final[frozenset[bytes]] = frozenset(
    b"conf cons crst dirs dump envi gtmk isro mntr ruok srst srvr stat stmk wchc wchp wchs hash".split()
)


@final
class ClientStream:
    """Splits a client's bytes into frames, or sets `four_letter_word` if the stream begins with such a word.

    Only the word `stmk` (set trace mask) has an argument, whose 8 bytes are collected in `mask`. `four_letter_word` is
    set even while `mask` is incomplete, so that the server can refuse a disabled `stmk` at once.
    """

    __slots__ = ("_began", "_splitter", "four_letter_word", "mask")

    def __init__(self, frame_bytes_max: int) -> None:
        self._splitter: Final = FrameSplitter(frame_bytes_max)
        self._began = False
        self.four_letter_word: str | None = None
        self.mask = b""

    def receive_bytes(self, data: bytes) -> list[bytes]:
        """Buffers received bytes and returns the bodies of the frames that are now complete.

        An invalid frame length raises ProtocolError, but only after all frames before it have been returned. So that
        the error is not missed, the caller must then call `take_frames` until the result is empty.
        """
        self._splitter.receive_bytes(data)
        if not self._began and not self._begin():
            return []
        return self.take_frames()

    def take_frames(self) -> list[bytes]:
        """Returns the remaining complete frames. Raises ProtocolError if the next frame's length is invalid."""
        try:
            return self._splitter.take_frames()
        except JuteError as error:
            raise ProtocolError(str(error)) from error

    def buffered_size(self) -> int:
        """Returns the number of buffered bytes of the incomplete frame."""
        return self._splitter.buffered_size()

    def _begin(self) -> bool:
        """Checks whether the stream begins with a four-letter word, and stores the word if so.

        Returns True if the stream carries frames instead. Returns False for a word, or while fewer than four bytes have
        arrived.
        """
        word = self._splitter.peek(4)
        if len(word) < 4:
            return False
        if word == _TELNET_CLOSE:
            raise ProtocolError("telnet closed the connection")
        if word in FOUR_LETTER_WORDS:
            if word == b"stmk":
                self.mask = self._splitter.peek(4 + MASK_BYTES)[4:]
            self.four_letter_word = word.decode("ascii")
            return False
        self._began = True
        return True
