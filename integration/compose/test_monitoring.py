"""Tests docker/compose/monitoring.yaml: Prometheus scrapes zkbridge, and every query of the dashboard returns data.

Grafana is not started, because its image cannot be rebuilt from packages on a machine without a registry. Only
Grafana's configuration is checked.
"""

from __future__ import annotations

import json
import urllib.parse
import urllib.request
from collections.abc import Iterator
from typing import Any

import pytest
import yaml

from integration.compose.clients import TIMEOUT_S, zookeeper
from integration.compose.harness.engine import Engine
from integration.compose.harness.images import PROMETHEUS, provide
from integration.compose.harness.project import COMPOSE_FILES, Project, project
from integration.peers.process import free_port
from tests.waiting import wait_until

PORT = free_port()
PROMETHEUS_PORT = free_port()
MONITORING = COMPOSE_FILES / "monitoring"
DASHBOARD = json.loads((MONITORING / "dashboards" / "zkbridge.json").read_text())
QUERIES = [(panel["title"], target["expr"]) for panel in DASHBOARD["panels"] for target in panel["targets"]]


@pytest.fixture(scope="module")
def monitored(engine: Engine, product: str) -> Iterator[Project]:
    environment = {
        "ZKBRIDGE_IMAGE": product,
        "PROMETHEUS_IMAGE": provide(engine, PROMETHEUS),
        "ZKBRIDGE_PORT": str(PORT),
        "PROMETHEUS_PORT": str(PROMETHEUS_PORT),
    }
    with project(engine, COMPOSE_FILES / "monitoring.yaml", environment) as made:
        made.up("bridge", "prometheus")
        with zookeeper(PORT) as client:
            client.create("/work", b"", ephemeral=True)
            for number in range(200):
                client.set("/work", b"%d" % number)
                client.get("/work")
        yield made


def _ask(path: str, **parameters: str) -> Any:
    url = f"http://127.0.0.1:{PROMETHEUS_PORT}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
    try:
        with urllib.request.urlopen(url, timeout=30) as answer:
            return json.load(answer)["data"]
    except OSError:
        # Prometheus does not listen yet.
        return None


def test_prometheus_reaches_the_bridge(monitored: Project) -> None:
    def is_up() -> bool:
        found = _ask("targets")
        return found is not None and [target["health"] for target in found["activeTargets"]] == ["up"]

    wait_until(is_up, TIMEOUT_S, f"the bridge is up in Prometheus: {_ask('targets')}")


@pytest.mark.parametrize(("panel", "query"), QUERIES)
def test_each_dashboard_query_returns_data(monitored: Project, panel: str, query: str) -> None:
    def has_data() -> bool:
        found = _ask("query", query=query)
        return bool(found and found["result"])

    wait_until(has_data, TIMEOUT_S, f"{panel}: {query} finds something")


def test_the_grafana_configuration_is_consistent(monitored: Project) -> None:
    (source,) = yaml.safe_load((MONITORING / "provisioning/datasources/prometheus.yaml").read_text())["datasources"]
    (provider,) = yaml.safe_load((MONITORING / "provisioning/dashboards/zkbridge.yaml").read_text())["providers"]
    services = yaml.safe_load((COMPOSE_FILES / "monitoring.yaml").read_text())["services"]
    assert source["url"] == "http://prometheus:9090"
    mounted = [volume.split(":")[1] for volume in services["grafana"]["volumes"]]
    assert provider["options"]["path"] in mounted
    assert {panel["datasource"]["uid"] for panel in DASHBOARD["panels"]} == {source["uid"]}
