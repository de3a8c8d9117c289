"""Runs a Kafka broker that authenticates with SASL and protects its znodes with ACLs."""

from __future__ import annotations

from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError

from integration.peers.kafka import KafkaBroker
from integration.peers.target import target_class

MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule"


def test_a_broker_authenticates_by_its_jaas_file_and_only_it_may_change_its_znodes(tmp_path: Path) -> None:
    """The broker has `zookeeper.set.acl` enabled, and would not start without authentication."""
    login = tmp_path / "jaas.conf"
    login.write_text(
        f'Server {{ {MODULE} required user_kafka="kafka-pw"; }};\n'
        f'Client {{ {MODULE} required username="kafka" password="kafka-pw"; }};\n'
    )
    settings = {
        "java.security.auth.login.config": str(login),
        "authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
    }
    with target_class()(tmp_path / "server", settings) as server:
        broker = KafkaBroker(tmp_path / "broker", 0, server.address, zookeeper_login=login)
        client = KazooClient(server.address, timeout=20)
        try:
            broker.start()
            client.start(timeout=60)
            acls = {(entry.id.scheme, entry.id.id): entry.perms for entry in client.get_acls("/brokers/ids/0")[0]}
            assert acls == {("sasl", "kafka"): 31, ("world", "anyone"): 1}
            with pytest.raises(NoAuthError):
                client.delete("/brokers/ids/0")
        finally:
            broker.child.kill()
            client.stop()
            client.close()
