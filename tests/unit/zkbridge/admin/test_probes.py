"""What a container's probes are answered."""

from typing import cast

from zkbridge.admin.pages import PageAnswer, PageRequest, Pages, not_found
from zkbridge.admin.probes import ProbePages
from zkbridge.admin.status import AdminStatus


class Others(Pages):
    def answer(self, request: PageRequest) -> PageAnswer:
        return not_found()


class Facts:
    """The one fact that probes ask for."""

    def __init__(self, reason: str) -> None:
        self._reason = reason

    def why_not_serving(self) -> str:
        return self._reason


def statuses(reason: str) -> list[int]:
    pages = ProbePages(cast(AdminStatus, Facts(reason)), Others())
    return [pages.answer(PageRequest("GET", path)).status for path in ("/live", "/ready", "/metrics")]


def test_a_server_whose_store_is_away_lives_and_is_not_ready() -> None:
    assert statuses("") == [200, 200, 404]
    assert statuses("etcd is away") == [200, 503, 404]
