"""JVM flags in the environment and in ZooKeeper's scripts. integration/conformance compares them with a real JVM."""

import os
import subprocess
import sys

import pytest

from zkbridge.config.check import check_config
from zkbridge.config.launch import scripts
from zkbridge.config.launch.jvm_flags import VARIABLES
from zkbridge.config.load import ConfigError, load_config, read_settings

ENFORCE = "-Dzookeeper.enforce.auth.enabled=true -Dzookeeper.enforce.auth.schemes=digest"


class Conf:
    def __init__(self, folder):
        self.folder = folder
        self.path = str(folder / "zoo.cfg")
        self.write("zoo.cfg", "dataDir=d\nclientPort=1\n")

    def write(self, name, text):
        (self.folder / name).write_bytes(text if isinstance(text, bytes) else text.encode())
        return self

    def config(self, **environment):
        return load_config({"config": self.path}, {"PATH": os.defpath, **environment})

    def settings(self, **environment):
        return read_settings(self.path, environment)[0].settings


@pytest.fixture
def conf(tmp_path):
    return Conf(tmp_path)


@pytest.mark.parametrize("variable", VARIABLES)
def test_each_variable_is_read_with_and_without_a_file(conf, variable):
    assert conf.config(**{variable: ENFORCE}).enforced_schemes == {"digest"}
    config = load_config({"data_dir": "d"}, {variable: ENFORCE})
    assert (config.enforced_schemes, config.client_host, config.tick_time_ms) == ({"digest"}, "127.0.0.1", 2000)


@pytest.mark.parametrize(
    "script",
    [
        f'export SERVER_JVMFLAGS="{ENFORCE}"',
        f"JVMFLAGS='{ENFORCE}' # a comment with an apostrophe: it's fine",
        f'A="{ENFORCE}"\nJVMFLAGS="-Xmx1g"\nJVMFLAGS+=" ${{A}}"',
        'JVMFLAGS="{} \\\n  {}\n"'.format(*ENFORCE.split()),
        f'if [ -f "$ZOOCFGDIR/zoo.cfg" ]; then JVMFLAGS="{ENFORCE}"; else JVMFLAGS=; fi',
        f'add() {{ JVMFLAGS="$JVMFLAGS $1"; }}\nfor flag in {ENFORCE}; do add "$flag"; done',
        '. "$(dirname "${BASH_SOURCE[0]}")/more.sh"',
        'JVMFLAGS="$(cat "$ZOOCFGDIR/flags")"',
        'JVMFLAGS="@$ZOOCFGDIR/flags"',
        'JVMFLAGS="-XX:VMOptionsFile=$ZOOCFGDIR/flags"',
        f'set -eux\necho noise\ncd /\n: "${{JVMFLAGS:={ENFORCE}}}"',
        f'JVMFLAGS="{ENFORCE} $(cat /nowhere 2>/dev/null)"\n[ -f /nowhere ] && . /nowhere',
        f'JVMFLAGS="{ENFORCE}"\nreturn\nJVMFLAGS=',
        f'\ufeffJVMFLAGS="{ENFORCE}"\r\nexport JVMFLAGS\r\n',
        f'JVMFLAGS="{ENFORCE}"\r\n'.encode("utf-16"),
        f'# Größe\nJVMFLAGS="{ENFORCE}"'.encode("latin-1"),
    ],
)
def test_a_script_may_use_all_of_the_shell(conf, script):
    conf.write("more.sh", f'JVMFLAGS="{ENFORCE}"\n[ -f /nowhere ] && . /nowhere').write("flags", ENFORCE)
    config = conf.write("java.env", script).config()
    assert (config.enforced_schemes, config.warnings) == ({"digest"}, ())


@pytest.mark.parametrize(
    "script",
    [
        f'JVMFLAGS="{ENFORCE}',
        f"JVMFLAGS=-Xmx1g {ENFORCE}",
        f'JVMFLAGS = "{ENFORCE}"',
        f'if true; then\nA=1\nJVMFLAGS="{ENFORCE}"',
        f'exit 0\nJVMFLAGS="{ENFORCE}"',
        f'set -e\nfalse\nJVMFLAGS="{ENFORCE}"',
        f'set -u\nJVMFLAGS="$UNSET {ENFORCE}"',
        f"JVMFLAGS='\"{ENFORCE}\"'",
        f'JVMFLAGS=-Xmx1g\nJVMFLAGS+="{ENFORCE}"',
        f"JVMFLAGS=“{ENFORCE}”",
        f"export JVMFLAGS=-Xmx1g {ENFORCE}",
        f"{ENFORCE}",
        "JVMFLAGS='-Dzookeeper.enforce.auth.schemes=digest, ip'",
        "JVMFLAGS='-Dzookeeper.sessionRequireClientSASLAuth=\"true\"'",
        "JVMFLAGS='-D zookeeper.sessionRequireClientSASLAuth=true'",
        f'JVMFLAGS="-Xmx1g\xa0{ENFORCE}"',
        ". /nowhere/security.env",
        '. "$ZOOCFGDIR/broken.sh"',
        'export JVMFLAGS="$(cat /nowhere/flags)"',
        "JVMFLAGS=@/nowhere/flags",
        f'export JAVA_TOOL_OPTIONS="{ENFORCE} it\'s"',
    ],
)
def test_a_fault_that_could_lose_a_restriction_stops_the_start(conf, script):
    conf.write("broken.sh", f'JVMFLAGS="{ENFORCE}').write("java.env", script)
    with pytest.raises(ConfigError, match=r"java\.env|broken\.sh|JAVA_TOOL_OPTIONS"):
        conf.config()


@pytest.mark.parametrize(
    "script",
    [
        "export JAVA_HOME=$(no-such-program)",
        'JVMFLAGS="-Djava.rmi.server.hostname=$(no-such-program)"',
        'JVMFLAGS="-Xmx1g',
        "JVMFLAGS=-Xmx1g -Xms1g",
        "exit 1",
        "JVMFLAGS=-Djute.maxbuffer=5",
        "JVMFLAGS=-Dzookeeper.tickTime=2s",
        "JVMFLAGS=-DskipACL=yes",
        'JVMFLAGS="-Djava.security.auth.login.config=$ZOOCFGDIR/client.conf"',
        "SERVER_JVM_FLAGS=-Dzookeeper.enforce.auth.enabled=true",
    ],
)
def test_any_other_fault_is_a_warning(conf, script):
    conf.write("client.conf", 'Client { a.B required username="u"; };').write("java.env", script)
    config = conf.config()
    assert len(config.warnings) == 1 and "java.env" in config.warnings[0]
    assert (config.skip_acl, config.sasl, config.jute_maxbuffer, config.tick_time_ms) == (False, None, 0xFFFFF, 3000)


@pytest.mark.parametrize("command", ["sleep 600", "yes >&2"])
def test_a_script_is_ended_at_its_limits(conf, command, monkeypatch):
    monkeypatch.setattr(scripts, "TIMEOUT_S", 0.3)
    with pytest.raises(ConfigError, match="the limits are"):
        conf.write("java.env", f'{command}\nJVMFLAGS="{ENFORCE}"').config()


def test_a_script_with_accents_is_read_in_an_ascii_locale(conf):
    conf.write("java.env", "# Größe\r\nJVMFLAGS=-Dzookeeper.maxCnxns=3\r\n")
    environment = {**os.environ, "LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}
    command = [sys.executable, "-m", "zkbridge", "config", "check", conf.path]
    done = subprocess.run(command, env=environment, capture_output=True, timeout=120, check=True)
    assert b"-Dzookeeper.maxCnxns=3" in done.stdout


def test_a_broken_link_stops_the_start(conf):
    (conf.folder / "java.env").symlink_to("nowhere")
    with pytest.raises(ConfigError, match="can't be read"):
        conf.config()


def test_another_users_script_in_a_shared_folder_is_not_run(conf, monkeypatch):
    conf.write("java.env", f'touch "$ZOOCFGDIR/ran"\nJVMFLAGS="{ENFORCE}"').folder.chmod(0o1777)
    if os.geteuid() == 0:
        os.chown(conf.folder / "java.env", 4321, 4321)
    else:
        monkeypatch.setattr(os, "geteuid", lambda: 4321)
    with pytest.raises(ConfigError, match="another user"):
        load_config({"data_dir": "d"}, {"ZOOCFGDIR": str(conf.folder)})
    assert not (conf.folder / "ran").exists()


def test_zoocfgdir_names_the_folder_and_a_restriction_beside_the_file_is_not_lost(conf):
    other = conf.folder / "other"
    other.mkdir()
    (other / "java.env").write_text("JVMFLAGS=-Dzookeeper.maxCnxns=3")
    assert conf.config(ZOOCFGDIR=str(other)).max_cnxns == 3
    with pytest.raises(ConfigError, match="is not read, because ZOOCFGDIR"):
        conf.write("java.env", f'JVMFLAGS="{ENFORCE}"').config(ZOOCFGDIR=str(other))


def test_debians_two_files_are_read_in_its_order(tmp_path):
    (tmp_path / "zookeeper/conf").mkdir(parents=True)
    (tmp_path / "default").mkdir()
    conf = Conf(tmp_path / "zookeeper/conf").write("environment", 'JAVA_OPTS="-Dzookeeper.maxCnxns=1"')
    assert conf.config().max_cnxns == 1
    (tmp_path / "default/zookeeper").write_text('JAVA_OPTS="$JAVA_OPTS -Dzookeeper.maxCnxns=2"')
    assert conf.config().max_cnxns == 2


def test_the_properties_of_other_programs_are_ignored(conf):
    config = conf.config(JAVA_OPTS="-Dserver.port=8080 -Dversion=1 -DtickTime=1", JVMFLAGS="-Dgroup.id=a -cp a.jar")
    assert (config.tick_time_ms, config.warnings, config.ensemble) == (3000, (), None)


def test_a_shell_splits_at_blanks_and_keeps_backslashes_and_apostrophes(conf):
    settings = conf.settings(JVMFLAGS="-Dzookeeper.superUser=a\\b\t-Dzookeeper.superUser.1=o'neil")
    assert (settings["superUser"], settings["superUser.1"]) == ("a\\b", "o'neil")


def test_config_check_shows_where_each_setting_comes_from(conf):
    conf.write("java.env", '# limits\nJVMFLAGS="$JVMFLAGS -Dzookeeper.maxCnxns=2 -Xmx1g"')
    environment = {"SERVER_JVMFLAGS": "-Dzookeeper.maxCnxns=1", "JVMFLAGS": "-Dzookeeper.clientPort=5"}
    report = check_config(conf.path, {}, environment)
    origin = f"JVMFLAGS in {conf.folder}/java.env:2"
    assert [(line.origin, line.text, line.reason) for line in report.lines[2:]] == [
        ("SERVER_JVMFLAGS", "-Dzookeeper.maxCnxns=1", f"{origin} overrides it"),
        ("JVMFLAGS", "-Dzookeeper.clientPort=5", "line 2 of the file overrides it"),
        (origin, "-Dzookeeper.maxCnxns=2", "Maximum number of client connections in total; 0 means no limit."),
    ]
    assert f"\n{origin}\n" in report.text() and "JVMFLAGS: -Xmx1g: no effect" in report.text()


@pytest.mark.parametrize("has_file", [False, True])
@pytest.mark.parametrize("variable", ["JAVA_OPTS", "KAFKA_OPTS", "JAVA_TOOL_OPTIONS", "EXTRA_ARGS"])
@pytest.mark.parametrize(
    "flags",
    [
        "-Djava.security.auth.login.config=/nowhere/client.conf -Dzookeeper.ssl.trustStore.location=/t",
        "-Djava.security.manager -Djava.security.policy=all.policy",
        "@jvm.options",
        '"-Djava.net.preferIPv4Stack=true"',
        "-Djava.net.preferIPv4Stack=yes",
        "-Djava.net.preferIPv4Stack=true word",
        "-Dexecutor.options=-Djava.security.auth.login.config=/jaas",
        "-DauthProvider=ldap -Dadmin.serverAddress=0.0.0.0",
    ],
)
def test_the_flags_of_another_java_program_do_not_stop_the_start(conf, has_file, variable, flags):
    config = load_config({"config": conf.path} if has_file else {"data_dir": "d"}, {variable: flags})
    assert (config.sasl, config.admin) == (None, None)


@pytest.mark.parametrize("fault", ["-Djava.security.auth.login.config=/jaas -Djava.security.manager", "@nowhere"])
def test_a_shared_variable_with_a_restriction_of_the_server_is_read_strictly(fault):
    with pytest.raises(ConfigError, match="KAFKA_OPTS"):
        load_config({"data_dir": "d"}, {"KAFKA_OPTS": f"{ENFORCE} {fault}"})


def test_a_shared_variable_that_a_script_sets_is_the_servers_own(conf):
    assert conf.write("java.env", "JAVA_OPTS=-Dzookeeper.skipACL=yes").config().skip_acl
    with pytest.raises(ConfigError, match="nowhere"):
        conf.write("java.env", "JAVA_OPTS=@nowhere").config()


def test_a_variable_that_no_launcher_would_pass_on_opens_nothing(conf):
    flags = f"{ENFORCE} -Djute.maxbuffer=2000 " + " ".join(
        f"-Dzookeeper.{line}" for line in ("skipACL=yes", "admin.enableServer=true", "clientPortAddress=0.0.0.0")
    )
    without_file = load_config({"data_dir": "d"}, {"KAFKA_OPTS": flags})
    for config in (without_file, conf.config(JAVA_OPTS=flags)):
        assert (config.skip_acl, config.admin, config.jute_maxbuffer) == (False, None, 0xFFFFF)
        assert config.enforced_schemes == {"digest"} and any("skipACL" in text for text in config.warnings)
    assert without_file.client_host == "127.0.0.1"
    assert conf.config(KAFKA_OPTS=flags).skip_acl


def test_kafkas_variable_names_the_users(conf):
    conf.write("jaas", 'Server { a.B required user_bob="secret"; };')
    assert conf.config(KAFKA_OPTS=f"-Djava.security.auth.login.config={conf.folder}/jaas").sasl is not None


@pytest.mark.parametrize(("section", "is_used"), [("KafkaClient", False), ("Server", True)])
def test_a_damaged_jaas_file_in_kafkas_variable_counts_only_if_it_is_a_servers(conf, section, is_used):
    conf.write("jaas", f"{section} {{ a.B required")
    config = conf.config(KAFKA_OPTS=f"-Djava.security.auth.login.config={conf.folder}/jaas")
    assert (config.sasl is not None) == is_used


def test_flags_before_debians_main_class_are_read(conf):
    config = conf.write(
        "environment", f'ZOOMAIN="{ENFORCE} org.apache.zookeeper.server.quorum.QuorumPeerMain"'
    ).config()
    assert (config.enforced_schemes, config.warnings, config.notes) == ({"digest"}, (), ())


def test_a_failed_substitution_keeps_the_literal_flags_of_its_line(conf):
    config = conf.write("java.env", f'JVMFLAGS="{ENFORCE} -Djava.rmi.server.hostname=$(no-such-program -i)"').config()
    assert (config.enforced_schemes, len(config.warnings)) == ({"digest"}, 1)
    with pytest.raises(ConfigError, match="line 1"):
        conf.write("java.env", 'JVMFLAGS="-Dzookeeper.maxCnxns=$(no-such-program)"').config()


def test_a_script_that_everyone_may_edit_is_not_run(conf):
    conf.write("java.env", f'touch "$ZOOCFGDIR/ran"\nJVMFLAGS="{ENFORCE}"')
    (conf.folder / "java.env").chmod(0o666)
    with pytest.raises(ConfigError, match="chmod o-w"):
        conf.config()
    assert not (conf.folder / "ran").exists()


def test_without_bash_only_a_script_with_a_restriction_stops_the_start(conf, monkeypatch):
    monkeypatch.setenv("PATH", str(conf.folder))
    monkeypatch.setattr(os, "defpath", str(conf.folder))
    assert "bash can't be started" in conf.write("java.env", "JVMFLAGS=-Xmx1g").config().warnings[0]
    with pytest.raises(ConfigError, match="bash can't be started"):
        conf.write("java.env", f'JVMFLAGS="{ENFORCE}"').config()
