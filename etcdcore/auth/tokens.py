"""etcd's simple tokens: random strings that identify a logged-in user.

    token: 16 letters | '.' | Raft log index of the login

Each login is a Raft log entry, so every member knows the token. Tokens are kept only in memory, and expire one TTL
after their last use. Source: etcd server/auth/simple_token.go, docs/etcd-api.md#users.

Invariants:
1. At most TOKENS_MAX tokens are kept. Beyond that, the least recently used token is evicted.
2. Tokens are ordered by their last use, and hence by expiry time.
"""

from typing import Final, final

PREFIX_LETTERS: Final = 16
LETTERS: Final = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
TOKENS_MAX: Final = 100_000
"""The most auth tokens kept, about 20 MB. Clients that log in for each request would otherwise fill the memory."""
TTL_S_DEFAULT: Final = 300
_INDEX_DIGITS_MAX: Final = 20


def index_of(token: str) -> int:
    """Returns the Raft log index at the end of a simple auth token, or 0 if the token has none."""
    digits = token[token.find(".") + 1 :]
    return int(digits) if len(digits) <= _INDEX_DIGITS_MAX and digits.isdecimal() else 0


@final
class SimpleTokens:
    """The simple auth tokens that one member knows.

    A token is created by applying a log entry, so all members know it. Each member expires tokens by its own clock.
    """

    __slots__ = ("_tokens", "_tokens_max", "_ttl_ms", "now_ms")

    def __init__(self, ttl_s: int = TTL_S_DEFAULT, tokens_max: int = TOKENS_MAX) -> None:
        self._tokens_max: Final = tokens_max
        self._ttl_ms: Final = ttl_s * 1000
        self._tokens: Final[dict[str, tuple[str, int]]] = {}
        self.now_ms = 0

    def __len__(self) -> int:
        return len(self._tokens)

    def advance(self, now_ms: int) -> None:
        """Sets the current time and removes expired tokens."""
        self.now_ms = max(self.now_ms, now_ms)
        over: list[str] = []
        for token, entry in self._tokens.items():
            if entry[1] > self.now_ms:
                break
            over.append(token)
        for token in over:
            del self._tokens[token]

    def assign(self, prefix: str, index: int, user_name: str) -> str:
        """Creates and returns a token for the user, from a random prefix and the index of the log entry."""
        token = f"{prefix}.{index}"
        self._tokens.pop(token, None)
        self._tokens[token] = (user_name, self.now_ms + self._ttl_ms)
        if len(self._tokens) > self._tokens_max:
            for oldest in self._tokens:
                del self._tokens[oldest]
                break
        return token

    def user_of(self, token: str) -> str | None:
        """Returns the token's user name and restarts its TTL, or returns None if the token is unknown or expired."""
        entry = self._tokens.get(token)
        if entry is None or entry[1] <= self.now_ms:
            return None
        if entry[1] != self.now_ms + self._ttl_ms:
            del self._tokens[token]
            self._tokens[token] = (entry[0], self.now_ms + self._ttl_ms)
        return entry[0]

    def drop_user(self, user_name: str) -> None:
        """Removes all tokens of a user who was deleted or whose password has changed."""
        for token in [token for token, entry in self._tokens.items() if entry[0] == user_name]:
            del self._tokens[token]

    def clear(self) -> None:
        self._tokens.clear()
