"""A mistyped subcommand, flag, key or variable gets a suggestion."""

import pytest
from click.testing import CliRunner

from etcdcore.cli import main as etcd_cli
from etcdcore.cli.subcommands import commands
from etcdcore.config.flags.command_line import merge_environment, parse_command_line
from zkbridge.cli import main
from zkbridge.config.load import ConfigError, load_config
from zkbridge.config.zoo_cfg import read_zoo_cfg


@pytest.mark.parametrize(
    ("words", "meant"),
    [
        ("serve zoo.cfg", "--config zoo.cfg"),
        ("serve /", "--data-dir /"),
        ("serve 2181", "--client-addr 127.0.0.1:2181"),
        ("serve dataDir=/d", "--data-dir"),
        ("serve --datadir /d", "--data-dir"),
        ("serve -data-dir=/d", "--data-dir"),
        ("serve --clientPort=1", "--client-addr"),
        ("serve --port 1", "--client-addr"),
        ("--data-dir /d", "serve --data-dir"),
        ("zoo.cfg", "serve --config zoo.cfg"),
        ("sevre", "serve"),
        ("start", "serve"),
        ("check zoo.cfg", "config check"),
        ("config zoo.cfg", "check zoo.cfg"),
        ("config chekc zoo.cfg", "check"),
        ("copy --form a", "--from"),
    ],
)
def test_a_mistyped_command_line_gets_a_suggestion(words, meant):
    result = CliRunner().invoke(main, words.split(), prog_name="zkbridge")
    assert result.exit_code == 2
    assert result.output.rstrip().endswith(f"; did you mean {meant}?")


@pytest.mark.parametrize(
    ("key", "meant"),
    [
        ("clientport", "clientPort"),
        ("data-dir", "dataDir"),
        ("zookeeper.sessionRequireClientSaslAuth", "sessionRequireClientSASLAuth"),
        ("4lw.command.whitelist", "4lw.commands.whitelist"),
        ("etcd-endpoints", "the flag --etcd-endpoints"),
    ],
)
def test_a_mistyped_key_gets_a_suggestion(key, meant):
    assert read_zoo_cfg(f"{key}=1").warnings[0].endswith(f"; did you mean {meant}?")


def test_a_name_that_resembles_none_gets_no_suggestion():
    assert "did you mean" not in read_zoo_cfg("our.own.note=1").warnings[0]


@pytest.mark.parametrize(("variable", "meant"), [("DATADIR", "DATA_DIR"), ("CLIENT_PORT", "CLIENT_ADDR")])
def test_a_mistyped_variable_causes_a_warning(variable, meant):
    (warning,) = load_config({"data_dir": "d"}, {f"ZKBRIDGE_{variable}": "x"}).warnings
    assert warning.startswith(f"ZKBRIDGE_{variable}: ") and warning.endswith(f"did you mean ZKBRIDGE_{meant}?")


def test_the_variables_of_a_kubernetes_service_are_no_mistake():
    environment = {"ZKBRIDGE_SERVICE_HOST": "10.0.0.1", "ZKBRIDGE_CLIENT_PORT": "tcp://10.0.0.1:2181"}
    assert load_config({"data_dir": "d"}, environment).warnings == ()


def test_a_refused_start_also_names_what_was_mistyped(tmp_path):
    (tmp_path / "zoo.cfg").write_text("clientport=2181\n")
    with pytest.raises(ConfigError, match=r"(?s)did you mean clientPort\?.*did you mean ZKBRIDGE_DATA_DIR\?"):
        load_config({"config": str(tmp_path / "zoo.cfg")}, {"ZKBRIDGE_DATADIR": "d"})


def test_etcdcore_suggests_too(capsys):
    assert etcd_cli.serve(["--datadir=d"]) == 2
    assert "did you mean --data-dir?" in capsys.readouterr().err
    notes = []
    merge_environment(parse_command_line([]), {"ETCD_DATADIR": "d"}, notes)
    assert notes[0].endswith("did you mean ETCD_DATA_DIR?")
    assert "did you mean snapshot?" in CliRunner().invoke(commands, ["snapshots"]).output
