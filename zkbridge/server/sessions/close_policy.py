"""Decides whether a session is closed by an ordinary transaction or by revoking its etcd lease."""

from mypy_extensions import mypyc_attr


@mypyc_attr(allow_interpreted_subclasses=True)
class ClosePolicy:
    """The default policy, which closes every session by an ordinary transaction, however many ephemerals it has.

    `ensemble.lease_close` has the alternative.
    """

    def close_cost(self, session_id: int) -> float:
        """Returns the cost of closing the session, as a fraction of the work allowed in one round of session expiry.

        The default is 0, so the number of closes in a round is not limited.
        """
        return 0.0

    def revoke_if_large(self, session_id: int) -> bool:
        """Revokes the session's lease if the session has too many ephemerals for one transaction (by default, never).

        Returns True in that case. The caller then retries the close after the revocation is applied.
        """
        return False

    def session_closed(self, session_id: int) -> None:
        """Called when this server has applied the end of the session."""

    def writer_ended(self) -> None:
        """Called when this server may no longer write to the store, for example because it is no longer the leader."""
