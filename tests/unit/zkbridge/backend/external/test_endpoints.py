"""Tests the version check on a new etcd connection, against a server that reports another version or denies Status."""

import asyncio
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from etcdcore import ServerConfig, start_etcd
from etcdcore.api.admin import maintenance
from etcdcore.client import EtcdError
from etcdcore.config.settings import ETCD_VERSION
from etcdcore.errors import PermissionDenied
from integration.peers.process import free_port
from zkbridge.backend.external.endpoints import VERSION_UNKNOWN, BridgeEndpoints, connect_checked

LIMIT_S = 60


def logged_by_a_read(folder: Path, http_urls: tuple[str, ...] = ()) -> dict[str, dict[str, str]]:
    """Reads one key from a new server, and returns the log lines by event name."""
    url = f"http://127.0.0.1:{free_port()}"

    async def scenario() -> None:
        config = ServerConfig(data_dir=str(folder), listen_client_urls=(url,), listen_client_http_urls=http_urls)
        check = BridgeEndpoints([url], b"/zk/format")
        async with start_etcd(config), connect_checked([url], ("", ""), None, check) as client:
            await client.get("key", timeout_s=LIMIT_S)

    with capture_logs() as lines:
        asyncio.run(scenario())
    return {line["event"]: line for line in lines}


@pytest.fixture
def status_for_root_only(monkeypatch: pytest.MonkeyPatch) -> None:
    """Denies the Status call, as etcd 3.6.4 does for users other than root."""

    async def status(*_: object) -> bytes:
        raise PermissionDenied

    monkeypatch.setattr(maintenance.MaintenanceService, "status", status)


def test_a_version_with_a_known_bug_is_used_with_a_warning(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(maintenance, "ETCD_VERSION", "3.5.21")
    assert (
        "3.5.21 is older than the recommended 3.5.22" in logged_by_a_read(tmp_path)["etcd_version_doubtful"]["reason"]
    )


def test_an_old_version_gets_no_call(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(maintenance, "ETCD_VERSION", "3.4.30")
    with pytest.raises(EtcdError, match=r"3\.4\.30 is too old") as caught:
        logged_by_a_read(tmp_path)
    assert not caught.value.was_sent


@pytest.mark.usefixtures("status_for_root_only")
def test_a_user_who_may_not_call_status_reads_the_version_from_its_page(tmp_path: Path) -> None:
    lines = logged_by_a_read(tmp_path)
    assert lines["etcd_connected"]["version"] == ETCD_VERSION and "etcd_version_doubtful" not in lines


@pytest.mark.usefixtures("status_for_root_only")
def test_without_that_page_the_server_is_used_with_a_warning(tmp_path: Path) -> None:
    lines = logged_by_a_read(tmp_path, (f"http://127.0.0.1:{free_port()}",))
    assert lines["etcd_version_doubtful"]["reason"] == VERSION_UNKNOWN
