"""Protects the HTTP/2 server from floods of frames such as PING, SETTINGS and RST_STREAM, with a token bucket."""

from typing import Final, final

from etcdcore.http2.codes import ENHANCE_YOUR_CALM, ConnectionViolation

CREDIT_MAX: Final = 10_000
CREDIT_PER_MS: Final = 1
CREDIT_PER_RESPONSE: Final = 10
"""The tokens that a client earns for each response, in the token bucket that limits its rate of control frames.

The amount is enough for a client that sends a PING after every response, as Go's gRPC client does.
"""

RESET_COST: Final = 2
CREDIT_DATA_BYTES: Final = 1024
"""The minimum size of a DATA frame that earns the receiving client tokens in its rate limiter (`Credit`).

If smaller frames counted, a client could earn unlimited tokens by opening its flow-control window byte by byte.
"""


@final
class Credit:
    """The token bucket that limits how many control frames and empty frames one client connection may send.

    Each PING, SETTINGS, RST_STREAM, empty or refused frame costs at least one token. The bucket refills over time and
    with each response. A flooding client empties it within a few tenths of a second and is disconnected.
    """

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
        """Adds tokens to the bucket. Called when the server sends a response or a large DATA frame."""
        if self._left < CREDIT_MAX:
            self._left += CREDIT_PER_RESPONSE
