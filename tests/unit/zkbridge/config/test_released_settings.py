"""Every zoo.cfg line that release 7274204 accepted is still accepted, with the same meaning."""

import pytest

from zkbridge.config.check import report_of
from zkbridge.config.load import build_config, load_config
from zkbridge.config.table.key import Outcome
from zkbridge.config.table.settings import PROMETHEUS_PROVIDER
from zkbridge.config.table.zoo_keys import KEYS
from zkbridge.config.zoo_cfg import read_zoo_cfg

BASE = "dataDir=d\nclientPort=1\n"
NUMBERS = {
    "tickTime": "tick_time_ms",
    "clientPort": "client_port",
    "clientPortListenBacklog": "client_backlog",
    "minSessionTimeout": "min_session_timeout_ms",
    "maxSessionTimeout": "max_session_timeout_ms",
    "maxClientCnxns": "max_client_cnxns",
    "maxCnxns": "max_cnxns",
    "globalOutstandingLimit": "global_outstanding_limit",
    "jute.maxbuffer": "jute_maxbuffer",
    "nio.sessionlessCnxnTimeout": "sessionless_timeout_ms",
    "znode.container.checkIntervalMs": "container_check_interval_ms",
    "znode.container.maxPerMinute": "container_max_per_minute",
    "znode.container.maxNeverUsedIntervalMs": "container_max_never_used_ms",
}
BOOLEANS = {
    "extendedTypesEnabled": "extended_types",
    "reconfigEnabled": "reconfig_enabled",
    "DigestAuthenticationProvider.enabled": "digest_enabled",
}


def config_of(lines):
    return build_config({}, read_zoo_cfg(BASE + lines))


@pytest.mark.parametrize("key", NUMBERS)
def test_a_number_may_be_hexadecimal(key):
    for text in ("0x1f40", "0X1F40"):
        config = config_of(f"{key}={text}")
        assert (getattr(config, NUMBERS[key]), config.warnings) == (8000, ())


@pytest.mark.parametrize("key", BOOLEANS)
def test_a_boolean_may_be_yes_or_no(key):
    for text, expected in (("yes", True), ("YES", True), ("True", True), ("no", False), ("No", False)):
        config = config_of(f"{key}={text}")
        assert (getattr(config, BOOLEANS[key]), config.warnings) == (expected, ())


def test_a_maximum_session_timeout_of_zero_means_twenty_ticks():
    assert config_of("tickTime=100\nmaxSessionTimeout=0").max_session_timeout_ms == 2000
    assert build_config({"data_dir": "d", "max_session_timeout": "0"}, None).max_session_timeout_ms == 40_000


@pytest.mark.parametrize(
    "line",
    [
        "standaloneEnabled=false",
        "standaloneEnabled=no",
        "standaloneEnabled=1",
        "audit.enable=true",
        "zookeeper.audit.enable=TRUE",
        "admin.portUnification=true",
        "metricsProvider.className=com.example.OwnProvider",
        "metricsProvider.httpPort=none",
        "metricsProvider.httpsPort=7001",
        "metricsProvider.ssl.keyStore.location=/k",
        "secureClientPortAddress=127.0.0.1",
        "initLimit=5s",
        "syncLimit=99999999999",
        "quorumListenOnAllIPs=1",
        "multiAddress.enabled=1",
        "autopurge.purgeInterval=1h",
        "localSessionsEnabled=1",
        "electionAlg=2",
        "peerType=voter",
        "serverCnxnFactory=a.B",
        "watchManagerName=a.B",
    ],
)
def test_a_line_without_an_effect_starts_a_standalone_server_with_a_warning(line):
    config = config_of(line)
    (warning,) = config.warnings
    assert warning.startswith(f"zoo.cfg: {line.partition('=')[0]}: ") and "has no effect" in warning
    assert (config.ensemble, config.admin, config.metrics, config.tls) == (None, None, None, None)
    checked = report_of(read_zoo_cfg(BASE + line), "zoo.cfg", {}, None).lines[-1]
    assert checked.outcome is Outcome.IGNORED and warning.endswith(checked.reason)


def test_no_value_of_a_key_without_an_effect_is_refused():
    names = [key.name for key in KEYS if key.outcome is Outcome.NO_EFFECT and not key.name.endswith(".N")]
    assert len(names) > 100
    assert config_of("\n".join(f"{name}=?" for name in names)).client_port == 1


def test_the_port_of_a_listener_that_stays_closed_is_not_checked():
    config = config_of("admin.enableServer=false\nadmin.serverPort=-1\nmetricsProvider.httpPort=-1")
    assert (config.admin, config.metrics) == (None, None)


def test_https_only_metrics_get_no_plaintext_port():
    lines = f"metricsProvider.className={PROMETHEUS_PROVIDER}\nmetricsProvider.httpsPort=7001"
    assert config_of(lines).metrics is None
    assert config_of(f"{lines}\nmetricsProvider.httpPort=7002").metrics.port == 7002


def test_myid_is_not_read_without_server_lines(tmp_path):
    (tmp_path / "myid").write_text("")
    (tmp_path / "zoo.cfg").write_text(f"dataDir={tmp_path}\nclientPort=1\n")
    assert load_config({"config": str(tmp_path / "zoo.cfg")}).server_id == 1
