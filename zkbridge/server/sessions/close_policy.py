"""Decides whether a session's close is planned like any other write."""

from mypy_extensions import mypyc_attr


@mypyc_attr(allow_interpreted_subclasses=True)
class ClosePolicy:
    """The default policy, which plans every close whatever its size. `ensemble.lease_close` overrides it."""

    def share_of(self, session_id: int) -> float:
        """Returns the share of one event-loop iteration's budget that planning this close takes. 0 means no limit."""
        return 0.0

    def revoke_if_large(self, session_id: int) -> bool:
        """Returns True if the session's lease is being revoked instead. The caller retries when it can plan again."""
        return False

    def session_closed(self, session_id: int) -> None:
        """Called when the replica shows that the session has ended."""

    def writer_ended(self) -> None:
        """Called when this server stops being the writer."""
