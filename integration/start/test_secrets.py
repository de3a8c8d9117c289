"""Tests that zkbridge and etcdcore never reveal a secret.

The tests put a marker string (CANARY) into each secret setting, and search all output for the marker.
"""

import json
import os
import re
import urllib.error
import urllib.request

import pytest
from click.testing import CliRunner

from etcdcore.cli import main as etcd_cli
from etcdcore.cli.subcommands import commands
from etcdcore.config.flags import table
from integration.conformance.client import wire
from integration.conformance.client.raw_client import RawClient
from integration.peers.build import our_python
from integration.peers.process import ChildProcess, ask_four_letters, free_port
from integration.peers.tls import Stores
from tests.digest_md5 import answer
from tests.waiting import wait_until
from zkbridge.admin.commands import COMMANDS
from zkbridge.cli import main
from zkbridge.config.load import ALL_WORDS, load_config
from zkbridge.config.table.flags import FLAGS
from zkbridge.config.table.zoo_keys import KEYS, find_key

CANARY = "c4n4ry"
SECRET = f"u:{CANARY}"
"""The marker string in the `user:digest` form of ZooKeeper's superDigest setting."""
SECRET_KEYS = [key.name for key in KEYS if key.is_secret]
SECRET_FLAGS = [flag for flag in FLAGS if flag.is_secret]
UNKNOWN_KEYS = ["ldap.bindPassword", "vault.token", "ssl.keyStore.pasword", "ssl.keyStore.passwrod", "s3.secretKey"]
ETCD_PAGES = "/debug/vars /metrics /health /livez?verbose /readyz?verbose /version /debug/pprof/cmdline /members"
MALFORMED_LINES = [
    f"ssl.keyStore.password{CANARY}",
    f"ssl.keyStore.password{CANARY}=x",
    f"ssl.keyStore.password=\n{CANARY} {CANARY}",
    f"ssl.keyStore.password: a \\\n  {CANARY}",
    f"#ssl.keyStore.password={CANARY}",
    f"# the old password was {CANARY}",
    f"snapCount=5 ssl.keyStore.password=a {CANARY}",
    f"autopurge.purgeInterval=1\\\nssl.keyStore.password=a {CANARY}",
    f"backup.url=https://user:{CANARY}@example.org/",
    f"{CANARY}==",
    CANARY,
]


def get(port, path, body=None):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", body, timeout=60) as response:
            return response.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.read().decode()
    except OSError:
        return ""


def assert_clean(shown):
    assert {source: re.findall(f".{{0,80}}{CANARY}", text) for source, text in shown.items() if CANARY in text} == {}


def test_a_flag_and_its_key_are_marked_alike():
    assert all(find_key(flag.zoo_key).is_secret == flag.is_secret for flag in FLAGS if flag.zoo_key)
    names = [(key.name, key.is_secret) for key in (*KEYS, *FLAGS, *table.KNOWN.values())]
    assert [name for name, is_secret in names if re.search("(?i)password$|super.?digest", name) and not is_secret] == []


def test_a_running_bridge_shows_no_secret(tmp_path):
    client, secure, admin, metrics, etcd, peer = (free_port() for _ in range(6))
    keys = [*SECRET_KEYS, *UNKNOWN_KEYS]
    jvm_flags = " ".join(f"-Dzookeeper.{key}={SECRET}" for key in keys) + f" -Djavax.net.ssl.keyStorePassword={CANARY}"
    (tmp_path / "jaas.conf").write_text(
        f'Server {{ org.apache.zookeeper.server.auth.DigestLoginModule required user_bob="{CANARY}"; }};'
    )
    (tmp_path / "java.env").write_text(f'JVMFLAGS="{jvm_flags}"\necho "$JVMFLAGS" >&2\nno-such-program {CANARY}\n')
    lines = [f"{key}={value}" for key, value in Stores(tmp_path).settings(secure).items()]
    lines += ["4lw.commands.whitelist=*", "secureClientPortAddress=127.0.0.1", *MALFORMED_LINES]
    lines += [f"{key}={SECRET}" for key in keys]
    (tmp_path / "zoo.cfg").write_text("\n".join(lines))
    flags = ["--data-dir", str(tmp_path / "data"), "--jaas-config", str(tmp_path / "jaas.conf"), "--log-level=debug"]
    for name, port in (("client", client), ("admin", admin), ("metrics", metrics), ("etcd", etcd)):
        flags += [f"--{name}-addr", f"127.0.0.1:{port}"]
    flags += ["--initial-cluster", f"default=http://user:{CANARY}@127.0.0.1:{peer}"]
    for flag in SECRET_FLAGS:
        flags += [f"--{flag.name}={SECRET}", f"--{flag.name}", SECRET]
    environment = {flag.variable: SECRET for flag in SECRET_FLAGS}
    environment |= {"SERVER_JVMFLAGS": jvm_flags, "ZKBRIDGE_ETCD_PASWORD": CANARY, "ZOO_SERVER_PASSWORDS": CANARY}
    config = str(tmp_path / "zoo.cfg")
    command = [*our_python(), "-m", "zkbridge", "serve", "--config", config, *flags]
    server = ChildProcess(command, tmp_path / "log", environment)
    server.spawn()
    try:
        wait_until(lambda: not server.is_running() or "Mode:" in ask_four_letters(client, "srvr"), 120, "it serves")
        assert server.is_running(), server.log_tail()
        session = RawClient(client)
        session.connect()
        session.add_auth("digest", f"bob:{CANARY}".encode())
        session.send(wire.SASL, wire.buffer(b""))
        session.send(wire.SASL, wire.buffer(answer(session.reply().body[4:], "bob", CANARY)))
        assert session.reply().error == 0
        shown = {word: ask_four_letters(client, word) for word in ALL_WORDS - {"stmk"}}
        shown |= {name: get(admin, f"/commands/{name}") for command in COMMANDS for name in command.names}
        shown |= {path: get(etcd, path) for path in ETCD_PAGES.split()}
        shown["metrics port"] = get(metrics, "/metrics")
        session.drop()
    finally:
        server.terminate()
    shown["log"] = server.log_text()
    checked = CliRunner().invoke(main, ["config", "check", config, *flags], env=environment)
    shown["config check"] = checked.output
    shown["repr"] = repr(load_config({"config": config, "data_dir": "d"}, {**os.environ, **environment}))
    assert_clean(shown)
    assert checked.exit_code == 0 and "ssl.quorum.keyStore.password=***" in checked.output
    assert "\n4lw.commands.whitelist=*\n" in json.loads(shown["icfg"])["initial_configuration"]
    assert "--super-digest=***" in json.loads(shown["/debug/vars"])["cmdline"]
    assert "zkbridge_starts" in shown["log"] and "znode_count" in shown["metrics port"]


def test_a_running_etcdcore_shows_no_secret(tmp_path):
    port, peer = free_port(), free_port()
    url, peer_url = (f"http://user:{CANARY}@127.0.0.1:{number}" for number in (port, peer))
    flags = ["--data-dir", str(tmp_path / "data"), "--log-level=debug", "--enable-pprof"]
    flags += ["--listen-client-urls", url, "--listen-peer-urls", peer_url, "-initial-advertise-peer-urls", peer_url]
    flags += [word for flag in table.FLAGS.values() if flag.is_secret for word in (f"-{flag.name}", CANARY)]
    environment = {"ETCD_ADVERTISE_CLIENT_URLS": url, "ETCD_ROOT_PASSWORD": CANARY, "ETCD_DISCOVERY_PASWORD": CANARY}
    server = ChildProcess([*our_python(), "-m", "etcdcore", *flags], tmp_path / "log", environment)
    server.spawn()
    try:
        wait_until(lambda: not server.is_running() or '"true"' in get(port, "/health"), 120, "it serves")
        assert server.is_running(), server.log_tail()
        shown = {path: get(port, path) for path in ETCD_PAGES.split()}
        user = json.dumps({"name": "bob", "password": CANARY}).encode()
        shown |= {path: get(port, path, user) for path in ("/v3/auth/user/add", "/v3/auth/authenticate")}
    finally:
        server.terminate()
    assert_clean({**shown, "log": server.log_text()})
    assert "***" in json.loads(shown["/debug/vars"])["cmdline"] and "ETCD_ROOT_PASSWORD=***" in server.log_text()


@pytest.mark.parametrize(
    "words",
    [
        "serve --key-store-pasword=X",
        "serve --key-store-passwordX",
        "serve --key-store-password:X",
        "serve -key-store-password=X",
        "serve --key-store-password a X",
        "serve key-store-password=X",
        "serve --prefix --key-store-password X",
        "serve --log-level --etcd-password=X",
        "serve --super-digest X",
        "serve -Dzookeeper.ssl.keyStore.password=X",
        "serve --etcd-endpoints http://user:X@127.0.0.1:1",
        "serve --etcd-endpoints user:X@127.0.0.1:1",
        "--etcd-password=X serve",
        "etcd-password=X",
        "config check zoo.cfg --etcd-password a X",
        "copy --from http://user:X@127.0.0.1:1 --to d",
        "etcd-setup --etcd-endpoints 127.0.0.1:1 --bridge-password a X",
    ],
)
def test_an_error_in_the_command_line_shows_no_secret(words, tmp_path):
    # The variable makes sure that no server starts.
    environment = {"ZKBRIDGE_DATA_DIR": str(tmp_path), "ZKBRIDGE_TICK_TIME": "0"}
    result = CliRunner().invoke(main, words.replace("X", CANARY).split(), env=environment)
    assert result.exit_code != 0 and "Error: " in result.output and CANARY not in result.output


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("zoo.cfg", "tickTime=5 ssl.keyStore.password=a X"),
        ("zoo.cfg", "DigestAuthenticationProvider.superDigest=X"),
        ("zoo.cfg", "server.1=h:1:2\\\nssl.keyStore.password=X"),
        ("zoo.cfg", "ssl.keyStore.password=\\uX"),
        ("zoo.cfg", "etcdAddress=user:X@127.0.0.1:1"),
        ("java.env", 'JVMFLAGS="-Dzookeeper.ssl.keyStore.password=a X -X -Dzookeeper.ssl.crl=true"'),
        ("java.env", "JVMFLAGS=-Dzookeeper.ssl.crl=true -Dzookeeper.ssl.keyStore.password=X"),
        ("java.env", "JVMFLAGS=-Dzookeeper.ssl.crl=true -Dzookeeper.ssl.keyStore.password=a(X"),
        ("jaas.conf", 'Server { a.B required user_bob="X; };'),
        ("jaas.conf", "Server { a.B required user_bob=a X; };"),
        ("jaas.conf", "Server { a.B required user_bob=a X=; };"),
        ("jaas.conf", "Server { a.B required user_bob=a;X b; };"),
    ],
)
def test_an_error_in_a_file_shows_no_secret(name, text, tmp_path):
    path = tmp_path / "zoo.cfg"
    path.write_text(f"dataDir={tmp_path}\nclientPort=1\njava.security.auth.login.config={tmp_path}/jaas.conf\n")
    with (tmp_path / name).open("a") as file:
        file.write(text.replace("X", CANARY))
    for words in (["serve", "--config"], ["config", "check"]):
        result = CliRunner().invoke(main, [*words, str(path)])
        assert result.exit_code == 1 and result.output and CANARY not in result.output


@pytest.mark.parametrize(
    "words",
    ["--discovery-passwordX", "--discovery-password a X", "--listen-peer-urls http://u:X@h", "---discovery-password=X"],
)
def test_an_error_in_etcdcores_command_line_shows_no_secret(words, capsys):
    assert etcd_cli.serve(words.replace("X", CANARY).split()) != 0
    assert CANARY not in capsys.readouterr().err
    result = CliRunner().invoke(commands, ["gateway", "start", *words.replace("X", CANARY).split()])
    assert result.exit_code == 2 and CANARY not in result.output


@pytest.mark.parametrize("value", ['"X', "*X", "[X]", "X: X", "@X"])
def test_an_error_in_etcdcores_file_shows_no_secret(value, tmp_path, capsys):
    path = tmp_path / "etcd.yaml"
    text = f"discovery-config:\n  client:\n    auth:\n      password: {value}\nheartbeat-interval: 0\n"
    path.write_text(text.replace("X", CANARY))
    assert etcd_cli.serve(["--config-file", str(path)]) == 1
    assert CANARY not in capsys.readouterr().err
