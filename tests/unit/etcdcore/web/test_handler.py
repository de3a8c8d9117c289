"""Access rules and routing of HTTP requests. Source: etcd server/embed/serve.go, docs/etcd-api.md#gateway."""

import asyncio
import json

import pytest

from etcdcore.config.settings import ServerConfig, TlsConfig
from etcdcore.rpc.calls import MethodTable
from etcdcore.web.handler import WebHandler
from tests.unit.etcdcore.web.fakes import SettableStatus, body_of, make_request, with_handler


@pytest.mark.parametrize(
    ("host", "status"),
    [("good.example", 200), ("good.example:2379", 200), ("evil.example", 421), ("[::1]:2379", 200), ("", 421)],
)
def test_a_plain_connection_must_name_a_host_of_the_whitelist(host: str, status: int) -> None:
    config = ServerConfig(host_whitelist=("good.example", "::1"))

    async def script(handler: WebHandler) -> None:
        response = await handler.handle(make_request("/version", method="GET", headers={"host": host}))
        assert response.status == status
        if status == 421:
            assert f'host "{host.partition(":")[0]}" is not in --host-whitelist'.encode() in await body_of(response)
        response = await handler.handle(make_request("/version", method="GET", headers={"host": host}, is_secure=True))
        assert response.status == 200

    with_handler(MethodTable(), script, config=config)


def test_a_certificate_with_a_name_is_refused_at_the_gateway_while_authentication_is_on() -> None:
    config = ServerConfig(client_tls=TlsConfig(client_cert_auth=True))
    server_status = SettableStatus()

    async def script(handler: WebHandler) -> None:
        async def status(path: str, name: str) -> int:
            return (await handler.handle(make_request(path, is_secure=True, common_name=name))).status

        assert await status("/v3/kv/range", "root") == 501
        server_status.auth = True
        assert await status("/v3/kv/range", "root") == 400
        assert await status("/v3beta/kv/range", "root") == 400
        assert await status("/v3/kv/range", "") == 501
        assert await status("/health", "root") == 405

    with_handler(MethodTable(), script, server_status=server_status, config=config)


def test_pages_of_the_listed_origins_may_read_the_answers() -> None:
    async def script(handler: WebHandler) -> None:
        for origin, allowed in (("http://a", "http://a"), ("http://b", None)):
            headers = {"origin": origin, "host": "x"}
            response = await handler.handle(make_request("/version", method="GET", headers=headers))
            assert response.headers.get("Access-Control-Allow-Origin") == allowed

    with_handler(MethodTable(), script, config=ServerConfig(cors=("http://a",)))


def test_a_preflight_is_answered_whatever_its_path() -> None:
    async def script(handler: WebHandler) -> None:
        response = await handler.handle(make_request("/anything", method="OPTIONS"))
        assert (response.status, await body_of(response)) == (200, b"")
        assert response.headers["Access-Control-Allow-Origin"] == "*"
        assert response.headers["Access-Control-Allow-Headers"] == "accept, content-type, authorization"

    with_handler(MethodTable(), script)


def test_the_paths_of_a_disabled_gateway_are_not_found() -> None:
    async def script(handler: WebHandler) -> None:
        for path in ("/v3/kv/range", "/v3", "/v3beta/kv/range"):
            response = await handler.handle(make_request(path))
            assert (response.status, await body_of(response)) == (404, b"404 page not found\n")

    with_handler(MethodTable(), script, config=ServerConfig(enable_grpc_gateway=False))


@pytest.mark.parametrize(
    ("path", "target"),
    [("/v3", "/v3/"), ("//health", "/health"), ("/a/../v3/x/", "/v3/x/"), ("/./version", "/version")],
)
def test_a_path_that_is_not_normalized_is_redirected(path: str, target: str) -> None:
    async def script(handler: WebHandler) -> None:
        response = await handler.handle(make_request(path))
        assert (response.status, response.headers["Location"]) == (307, target)

    with_handler(MethodTable(), script)


def test_the_version_page_has_etcds_version_and_marks_undecided_ones() -> None:
    server_status = SettableStatus()

    async def script(handler: WebHandler) -> None:
        response = await handler.handle(make_request("/version", method="GET"))
        versions = json.loads(await body_of(response))
        assert versions["etcdserver"].startswith("3.6.")
        assert (versions["etcdcluster"], versions["storage"]) == ("3.6.0", "3.6.0")
        server_status.known_versions = ("", "")
        versions = json.loads(await body_of(await handler.handle(make_request("/version", method="GET"))))
        assert (versions["etcdcluster"], versions["storage"]) == ("not_decided", "unknown")
        response = await handler.handle(make_request("/version"))
        assert (response.status, response.headers["Allow"]) == (405, "GET")

    with_handler(MethodTable(), script, server_status=server_status)


def test_the_debug_variables_are_json() -> None:
    async def script(handler: WebHandler) -> None:
        response = await handler.handle(make_request("/debug/vars", method="GET"))
        assert {"cmdline", "file_descriptor_limit", "memstats"} <= json.loads(await body_of(response)).keys()
        assert (await handler.handle(make_request("/debug/vars"))).status == 405
        assert (await handler.handle(make_request("/debug/pprof/", method="GET"))).status == 404

    with_handler(MethodTable(), script)


def test_a_handlers_tasks_belong_to_the_servers_task_group() -> None:

    async def script(handler: WebHandler) -> None:
        before = asyncio.all_tasks()
        await handler.handle(make_request("/v3/kv/range"))
        assert asyncio.all_tasks() == before

    with_handler(MethodTable(), script)
