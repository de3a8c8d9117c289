"""Tests that the server enforces each configured access restriction or refuses to start, wherever it is configured."""

import pytest

from zkbridge.commands.serve import refusal_of_data
from zkbridge.config.load import ConfigError, load_config
from zkbridge.config.table.settings import PROMETHEUS_PROVIDER
from zkbridge.config.table.unused_keys import JVM_TLS_KEYS
from zkbridge.config.table.zoo_keys import KEYS, find_key

TLS = "secureClientPort=2\nssl.keyStore.location=/k\nssl.trustStore.location=/t"
STORE = "ssl.keyStore.location=/k\nssl.trustStore.location=/t"
QUORUM = "standaloneEnabled=false\ninitLimit=5\nsyncLimit=2\nserver.1=127.0.0.1:3:4"
QUORUM_TLS = f"{QUORUM}\nsslQuorum=true"
PEER_TLS = {"peer_cert_file": "/c", "peer_key_file": "/k"}
PEER_AUTH = {**PEER_TLS, "peer_trusted_ca_file": "/t"}
BY_FLAGS = {"initial_cluster": "default=http://127.0.0.1:3"}
JAAS = "java.security.auth.login.config=/jaas"
ENSEMBLE_PROVIDER = "authProvider.1=org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider"
STOPS = None

# Each case has the line, the other lines and flags that it needs, and its effect.
CASES = [
    ("4lw.commands.whitelist=ruok", "", {}, lambda c: c.whitelist == {"ruok", "srvr"}),
    ("admin.enableServer=false", "admin.serverPort=2", {}, lambda c: c.admin is None),
    ("admin.serverAddress=127.0.0.1", "", {}, lambda c: c.admin.host == "127.0.0.1"),
    ("admin.serverAddress=", "admin.serverPort=2", {}, lambda c: c.admin.host == "127.0.0.1"),
    ("admin.forceHttps=true", "", {}, STOPS),
    ("admin.needClientAuth=true", "", {}, STOPS),
    ("allowSaslFailedClients=false", JAAS, {}, lambda c: not c.sasl.keeps_refused),
    ("authProvider=com.example.Own", "", {}, STOPS),
    ("authProvider.1=com.example.Own", "", {}, STOPS),
    ("clientPortAddress=127.0.0.1", "", {}, lambda c: c.client_host == "127.0.0.1"),
    ("clientPortAddress=", "", {}, lambda c: c.client_host == "127.0.0.1"),
    ("DigestAuthenticationProvider.enabled=false", "", {}, lambda c: not c.digest_enabled),
    ("enforce.auth.enabled=true", "enforce.auth.schemes=ip", {}, lambda c: c.enforced_schemes == {"ip"}),
    ("enforce.auth.enabled=yes", "enforce.auth.schemes=ip", {}, STOPS),
    ("enforce.auth.schemes=sasl", "enforce.auth.enabled=true", {}, STOPS),
    ("ensembleAuthName=one", ENSEMBLE_PROVIDER, {}, lambda c: c.ensemble_names == {"one"}),
    ("java.net.preferIPv4Stack=true", "", {}, lambda c: c.client_host == "0.0.0.0"),
    (JAAS, "", {}, lambda c: c.sasl.jaas_path == "/jaas"),
    ("java.security.manager=", "", {}, STOPS),
    ("maxClientCnxns=2", "", {}, lambda c: c.max_client_cnxns == 2),
    ("maxCnxns=2", "", {}, lambda c: c.max_cnxns == 2),
    (
        "metricsProvider.httpHost=127.0.0.1",
        f"metricsProvider.className={PROMETHEUS_PROVIDER}",
        {},
        lambda c: c.metrics.host == "127.0.0.1",
    ),
    ("quorum.auth.enableSasl=true", QUORUM, {}, STOPS),
    ("quorum.auth.enableSasl=true", "", BY_FLAGS, STOPS),
    ("quorum.auth.learnerRequireSasl=true", QUORUM, {}, STOPS),
    ("quorum.auth.serverRequireSasl=true", QUORUM, {}, STOPS),
    ("sasl.serverconfig=Own", JAAS, {}, lambda c: c.sasl.section == "Own"),
    ("secureClientPort=2", STORE, {}, lambda c: c.tls.port == 2),
    ("secureClientPort=2", f"{STORE}\nclientPort=0", {}, lambda c: c.client_port is None),
    ("secureClientPortAddress=127.0.0.1", TLS, {}, lambda c: c.tls.host == "127.0.0.1"),
    ("secureClientPortAddress=", TLS, {}, lambda c: c.tls.host == "127.0.0.1"),
    ("sessionRequireClientSASLAuth=true", JAAS, {}, lambda c: c.enforced_schemes == {"sasl"}),
    ("sessionRequireClientSASLAuth=true", "", {}, STOPS),
    ("ssl.authProvider=own", TLS, {}, STOPS),
    ("ssl.ciphersuites=A", TLS, {}, lambda c: c.tls.cipher_suites == ("A",)),
    ("ssl.clientAuth=need", TLS, {}, lambda c: c.tls.client_auth == "need"),
    ("ssl.clientHostnameVerification=true", TLS, {}, STOPS),
    ("ssl.context.supplier.class=a.B", TLS, {}, STOPS),
    ("ssl.crl=true", TLS, {}, STOPS),
    ("ssl.ocsp=true", TLS, {}, STOPS),
    ("ssl.enabledProtocols=TLSv1.3", TLS, {}, lambda c: c.tls.protocols == ("TLSv1.3",)),
    ("ssl.protocol=TLSv1.3", TLS, {}, lambda c: c.tls.protocols == ("TLSv1.3",)),
    ("ssl.trustStore.location=/t", "secureClientPort=2\nssl.keyStore.location=/k", {}, lambda c: c.tls.trust_store),
    ("sslQuorum=true", QUORUM, PEER_AUTH, lambda c: c.ensemble.listen_peer_urls == ("https://127.0.0.1:3",)),
    ("sslQuorum=true", QUORUM, {}, STOPS),
    ("sslQuorum=true", QUORUM, PEER_TLS, STOPS),
    ("sslQuorum=true", QUORUM, {"peer_auto_tls": "true"}, STOPS),
    ("sslQuorum=true", QUORUM, {"peer_auto_tls": "true", "peer_trusted_ca_file": "/t"}, STOPS),
    ("sslQuorum=true", "", BY_FLAGS, STOPS),
    ("ssl.quorum.crl=true", QUORUM_TLS, PEER_AUTH, STOPS),
    ("ssl.quorum.crl=true", QUORUM_TLS, {**PEER_AUTH, "peer_crl_file": "/r"}, lambda c: c.ensemble.peer_crl_file),
    ("ssl.quorum.ocsp=true", QUORUM_TLS, PEER_AUTH, STOPS),
    ("ssl.quorum.enabledProtocols=TLSv1.3", QUORUM_TLS, PEER_AUTH, STOPS),
    ("ssl.quorum.ciphersuites=A", QUORUM_TLS, PEER_AUTH, STOPS),
    ("ssl.quorum.hostnameVerification=true", QUORUM_TLS, PEER_AUTH, STOPS),
    *((f"{key}=true", TLS, {}, STOPS) for key in JVM_TLS_KEYS),
]


def load(folder, lines="", flags=None, environment=None):
    (folder / "myid").write_text("1")
    (folder / "zoo.cfg").write_text(f"dataDir={folder}\nclientPort=1\n{lines}\n")
    return load_config({"config": str(folder / "zoo.cfg"), **(flags or {})}, environment or {})


@pytest.mark.parametrize("source", ["zoo.cfg", "java.env", "KAFKA_OPTS"])
@pytest.mark.parametrize(("line", "others", "flags", "effect"), CASES, ids=[case[0] for case in CASES])
def test_a_restriction_works_or_stops_the_start(tmp_path, source, line, others, flags, effect):
    name = line.partition("=")[0]
    flag = f"-D{'' if find_key(name).is_bare else 'zookeeper.'}{line}"
    if source == "java.env":
        (tmp_path / source).write_text(f'SERVER_JVMFLAGS="$SERVER_JVMFLAGS {flag}"\n')
    lines = f"{others}\n{line}" if source == "zoo.cfg" else others
    # The second flag shows that the variable is meant for a ZooKeeper server.
    environment = {source: f"-Dzookeeper.maxClientCnxns=9 {flag}"} if source == "KAFKA_OPTS" else {}
    if effect is STOPS:
        with pytest.raises(ConfigError) as refusal:
            load(tmp_path, lines, flags, environment)
        assert name in str(refusal.value) and source in str(refusal.value)
    else:
        assert effect(load(tmp_path, lines, flags, environment))


@pytest.mark.parametrize(
    ("lines", "flags", "cause"),
    [
        ("", {"client_auth": "need"}, "no port uses TLS"),
        (QUORUM, {"peer_client_cert_auth": "true"}, "without TLS"),
        ("", {**BY_FLAGS, **PEER_AUTH}, "without TLS"),
        (QUORUM, {**PEER_TLS, "peer_cert_allowed_cn": "a"}, "without a certificate"),
        (QUORUM, {"peer_auto_tls": "true", "peer_crl_file": "/r"}, "without a certificate"),
    ],
)
def test_a_flag_about_certificates_that_no_port_would_ask_for_stops_the_start(tmp_path, lines, flags, cause):
    with pytest.raises(ConfigError, match=cause):
        load(tmp_path, lines, flags)


def test_every_restricting_key_has_a_case():
    covered = {find_key(case[0].partition("=")[0]) for case in CASES}
    assert [key.name for key in KEYS if key.restricts and key not in covered] == []


def test_a_value_that_leaves_the_admin_server_open_as_on_zookeeper_is_a_warning(tmp_path):
    (warning,) = load(tmp_path, "admin.enableServer=no").warnings
    assert "as in ZooKeeper, write `false`" in warning


def test_a_line_that_zookeeper_ignores_cannot_undo_a_restriction(tmp_path):
    with pytest.raises(ConfigError, match="contradicts line 3"):
        load(tmp_path, "enforce.auth.enabled=true\nzookeeper.enforce.auth.enabled=false")


@pytest.mark.parametrize(
    ("variable", "value", "lines"),
    [
        ("ZOO_ENABLE_AUTH", "yes", ""),
        ("ALLOW_ANONYMOUS_LOGIN", "no", ""),
        ("ZOO_ENABLE_QUORUM_AUTH", "yes", QUORUM),
        ("ZOO_TLS_CLIENT_ENABLE", "true", ""),
        ("ZOO_TLS_QUORUM_ENABLE", "1", QUORUM),
        ("ZOO_ENABLE_ADMIN_SERVER", "no", "admin.serverPort=2"),
        ("ZOO_ADMIN_SERVER_ADDRESS", "127.0.0.1", "admin.serverPort=2"),
        ("ZOO_MAX_CNXNS", "5", ""),
        ("ZOO_CFG_enforce_auth_enabled", "true", ""),
        ("ZOO_CFG_EXTRA", "tickTime=5 sessionRequireClientSASLAuth=true", ""),
        ("ZOOKEEPER_SECURE_CLIENT_PORT", "2182", ""),
        ("ZOOKEEPER_CLIENT_PORT_ADDRESS", "127.0.0.1", ""),
        ("ZOOKEEPER_SSL_QUORUM", "true", QUORUM),
        ("ZOOKEEPER_SSL_CRL", "true", TLS),
        ("ZOOKEEPER_SSL_OCPS", "true", TLS),
        ("ZOOKEEPER_SSL_CIPHER_SUITES", "A", TLS),
        ("ZOOKEEPER_AUTH_PROVIDER_X509", "com.example.Own", ""),
        ("ZOOKEEPER_SESSION_REQUIRE_CLIENT_SASL_AUTH", "true", ""),
    ],
)
def test_a_restriction_in_the_variable_of_an_image_stops_the_start(tmp_path, variable, value, lines):
    with pytest.raises(ConfigError, match=f"^{variable}: restricts access"):
        load(tmp_path, lines, environment={variable: value})


def test_bitnamis_variables_may_name_a_file(tmp_path):
    (tmp_path / "value").write_text("yes\n")
    with pytest.raises(ConfigError, match="ZOO_ENABLE_AUTH_FILE: restricts access"):
        load(tmp_path, environment={"ZOO_ENABLE_AUTH_FILE": str(tmp_path / "value")})


def test_variables_that_restrict_nothing_or_are_met_start(tmp_path):
    environment = {
        "ALLOW_ANONYMOUS_LOGIN": "yes",
        "ZOO_ENABLE_AUTH": "no",
        "ZOO_ENABLE_ADMIN_SERVER": "no",
        "ZOO_TLS_CLIENT_AUTH": "need",
        "ZOO_TLS_QUORUM_ENABLE": "true",
        "ZOO_MAX_CLIENT_CNXNS": "60",
        "ZOO_4LW_COMMANDS_WHITELIST": "srvr, mntr",
        "ZOOKEEPER_CLIENT_PORT": "2181",
        "ZOOKEEPER_CLIENT_PORT_ADDRESS": "0.0.0.0",
        "ZOOKEEPER_SECURE_CLIENT_PORT": "tcp://10.0.0.1:2281",
        "ZOOKEEPER_AUTH_PROVIDER_SASL": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
    }
    assert load(tmp_path, environment=environment).warnings == ()
    lines = f"{JAAS}\nsessionRequireClientSASLAuth=true"
    assert load(tmp_path, lines, environment={"ZOO_ENABLE_AUTH": "yes"}).enforced_schemes == {"sasl"}


@pytest.mark.parametrize(
    "key",
    [
        "ssl.keyStore.type",
        "ssl.trustStore.type",
        "ssl.clientAuth",
        "ssl.crl",
        "ssl.ocsp",
        "ssl.clientHostnameVerification",
        "ssl.context.supplier.class",
        "ssl.enabledProtocols",
        "ssl.ciphersuites",
        "ssl.keyStore.passwordPath",
        "authProvider.1",
        "admin.forceHttps",
        "admin.needClientAuth",
    ],
)
def test_an_empty_value_is_the_same_as_no_line(tmp_path, key):
    config = load(tmp_path, f"{TLS}\n{key}= ")
    assert (config.tls, config.warnings) == (load(tmp_path, TLS).tls, ())


def test_only_a_version_2_folder_with_data_is_refused(tmp_path):
    folder = tmp_path / "version-2"
    folder.mkdir()
    assert refusal_of_data(tmp_path) == ""
    (folder / "currentEpoch").write_text("0")
    assert refusal_of_data(tmp_path) == ""
    (folder / "log.1").write_bytes(b"ZKLG")
    assert "holds the data of a ZooKeeper server" in refusal_of_data(tmp_path)
