"""`/live` and `/ready` on every monitoring port, for those who start and stop containers.

| page | 200 | 503 |
|---|---|---|
| `/live` | always: a process that answers need not be started again, its store being away least of all | never |
| `/ready` | clients are served | the tree is not loaded, or the store can't be reached |
"""

from typing import Final, final

from zkbridge.admin.pages import PageAnswer, PageRequest, Pages, page, unserved_method
from zkbridge.admin.status import AdminStatus

LIVE: Final = "/live"
READY: Final = "/ready"


@final
class ProbePages(Pages):
    """Answers the two, and hands on the rest."""

    def __init__(self, facts: AdminStatus, others: Pages) -> None:
        self._facts: Final = facts
        self._others: Final = others

    def answer(self, request: PageRequest) -> PageAnswer:
        if request.path not in (LIVE, READY):
            return self._others.answer(request)
        refusal = unserved_method(request.method)
        if refusal is not None:
            return refusal
        reason = "" if request.path == LIVE else self._facts.why_not_serving()
        return page(503 if reason else 200, "text/plain; charset=utf-8", (reason or "ok").encode() + b"\n")
