"""Tests the SASL settings for clients, from flags and from a zoo.cfg."""

import pytest

from tests.unit.zkbridge.config.test_load import config_of, errors_of
from zkbridge.config.sasl import SaslSettings

BASE = "dataDir=/d\nclientPort=2181\n"
FILE = "java.security.auth.login.config=/jaas.conf\n"
PROVIDER = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n"


def test_a_file_with_users_is_enough() -> None:
    config = config_of(BASE + FILE)
    assert config.sasl == SaslSettings("/jaas.conf", "Server", "", False)
    assert config.acl_schemes == {"digest", "ip", "sasl"}
    assert config_of(jaas_config="/jaas.conf").sasl == config.sasl


@pytest.mark.parametrize("written", ["/jaas.conf", "=/jaas.conf", "file:/jaas.conf", "=file:/jaas.conf"])
def test_the_jaas_path_may_use_javas_prefixes(written: str) -> None:
    config = config_of(f"{BASE}java.security.auth.login.config:{written.replace('=', chr(92) + '=')}")
    assert config.sasl == SaslSettings("/jaas.conf")


def test_the_other_keys_have_their_meaning() -> None:
    config = config_of(
        f"{BASE}{FILE}sasl.serverconfig=Own\nzookeeper.SASLAuthenticationProvider.superPassword=hidden\n"
        "allowSaslFailedClients=true\nsuperUser=a\nsuperUser.1=b\nsuperUser.2=\nletAnySaslUserDoX=guests"
    )
    assert config.sasl == SaslSettings("/jaas.conf", "Own", "hidden", True)
    assert "hidden" not in repr(config)
    rules = config.auth_rules()
    assert (set(rules.sasl_super_users), rules.any_sasl_user) == ({"a", "b"}, "guests")


def test_without_a_jaas_file_sasl_is_disabled_and_its_keys_are_logged() -> None:
    config = config_of(f"{BASE}{PROVIDER}superUser.1=joe\nletAnySaslUserDoX=x")
    assert config.sasl is None
    assert config.acl_schemes == {"digest", "ip", "sasl"}
    assert config.notes[-1] == (
        "zoo.cfg: superUser.1, letAnySaslUserDoX: no effect here: "
        "SASL is disabled, because java.security.auth.login.config is not set"
    )


def test_sasl_can_be_required() -> None:
    """Source: ZooKeeper AuthenticationHelper."""
    both = "enforce.auth.enabled=true\nenforce.auth.schemes=digest\nsessionRequireClientSASLAuth=true"
    assert config_of(f"{BASE}{FILE}{both}").enforced_schemes == {"sasl"}
    assert config_of(f"{BASE}{FILE}{both.replace('Auth=true', 'Auth=no')}").enforced_schemes == {"digest"}
    schemes = "enforce.auth.enabled=true\nenforce.auth.schemes=sasl, ip"
    assert config_of(f"{BASE}{FILE}{schemes}").enforced_schemes == {"sasl", "ip"}
    assert "sessionRequireClientSASLAuth: needs a list of SASL users; give --jaas-config" in errors_of(BASE + both)
