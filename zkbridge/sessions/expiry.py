"""The session expiry queue: rounds each deadline up to a tick and keeps one bucket of sessions per tick.

deadline = ((now + timeout) / tick + 1) * tick, so an idle session expires at most one tick after its timeout.

Worked example, tick 2000, session S with timeout 5000 (deadline of S after each step):
    now 1000  touch S   8000     (6000/2000+1)*2000
    now 2500  touch S   8000     same bucket: nothing to do until now reaches 3000
    now 3000  touch S  10000     moved
    now 9999  expired  -> []
    now 10000 expired  -> [S]

Invariants:
1. A queued session is in the bucket of its `deadline_ms` and in no other. A session that is not queued has deadline 0.
2. While `now < session.fresh_until_ms`, a touch would leave the session in its bucket.

Source: ZooKeeper ExpiryQueue; docs/zookeeper-protocol.md#sessions.
"""

from typing import Final, final

from mypy_extensions import mypyc_attr, trait

from zkbridge.types import hex_of, host_and_port

_NEVER_MS: Final = 1 << 62


@final
class Session:
    """One session's runtime state on this server. The session table and its expiry queue own this state.

    - `is_closing` means that the write that closes the session is in flight, so its requests are dropped.
    - `has_expired` means that the session is closing because it timed out.
    - `holder` is the session's connection, if the client is connected to this server.
    - `peer` is the address of the session's latest connection, for the log.
    """

    __slots__ = (
        "deadline_ms",
        "fresh_until_ms",
        "has_expired",
        "holder",
        "is_closing",
        "password",
        "peer_host",
        "peer_port",
        "session_id",
        "timeout_ms",
    )

    def __init__(self, session_id: int, timeout_ms: int, password: bytes) -> None:
        self.session_id: Final = session_id
        self.password = password
        self.timeout_ms = timeout_ms
        self.is_closing = False
        self.has_expired = False
        self.peer_host = ""
        self.peer_port = 0
        self.holder: SessionHolder | None = None
        self.deadline_ms = 0
        self.fresh_until_ms = 0

    def seen_from(self, host: str, port: int) -> None:
        """Records the address from which the session's client connected."""
        self.peer_host = host
        self.peer_port = port

    def mark_never_expiring(self) -> None:
        """Turns off timeout tracking for this session.

        Use it only for a session that is in no expiry queue and ends when its connection closes.
        """
        self.fresh_until_ms = _NEVER_MS

    def take_holder(self) -> "SessionHolder | None":
        """Detaches the session's connection and returns it, or None if it had none."""
        holder = self.holder
        self.holder = None
        return holder

    @property
    def peer(self) -> str:
        return host_and_port(self.peer_host, self.peer_port) if self.peer_host else ""

    def __repr__(self) -> str:
        return f"Session({hex_of(self.session_id)}, timeout_ms={self.timeout_ms})"


@trait
@mypyc_attr(allow_interpreted_subclasses=True)
class SessionHolder:
    """The base class of a client connection that a session can be attached to. It is compared by identity only."""

    __slots__ = ()


@final
class ExpiryQueue:
    """A queue of sessions, ordered by expiry deadline. Its method `expired` must be called at least twice per tick."""

    __slots__ = ("_buckets", "_hold_until_ms", "_next_ms", "_polled_ms", "_tick_ms")

    def __init__(self, tick_ms: int, now_ms: int) -> None:
        assert tick_ms > 0, f"tick of {tick_ms} ms, expected more than 0"
        self._tick_ms: Final = tick_ms
        self._buckets: Final[dict[int, dict[Session, None]]] = {}
        self._next_ms = (now_ms // tick_ms + 1) * tick_ms
        self._polled_ms = now_ms
        self._hold_until_ms = now_ms

    def touch(self, session: Session, now_ms: int) -> None:
        """Extends the session's deadline after client activity. This is cheap if the deadline does not change."""
        if now_ms < session.fresh_until_ms:
            return  # invariant 2
        tick_ms = self._tick_ms
        timeout_ms = session.timeout_ms
        deadline_ms = ((now_ms + timeout_ms) // tick_ms + 1) * tick_ms
        if deadline_ms != session.deadline_ms:
            self.remove(session)
            bucket = self._buckets.get(deadline_ms)
            if bucket is None:
                bucket = self._buckets[deadline_ms] = {}
            bucket[session] = None
            session.deadline_ms = deadline_ms
        session.fresh_until_ms = deadline_ms - timeout_ms

    def retime(self, session: Session, timeout_ms: int, now_ms: int) -> None:
        """Sets the session's timeout and restarts it from `now_ms`."""
        session.timeout_ms = timeout_ms
        session.fresh_until_ms = 0
        self.touch(session, now_ms)

    def remove(self, session: Session) -> None:
        """Removes the session from the queue if it is queued."""
        deadline_ms = session.deadline_ms
        if deadline_ms == 0:
            return
        bucket = self._buckets[deadline_ms]
        del bucket[session]
        if not bucket:
            del self._buckets[deadline_ms]
        session.deadline_ms = 0
        session.fresh_until_ms = 0

    def expired(self, now_ms: int, delay_ms: int = 0) -> list[Session]:
        """Removes and returns the sessions whose deadline passed at least `delay_ms` ago, oldest first.

        If the previous call was more than two ticks ago, no session expires during the next tick.
        """
        tick_ms = self._tick_ms
        if now_ms - self._polled_ms > 2 * tick_ms:
            # The process was paused. Unlike ZooKeeper, this server first reads what the clients sent in the meantime.
            self._hold_until_ms = now_ms + tick_ms
        self._polled_ms = now_ms
        sessions: list[Session] = []
        expiry_ms = now_ms - delay_ms
        if now_ms < self._hold_until_ms or expiry_ms < self._next_ms:
            return sessions
        self._next_ms = (expiry_ms // tick_ms + 1) * tick_ms
        # Iterates over buckets, not ticks: a server that has just become the leader may not have polled for months.
        for deadline_ms in sorted([deadline_ms for deadline_ms in self._buckets if deadline_ms <= expiry_ms]):
            for session in self._buckets.pop(deadline_ms):
                session.deadline_ms = 0
                session.fresh_until_ms = 0
                sessions.append(session)
        return sessions

    def deadlines(self) -> list[tuple[int, list[Session]]]:
        """Returns each deadline with its sessions, in ascending order, for the four-letter word `dump`."""
        return [(deadline_ms, list(self._buckets[deadline_ms])) for deadline_ms in sorted(self._buckets)]

    def check_invariants(self) -> None:
        """Asserts that each session is in the bucket of its deadline, and that no bucket is empty or overdue."""
        for deadline_ms, bucket in self._buckets.items():
            assert bucket, "an empty bucket is kept"
            assert deadline_ms >= self._next_ms, f"bucket {deadline_ms} is behind {self._next_ms}"
            for session in bucket:
                assert session.deadline_ms == deadline_ms, repr(session)  # invariant 1
                assert session.fresh_until_ms in (0, deadline_ms - session.timeout_ms), repr(session)  # invariant 2
