"""Tests the gRPC health service."""

from etcdcore.api.admin.health import HealthService, add_health
from etcdcore.errors import INTERNAL, NOT_FOUND
from etcdcore.pb.health_pb2 import HealthCheckRequest, HealthCheckResponse
from etcdcore.rpc.calls import CallListener, MethodTable, StreamMethod, UnaryMethod
from tests.unit.etcdcore.api.harness import FakeCall

SERVING, NOT_SERVING, SERVICE_UNKNOWN = (
    HealthCheckResponse.SERVING,
    HealthCheckResponse.NOT_SERVING,
    HealthCheckResponse.SERVICE_UNKNOWN,
)


def _check(service: HealthService, request: bytes) -> FakeCall:
    table, call = MethodTable(), FakeCall()
    add_health(table, service)
    method = table.methods["/grpc.health.v1.Health/Check"]
    assert isinstance(method, UnaryMethod)
    method.call(request, call)
    return call


def _watch(service: HealthService, name: str) -> tuple[FakeCall, CallListener]:
    table, call = MethodTable(), FakeCall()
    add_health(table, service)
    method = table.methods["/grpc.health.v1.Health/Watch"]
    assert isinstance(method, StreamMethod)
    call.listener = method.open(call)
    call.listener.message_received(HealthCheckRequest(service=name).SerializeToString())
    return call, call.listener


def _statuses(call: FakeCall) -> list[int]:
    return [HealthCheckResponse.FromString(message).status for message in call.sent]


def test_the_status_is_serving_until_it_is_changed() -> None:
    service = HealthService()
    assert _statuses(_check(service, b"")) == [SERVING]
    service.set_serving("", False)
    assert _statuses(_check(service, b"")) == [NOT_SERVING]


def test_checking_an_unknown_service_fails_with_not_found() -> None:
    call = _check(HealthService(), HealthCheckRequest(service="x").SerializeToString())
    assert call.status is not None and (call.status.code, call.status.text) == (NOT_FOUND, "unknown service")


def test_a_malformed_request_is_an_internal_error() -> None:
    call = _check(HealthService(), b"\xff")
    assert call.status is not None and call.status.code == INTERNAL


def test_a_watcher_receives_each_change_once_until_it_cancels() -> None:
    service = HealthService()
    call, listener = _watch(service, "")
    service.set_serving("", True)
    service.set_serving("", False)
    service.set_serving("other", False)
    assert _statuses(call) == [SERVING, NOT_SERVING]
    listener.call_cancelled()
    service.set_serving("", True)
    assert len(call.sent) == 2


def test_a_service_can_be_watched_before_it_is_registered() -> None:
    service = HealthService()
    call, _ = _watch(service, "later")
    service.set_serving("later", True)
    assert _statuses(call) == [SERVICE_UNKNOWN, SERVING]


def test_a_blocked_watcher_receives_only_the_latest_status() -> None:
    service = HealthService()
    call, listener = _watch(service, "")
    call.is_writable = False
    service.set_serving("", False)
    service.set_serving("", True)
    service.set_serving("", False)
    call.is_writable = True
    listener.writable()
    assert _statuses(call) == [SERVING, NOT_SERVING]
