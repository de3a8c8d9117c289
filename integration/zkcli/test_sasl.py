"""Runs zkCli with a JAAS file, with the right password and with a wrong one."""

from __future__ import annotations

from pathlib import Path

from integration.peers.servers import ZooKeeperServer
from integration.peers.target import target_class
from integration.zkcli.transcript import ZkCli

MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule"
SETTINGS = {"authProvider.1": "org.apache.zookeeper.server.auth.SASLAuthenticationProvider"}


def cli(folder: Path, server: ZooKeeperServer, password: str) -> ZkCli:
    """Returns a zkCli that logs in as bob. FIPS mode is off, because the Java client offers no DIGEST-MD5 in it."""
    folder.mkdir()
    (folder / "jaas.conf").write_text(f'Client {{ {MODULE} required username="bob" password="{password}"; }};\n')
    file = f"-Djava.security.auth.login.config={folder / 'jaas.conf'}"
    return ZkCli(folder, server.address, [file, "-Dzookeeper.fips-mode=false"])


def test_zkcli_authenticates_as_the_user_of_its_jaas_file(tmp_path: Path) -> None:
    users = tmp_path / "jaas.conf"
    users.write_text(f'Server {{ {MODULE} required user_bob="secret"; }};\n')
    settings = {**SETTINGS, "java.security.auth.login.config": str(users)}
    with target_class()(tmp_path / "server", settings) as server:
        bob = cli(tmp_path / "bob", server, "secret")
        outputs = bob.converse(
            ["create /bobs data sasl:bob:cdrwa", "getAcl /bobs", "get /bobs", "whoami", "quit"]
        ).outputs
        assert outputs[0].text.endswith("Created /bobs\n")
        assert [one.text for one in outputs[1:3]] == ["'sasl,'bob\n: cdrwa\n", "data\n"]
        assert "sasl: bob\n" in outputs[3].text
        stranger = cli(tmp_path / "stranger", server, "wrong").converse(["get /bobs"], last_event="state:AuthFailed")
        assert any("state:AuthFailed" in event for event in stranger.events)
        assert "Insufficient permission : /bobs" in ZkCli(tmp_path / "anonymous", server.address).execute(
            ["get", "/bobs"]
        )
