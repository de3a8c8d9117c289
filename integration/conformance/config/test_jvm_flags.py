"""Tests how JVM flags are split, which flag takes precedence, and how the flags affect clients.

The reference is a real JVM that runs ZooKeeper's parser. ZooKeeper's jar has no start scripts, so LAUNCHER imitates how
bin/zkEnv.sh and bin/zkServer.sh handle the flags.
"""

import os
import subprocess
from pathlib import Path

import pytest

from integration.conformance.client import wire
from integration.conformance.client.raw_client import RawClient, create_body
from integration.conformance.config.config_files import ConfigFile, Started, Written
from integration.peers import maven
from integration.peers.requirements import require_java
from integration.peers.servers import ZOOKEEPER_JARS
from zkbridge.config.load import read_settings

LAUNCHER = """
ZOOCFGDIR=$1 java=$2
shift 2
for name in zookeeper-env.sh java.env; do test ! -f "$ZOOCFGDIR/$name" || . "$ZOOCFGDIR/$name"; done
exec "$java" $SERVER_JVMFLAGS $JVMFLAGS "$@"
"""
BASE = "dataDir={data}\nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n"
REQUIRE_AUTH = -124
SOURCES = ("JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "SERVER_JVMFLAGS", "JVMFLAGS", "_JAVA_OPTIONS", "zoo.cfg")


def test_every_setting_has_the_value_that_zookeeper_would_read(tmp_path):
    # Each pair of sources competes for one key.
    pairs = [(one, other) for one in SOURCES for other in SOURCES if one < other]
    texts = dict.fromkeys(SOURCES, "")
    for number, pair in enumerate(pairs):
        for source in pair:
            line = f"superUser.{number}={source}"
            texts[source] += f"{line}\n" if source == "zoo.cfg" else f"-Dzookeeper.{line} "
    lines = texts.pop("zoo.cfg") + "jute.maxbuffer=2000\nzookeeper.superUser.prefixed=file\n"
    texts["JAVA_TOOL_OPTIONS"] += """-Dzookeeper.superUser.tool="a b"'c"'\\d"""
    texts["JDK_JAVA_OPTIONS"] += f"""'-Dzookeeper.superUser.jdk=a b\\c' @{tmp_path}/arguments"""
    texts["_JAVA_OPTIONS"] += "-Dzookeeper.superUser.last='a b'"
    texts["JVMFLAGS"] += "-Djute.maxbuffer=3000\t-Dzookeeper.superUser.prefixed=flag\n-Dzookeeper.superUser.empty"
    texts["JVMFLAGS"] += """ -Dzookeeper.superUser.a=a\\b -Dzookeeper.superUser.b=it's -Dzookeeper.superUser.c="c=d\""""
    more = {
        "zookeeper-env.sh": 'JVMFLAGS="$JVMFLAGS -Dzookeeper.superUser.script=first"\nSHARED=shared',
        "java.env": 'export JVMFLAGS="$JVMFLAGS -Dzookeeper.superUser.script=$SHARED"',
        "arguments": "# -Dzookeeper.superUser.no=1\n"
        '-Dzookeeper.superUser.d="a \\\\ \\\n  #b" -Dzookeeper.superUser.e=a\\b',
    }
    written = Written(ConfigFile(BASE + lines, more=more), tmp_path)
    jars = maven.classpath(maven.install_jars("zookeeper", ZOOKEEPER_JARS))
    program = Path(__file__).with_name("ShowProperties.java")
    command = ["bash", "-c", LAUNCHER, "bash", tmp_path, require_java(), "-cp", jars, program, written.path]
    environment = {**os.environ, **texts}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)
    properties = dict(line.partition("=")[::2] for line in done.stdout.splitlines())
    read = [name for name in properties if name.startswith(("zookeeper.superUser", "jute."))]
    assert len(read) == len(pairs) + 12, done.stderr
    settings = read_settings(str(written.path), environment)[0].settings
    ours = {name: value for name, value in settings.items() if name.startswith(("superUser", "jute."))}
    assert ours == {name.removeprefix("zookeeper."): properties[name] for name in read}


@pytest.mark.parametrize("kind", ["bridge", "zookeeper"])
def test_java_env_can_require_sasl_of_clients(kind, tmp_path):
    flags = "-Djava.security.auth.login.config={folder}/jaas.conf -Dzookeeper.sessionRequireClientSASLAuth=true"
    more = {
        "java.env": f'export SERVER_JVMFLAGS="{flags}"\n',
        "jaas.conf": 'Server {{ org.apache.zookeeper.server.auth.DigestLoginModule required user_bob="secret"; }};',
    }
    provider = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n"
    server = Started(kind, Written(ConfigFile(BASE + provider, more=more), tmp_path))
    if kind == "zookeeper":
        server.child.command[:0] = ["bash", "-c", LAUNCHER, "bash", str(tmp_path)]
    with server:
        client = RawClient(server.written.port)
        client.connect()
        assert client.error(wire.CREATE, create_body("/a", b"", [(31, b"world", b"anyone")])) == REQUIRE_AUTH
