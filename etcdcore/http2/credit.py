"""Protects the HTTP/2 server from floods of frames such as PING, SETTINGS and RST_STREAM, with a token bucket."""

from typing import Final, final

from etcdcore.http2.codes import ENHANCE_YOUR_CALM, ConnectionViolation

CREDIT_MAX: Final = 10_000
CREDIT_PER_MS: Final = 1
CREDIT_PER_RESPONSE: Final = 10
"""The number of tokens that each sent response adds to the connection's token bucket, which limits frame floods.

Pings, settings, resets, and empty or refused frames each cost at least one token. The bucket also refills over time. A
client that pings after every response, as Go's client does, never empties the bucket. A flooding client empties it, and
is disconnected, within a few tenths of a second.
"""

RESET_COST: Final = 2
CREDIT_DATA_BYTES: Final = 1024
"""The smallest outgoing DATA frame that refills the connection's token bucket, which limits frame floods.

If smaller frames counted, a client could earn unlimited tokens by opening its flow-control window byte by byte.
"""


@final
class Credit:
    """The token bucket that limits how many control frames and empty frames one client connection may send."""

    __slots__ = ("_left", "_now_ms")

    def __init__(self) -> None:
        self._left = CREDIT_MAX
        self._now_ms = 0

    def advance(self, now_ms: int) -> None:
        """Refills the bucket for the time elapsed since the last call."""
        elapsed_ms = now_ms - self._now_ms
        self._now_ms = now_ms
        if elapsed_ms > 0 and self._left < CREDIT_MAX:
            self._left = min(CREDIT_MAX, self._left + elapsed_ms * CREDIT_PER_MS)

    def charge(self, cost: int) -> None:
        """Deducts `cost`. Raises ConnectionViolation if the bucket is empty."""
        self._left -= cost
        if self._left < 0:
            raise ConnectionViolation(ENHANCE_YOUR_CALM, "too many control or empty frames")

    def earn(self) -> None:
        """Adds credit to the token bucket, because a response or a large DATA frame was sent to the client."""
        if self._left < CREDIT_MAX:
            self._left += CREDIT_PER_RESPONSE
