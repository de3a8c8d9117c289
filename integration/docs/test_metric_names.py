"""Tests that the metrics in the documentation's tables and alert rules match the metrics that the servers export."""

import re
from urllib.error import HTTPError
from urllib.request import urlopen

import pytest
import yaml

from etcdcore.proxy.counts import ProxyCounts
from integration.docs.pages import ROOT, read_page
from integration.peers.process import free_port
from integration.peers.quorum import OurMember, Quorum
from integration.peers.servers import Bridge
from tests.waiting import wait_until

NOT_OURS = {"absent", "by", "changes", "group_left", "increase", "job", "max", "offset", "on", "rate", "up"}
"""Words in the alert rules that are not our metrics: PromQL's own words, and names that Prometheus adds."""


def metrics_settings(port):
    return {
        "metricsProvider.className": "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
        "metricsProvider.httpHost": "127.0.0.1",
        "metricsProvider.httpPort": str(port),
    }


class MonitoredMember(OurMember):
    """An ensemble member with a metrics port of its own."""

    def __init__(self, folder, server_id, members, settings, port):
        self.metrics_port = free_port()
        super().__init__(folder, server_id, members, {**settings, **metrics_settings(self.metrics_port)}, port)


def table_rows(page, heading):
    """Returns each metric in the first column of the table under a heading, with the text of its second column."""
    section = (ROOT / "docs" / page).read_text(encoding="utf-8").partition(f"# {heading}\n")[2].partition("\n#")[0]
    rows = re.findall(r"^\| (`.*?) \| (.*?) \|", section, re.MULTILINE)
    assert rows, f"{page} has a table under {heading!r}"
    return {name: second for first, second in rows for name in re.findall(r"`(\w+)`", first)}


def names_in_alerts(page):
    (block,) = (block for block in read_page(ROOT / "docs" / page).blocks if block.file_name.endswith("alerts.yml"))
    expressions = " ".join(rule["expr"] for group in yaml.safe_load(block.text)["groups"] for rule in group["rules"])
    return set(re.findall(r"\b[a-z]\w*", re.sub(r"\{.*?\}", "", expressions))) - NOT_OURS


def fetch(port, path):
    try:
        with urlopen(f"http://127.0.0.1:{port}{path}", timeout=30) as response:
            return response.status, response.read().decode()
    except HTTPError as error:
        with error:
            return error.code, error.read().decode()


def exported(port):
    """Returns the names of the families and of the samples on a metrics port."""
    return set(re.findall(r"^(?:# TYPE )?(\w+)", fetch(port, "/metrics")[1], re.MULTILINE))


@pytest.fixture(scope="module")
def standalone_names(tmp_path_factory):
    port = free_port()
    with Bridge(tmp_path_factory.mktemp("standalone"), metrics_settings(port)):
        return exported(port)


def test_a_standalone_server_exports_the_main_metrics_and_those_of_the_alerts(standalone_names):
    assert table_rows("monitoring.md", "Main metrics").keys() <= standalone_names
    assert names_in_alerts("monitoring.md") <= standalone_names


def test_each_role_exports_its_documented_metrics_and_a_lost_quorum_shows(standalone_names, tmp_path):
    page = "ensemble-monitoring.md"
    roles = table_rows(page, "Ensemble metrics")
    general = table_rows(page, "General metrics that matter in an ensemble").keys()
    quorum = Quorum(MonitoredMember, tmp_path, 3, observers=1)

    def has_documented_metrics(role):
        names = exported(quorum.with_mode(role).metrics_port)
        documented = {name for name, where in roles.items() if where in ("all", role)}
        return names - standalone_names == documented and general <= names

    with quorum:
        for role in ("leader", "follower", "observer"):
            wait_until(lambda role=role: has_documented_metrics(role), 60, f"the {role} exports the documented metrics")
        assert names_in_alerts(page) <= standalone_names | roles.keys()

        follower = quorum.with_mode("follower")
        (survivor,) = (member.metrics_port for member in quorum.members[:2] if member is not follower)
        follower.child.kill()
        wait_until(lambda: "leader_uptime" not in exported(survivor), 60, "the leader steps down")
        wait_until(lambda: fetch(survivor, "/ready")[0] == 503, 60, "the survivor is not ready")
        assert "\netcd_server_has_leader 0\n" in fetch(survivor, "/metrics")[1]


def test_the_proxy_exports_the_documented_metrics_with_their_types():
    kinds = {family.name: family.kind for family in ProxyCounts().families()}
    assert table_rows("etcd-proxies.md", "Health and metrics") == kinds
