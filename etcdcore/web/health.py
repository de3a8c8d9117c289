"""Serves the health checks `/health`, `/livez` and `/readyz`.

`/health` checks the alarms, the leader and a read, and answers in JSON. The other two run a list of named checks, or
one of them under `/livez/<check>`. They answer `ok`, or list the results if a check failed.
Source: etcd server/etcdserver/api/etcdhttp/health.go.

etcd exits when its disk is full. This server refuses writes instead, and `/health` then reports the alarm NOSPACE.
"""

from collections.abc import Sequence
from typing import Final, final

from etcdcore.logs.logger import get_logger
from etcdcore.rpc.http import HttpRequest, HttpResponse
from etcdcore.web.gateway.json_write import quote
from etcdcore.web.pages import TEXT, method_not_allowed, not_found, plain_error
from etcdcore.web.status import ALARM_CORRUPT, ALARM_NOSPACE, ServerStatus

_log = get_logger()

_ALARM_NAMES: Final = {ALARM_NOSPACE: "NOSPACE", ALARM_CORRUPT: "CORRUPT"}

SERIALIZABLE_READ: Final = "serializable_read"
LINEARIZABLE_READ: Final = "linearizable_read"
DATA_CORRUPTION: Final = "data_corruption"
NON_LEARNER: Final = "non_learner"
CHECKS: Final[dict[str, tuple[str, ...]]] = {
    "livez": (SERIALIZABLE_READ,),
    "readyz": (DATA_CORRUPTION, SERIALIZABLE_READ, LINEARIZABLE_READ, NON_LEARNER),
}


@final
class HealthCounts:
    """Counts the results of health checks, for `/metrics`."""

    __slots__ = ("checks", "failures", "results", "successes")

    def __init__(self) -> None:
        self.successes = 0
        self.failures = 0
        self.checks: Final[dict[tuple[str, str, str], int]] = {}
        """How often each health check has passed or failed. Example key: ("readyz", check name, "success")."""
        self.results: Final[dict[tuple[str, str], int]] = {}
        """The latest result of each health check: 1 if it passed, else 0. Example key: ("readyz", check name)."""

    def record(self, kind: str, check: str, has_passed: bool) -> None:
        ended = (kind, check, "success" if has_passed else "error")
        self.checks[ended] = self.checks.get(ended, 0) + 1
        self.results[kind, check] = int(has_passed)


@final
class HealthPages:
    def __init__(self, status: ServerStatus) -> None:
        self._status: Final = status
        self.counts: Final = HealthCounts()

    async def health(self, request: HttpRequest) -> HttpResponse:
        if request.method != "GET":
            return method_not_allowed()
        is_serializable = request.query.get("serializable", [""])[0] == "true"
        reason = await self._why_unhealthy(request.query.get("exclude", ()), is_serializable)
        if not reason:
            self.counts.successes += 1
            return HttpResponse(200, {"Content-Type": TEXT}, b'{"health":"true","reason":""}')
        self.counts.failures += 1
        _log.warning("health_check_failed", reason=reason)
        return plain_error(503, f'{{"health":"false","reason":{quote(reason)}}}')

    async def _why_unhealthy(self, excluded: Sequence[str], is_serializable: bool) -> str:
        full_disk = (ALARM_NOSPACE,) if self._status.is_disk_full() else ()
        for alarm in self._status.alarms() + full_disk:
            name = _ALARM_NAMES.get(alarm, "UNKNOWN")
            if name not in excluded:
                return f"ALARM {name}"
        if not is_serializable and not self._status.has_leader():
            return "RAFT NO LEADER"
        error = await self._status.check_read(is_serializable)
        return "" if error is None else f"RANGE ERROR:{error}"

    async def checks(self, request: HttpRequest) -> HttpResponse:
        """Serves `/livez` and `/readyz`. A path such as `/readyz/<check>` runs only the named check."""
        kind, slash, only = request.path[1:].partition("/")
        names: Sequence[str] = CHECKS[kind]
        if slash:
            if only not in names:
                return not_found()
            names = (only,)
        if request.method != "GET":
            return method_not_allowed()
        if not slash:
            excluded = request.query.get("exclude", ())
            names = [name for name in names if name not in excluded]
        report = ""
        has_passed = True
        for name in names:
            failure = await self._run(name)
            self.counts.record(kind, name, not failure)
            report += f"[-]{name} failed: {failure}\n" if failure else f"[+]{name} ok\n"
            has_passed = has_passed and not failure
        if not has_passed:
            _log.error("health_check_failed", path=request.path, reason=report)
            return plain_error(503, report)
        headers = {"Content-Type": TEXT, "X-Content-Type-Options": "nosniff"}
        return HttpResponse(200, headers, f"{report if 'verbose' in request.query else ''}ok\n".encode())

    async def _run(self, check: str) -> str:
        """Runs one named check. Returns the reason of its failure, or "" if it passed."""
        if check == DATA_CORRUPTION:
            return "alarm activated: CORRUPT" if ALARM_CORRUPT in self._status.alarms() else ""
        if check == NON_LEARNER:
            return "not supported for learner" if self._status.is_learner() else ""
        error = await self._status.check_read(check == SERIALIZABLE_READ)
        return "" if error is None else str(error)
