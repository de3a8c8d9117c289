"""The liveness and readiness probes `/live` and `/ready`, on both monitoring ports.

- `/live` always answers 200, even if the etcd store is unreachable, because restarting this server would not help.
- `/ready` answers 200 while clients are served, and 503 while the tree is not loaded or the store is unreachable.
"""

from typing import Final, final

from zkbridge.admin.pages import PageAnswer, PageRequest, Pages, page, unserved_method
from zkbridge.admin.status import AdminStatus

LIVE: Final = "/live"
READY: Final = "/ready"


@final
class ProbePages(Pages):
    """Serves `/live` and `/ready`, and passes all other requests to `others`."""

    def __init__(self, status: AdminStatus, others: Pages) -> None:
        self._status: Final = status
        self._others: Final = others

    def answer(self, request: PageRequest) -> PageAnswer:
        if request.path not in (LIVE, READY):
            return self._others.answer(request)
        refusal = unserved_method(request.method)
        if refusal is not None:
            return refusal
        reason = "" if request.path == LIVE else self._status.why_not_serving()
        return page(503 if reason else 200, "text/plain; charset=utf-8", (reason or "ok").encode() + b"\n")
