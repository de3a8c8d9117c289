"""Decides whether a session is closed by an ordinary transaction or by revoking its etcd lease."""

from mypy_extensions import mypyc_attr


@mypyc_attr(allow_interpreted_subclasses=True)
class ClosePolicy:
    """The default policy, which closes every session by an ordinary transaction, however many ephemerals it has.

    `ensemble.lease_close` has the alternative.
    """

    def close_cost(self, session_id: int) -> float:
        """Returns the cost of closing the session, as a fraction of the work that one round of session expiry may do.

        This default returns 0, so one round can close any number of sessions.
        """
        return 0.0

    def revoke_if_large(self, session_id: int) -> bool:
        """Lets a subclass end a session that has very many ephemerals by revoking its etcd lease.

        Returns True if the session is being ended this way. The caller then has to wait until the revocation is
        applied, and retry the close. This default always returns False.
        """
        return False

    def session_closed(self, session_id: int) -> None:
        """Called when this server has applied the end of the session."""

    def writer_ended(self) -> None:
        """Called when this server may no longer write to the store, for example because it is no longer the leader."""
