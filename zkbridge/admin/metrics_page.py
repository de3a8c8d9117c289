"""Serves `/metrics`, with the metrics of ZooKeeper's PrometheusMetricsProvider and some that only zkbridge has.

Unlike in ZooKeeper, whole numbers have no decimal point, and a HELP line explains the metric instead of repeating the
metric's name.
"""

from collections.abc import Iterator
from typing import Final, final

from etcdcore.prometheus import CONTENT_TYPE, render
from zkbridge.admin.pages import PageAnswer, PageRequest, Pages, not_found, unserved_method
from zkbridge.admin.status import AdminStatus
from zkbridge.protocol.four_letter import gauges_of
from zkbridge.protocol.monitor import Metric

PATH: Final = "/metrics"
METRICS_PER_PIECE: Final = 20


@final
class MetricsPages(Pages):
    """Serves one server's `/metrics`. `with_process` (metricsProvider.exportJvmInfo) adds the process metrics."""

    def __init__(self, status: AdminStatus, with_process: bool) -> None:
        self._status: Final = status
        self._with_process: Final = with_process

    def answer(self, request: PageRequest) -> PageAnswer:
        if request.path != PATH:
            return not_found()
        refusal = unserved_method(request.method)
        if refusal is not None:
            return refusal
        names = frozenset(request.query.get("name[]", ()))
        return PageAnswer(200, {"Content-Type": CONTENT_TYPE}, self._pieces(names))

    def _pieces(self, names: frozenset[str]) -> Iterator[bytes]:
        summary = self._status.summary()
        metrics: list[Metric] = [*gauges_of(summary), *summary.metrics]
        for first in range(0, len(metrics), METRICS_PER_PIECE):
            yield render([metric.family() for metric in metrics[first : first + METRICS_PER_PIECE]], names).encode()
        yield render(self._status.own_metrics(self._with_process), names).encode()
