"""The liveness and readiness probes."""

from typing import cast

from zkbridge.admin.pages import PageAnswer, PageRequest, Pages, not_found
from zkbridge.admin.probes import ProbePages
from zkbridge.admin.status import AdminStatus


class Others(Pages):
    def answer(self, request: PageRequest) -> PageAnswer:
        return not_found()


class FakeStatus:
    """The only part of `AdminStatus` that the probes read."""

    def __init__(self, reason: str) -> None:
        self._reason = reason

    def why_not_serving(self) -> str:
        return self._reason


def statuses(reason: str) -> list[int]:
    pages = ProbePages(cast(AdminStatus, FakeStatus(reason)), Others())
    return [pages.answer(PageRequest("GET", path)).status for path in ("/live", "/ready", "/metrics")]


def test_a_server_with_an_unreachable_store_is_live_but_not_ready() -> None:
    assert statuses("") == [200, 200, 404]
    assert statuses("etcd is away") == [200, 503, 404]
