"""The session table: maps each session to its connection and tracks when the session expires.

The table never creates a session itself. The caller adds a session after it is committed to the store or loaded from
the store. The arrows below are labelled with the methods that change a session's state:

    absent --opened--> OPEN --closing/expired--> CLOSING --closed--> absent
                         ^---------reopened---------'      (the close could not be written)

Invariants:
1. A session's `holder` is the connection that attached last, or None once that connection has detached.
2. OPEN sessions are in the expiry queue, and CLOSING sessions are not.

Source: ZooKeeper SessionTrackerImpl, ZooKeeperServer.reopenSession; docs/zookeeper-protocol.md.
"""

from collections.abc import Iterable
from hmac import compare_digest
from typing import Final, final

from zkbridge.sessions.expiry import ExpiryQueue, Session, SessionHolder

__all__ = ["Attachment", "Session", "SessionHolder", "SessionTable", "negotiate_timeout"]

SESSION_TIMEOUT_MIN_TICKS: Final = 2
SESSION_TIMEOUT_MAX_TICKS: Final = 20


def negotiate_timeout(requested_ms: int, min_ms: int, max_ms: int) -> int:
    """Clamps the session timeout that a client requested to the server's bounds."""
    return min(max(requested_ms, min_ms), max_ms)


@final
class Attachment:
    """The result of a client's attempt to resume a session.

    - `session` is None if the attempt failed. The caller then replies "expired" and closes the connection.
    - `displaced` is the session's previous connection. The caller closes it without a reply even if the attempt failed,
      because ZooKeeper disconnects it before checking the password.
    - `timeout_changed` means that the new timeout must be written to the store.
    """

    __slots__ = ("displaced", "session", "timeout_changed")

    def __init__(self, session: Session | None, displaced: SessionHolder | None, timeout_changed: bool) -> None:
        self.session: Final = session
        self.displaced: Final = displaced
        self.timeout_changed: Final = timeout_changed


@final
class SessionTable:
    """All sessions that this server knows, with their connections and deadlines. Times are monotonic milliseconds."""

    __slots__ = ("_queue", "_sessions", "_timeout_max_ms", "_timeout_min_ms")

    def __init__(self, tick_ms: int, timeout_min_ms: int, timeout_max_ms: int, now_ms: int) -> None:
        assert 0 < timeout_min_ms <= timeout_max_ms, f"session timeouts {timeout_min_ms}..{timeout_max_ms}"
        self._timeout_min_ms: Final = timeout_min_ms
        self._timeout_max_ms: Final = timeout_max_ms
        self._queue: Final = ExpiryQueue(tick_ms, now_ms)
        self._sessions: Final[dict[int, Session]] = {}

    # Changes that were committed to the store.

    def opened(
        self, session_id: int, timeout_ms: int, password: bytes, now_ms: int, holder: SessionHolder | None = None
    ) -> Session:
        """Adds a session that was just opened, or loaded from the store at startup.

        The session gets its full timeout from `now_ms`, so a server restart never expires a session early.
        """
        assert session_id not in self._sessions, f"session {session_id:#x} opened twice"
        session = Session(session_id, timeout_ms, password)
        session.holder = holder
        self._sessions[session_id] = session
        self._queue.touch(session, now_ms)
        return session

    def changed(self, session_id: int, timeout_ms: int, password: bytes, now_ms: int) -> None:
        """Sets a session's timeout and password to the values that were just written to the store.

        The write comes from a client's reconnect, or directly from an etcd client.
        """
        session = self._sessions.get(session_id)
        if session is None:
            return
        session.password = password
        if session.is_closing:
            session.timeout_ms = timeout_ms
        else:
            self._queue.retime(session, timeout_ms, now_ms)

    def restart(self, now_ms: int) -> None:
        """Restarts the full timeout of every open session."""
        for session in self._sessions.values():
            if not session.is_closing:
                self._queue.retime(session, session.timeout_ms, now_ms)

    def closed(self, session_id: int) -> Session | None:
        """Removes a closed session and returns it, or None if it is unknown. The caller must close its connection."""
        session = self._sessions.pop(session_id, None)
        if session is None:
            return None
        self._queue.remove(session)
        session.is_closing = True
        return session

    # Client requests.

    def negotiate(self, requested_ms: int) -> int:
        """Returns the timeout that a session gets when its client requests `requested_ms`."""
        return negotiate_timeout(requested_ms, self._timeout_min_ms, self._timeout_max_ms)

    def attach(
        self, session_id: int, password: bytes | None, requested_ms: int, holder: SessionHolder, now_ms: int
    ) -> Attachment:
        """Resumes an existing session on the connection `holder` if the password matches."""
        session = self._sessions.get(session_id)
        if session is None:
            return Attachment(None, None, False)
        displaced = session.holder if session.holder is not holder else None
        session.holder = None
        # ZooKeeper's order: drop the old connection, check the password, then check that the session is open.
        if password is None or not compare_digest(password, session.password) or session.is_closing:
            return Attachment(None, displaced, False)
        timeout_ms = self.negotiate(requested_ms)
        timeout_changed = timeout_ms != session.timeout_ms
        session.holder = holder  # invariant 1
        self._queue.retime(session, timeout_ms, now_ms)
        return Attachment(session, displaced, timeout_changed)

    def detach(self, session_id: int, holder: SessionHolder) -> bool:
        """Detaches the closed connection `holder` from its session, which stays open.

        Returns False if the session is unknown or was not attached to that connection.
        """
        session = self._sessions.get(session_id)
        if session is None or session.holder is not holder:
            return False
        session.holder = None
        return True

    def touch(self, session: Session, now_ms: int) -> None:
        """Records client activity on the session. Hot paths skip the call while `now_ms < session.fresh_until_ms`."""
        if now_ms < session.fresh_until_ms or session.is_closing:
            return
        self._queue.touch(session, now_ms)

    def touch_by_id(self, session_id: int, now_ms: int) -> None:
        """Restarts a session's timeout after activity that did not arrive on the session's connection to this server.

        Examples are activity that another server reports, and a client's request to resume the session.
        """
        session = self._sessions.get(session_id)
        if session is not None:
            self.touch(session, now_ms)

    def reset_touch_filter(self, session_ids: Iterable[int]) -> None:
        """Ensures that each given session's next request is recorded as activity and reported to the leader."""
        # For speed, a request is normally recorded only if it extends the session's rounded deadline. But the leader
        # rounds to different tick boundaries, so a request may extend the deadline on the leader and not here.
        for session_id in session_ids:
            session = self._sessions.get(session_id)
            if session is not None:
                session.fresh_until_ms = 0

    # The end of a session.

    def closing(self, session_id: int) -> Session | None:
        """Marks a session as closing and stops its timeout. Returns None if it is unknown or already closing."""
        session = self._sessions.get(session_id)
        if session is None or session.is_closing:
            return None
        session.is_closing = True
        self._queue.remove(session)  # invariant 2
        return session

    def reopened(self, session_id: int, now_ms: int) -> None:
        """Reopens a closing session with a full timeout, because the store rejected the write that would close it."""
        session = self._sessions.get(session_id)
        if session is not None and session.is_closing:
            session.is_closing = False
            session.has_expired = False
            self._queue.touch(session, now_ms)

    def expired(self, now_ms: int, delay_ms: int = 0) -> list[Session]:
        """Marks the sessions that have timed out as closing and returns them. The caller must close them in the store.

        Call it at least twice per tick. Every deadline is extended by `delay_ms`.
        """
        sessions = self._queue.expired(now_ms, delay_ms)
        for session in sessions:
            session.is_closing = True
            session.has_expired = True
        return sessions

    # Queries.

    def get(self, session_id: int) -> Session | None:
        """Returns the session, even if it is closing, or None if it is unknown."""
        return self._sessions.get(session_id)

    def session_count(self) -> int:
        """Returns the number of sessions (mntr's zk_global_sessions)."""
        return len(self._sessions)

    def session_ids(self) -> list[int]:
        """Returns the ids of all sessions, in the order in which they were added."""
        return list(self._sessions)

    def deadlines(self) -> list[tuple[int, list[Session]]]:
        """Returns each deadline with its sessions, in ascending order, for the four-letter word `dump`."""
        return self._queue.deadlines()

    def check_invariants(self) -> None:
        """Asserts that the expiry queue is consistent and holds exactly the open sessions."""
        self._queue.check_invariants()
        queued = [session for _, sessions in self._queue.deadlines() for session in sessions]
        assert len(queued) == len(set(queued))
        alive = {session for session in self._sessions.values() if not session.is_closing}
        assert set(queued) == alive, "the queue and the open sessions differ"  # invariant 2
