"""What flags and a zoo.cfg say of SASL for clients."""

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
def test_the_file_is_named_as_java_has_it_named(written: str) -> None:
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


def test_without_the_file_nobody_authenticates_and_a_line_says_so() -> None:
    config = config_of(f"{BASE}{PROVIDER}superUser.1=joe\nletAnySaslUserDoX=x")
    assert config.sasl is None
    assert config.acl_schemes == {"digest", "ip", "sasl"}
    assert config.notes[-1] == (
        "zoo.cfg: superUser.1, letAnySaslUserDoX: no effect here: no java.security.auth.login.config names the users "
        "of SASL"
    )


def test_sasl_can_be_demanded() -> None:
    """Source: ZooKeeper AuthenticationHelper."""
    both = "enforce.auth.enabled=true\nenforce.auth.schemes=digest\nsessionRequireClientSASLAuth=true"
    assert config_of(f"{BASE}{FILE}{both}").enforced_schemes == {"sasl"}
    assert config_of(f"{BASE}{FILE}{both.replace('Auth=true', 'Auth=no')}").enforced_schemes == {"digest"}
    schemes = "enforce.auth.enabled=true\nenforce.auth.schemes=sasl, ip"
    assert config_of(f"{BASE}{FILE}{schemes}").enforced_schemes == {"sasl", "ip"}
    assert "sessionRequireClientSASLAuth: nobody says who the users are; give --jaas-config" in errors_of(BASE + both)
