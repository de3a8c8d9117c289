"""The command has etcd's flag syntax and exit codes, and prints one clear line when it cannot start."""

from pathlib import Path

import pytest

from etcdcore.cli.main import load_settings, serve
from etcdcore.config.errors import ConfigError
from etcdcore.config.flags.command_line import CommandLine
from etcdcore.config.settings import ETCD_VERSION


def test_the_version_names_the_compatible_etcd_release(capsys: pytest.CaptureFixture[str]) -> None:
    assert serve(["--version"]) == 0
    assert capsys.readouterr().out.startswith(f"etcd Version: {ETCD_VERSION}\n")


def test_help_lists_every_flag_and_exits_with_0(capsys: pytest.CaptureFixture[str]) -> None:
    assert serve(["-h"]) == 0
    assert "--experimental-watch-progress-notify-interval" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("arguments", "status", "text"),
    [
        (["--no-such-flag"], 2, "flag provided but not defined: -no-such-flag"),
        (["--name"], 2, "flag needs an argument: -name"),
        (["--pre-vote=maybe"], 2, "invalid boolean value"),
        (["--max-wals=-1"], 2, "value out of range"),
        (["stray"], 1, "'stray' is not a valid flag"),
        (["--election-timeout=100"], 1, "5 or more heartbeats"),
        (["--listen-client-urls=http://127.0.0.1:1"], 1, "needs --advertise-client-urls"),
        (["--wal-dir=elsewhere"], 1, "mount that disk there"),
    ],
)
def test_a_failed_start_prints_the_reason_and_uses_etcds_exit_code(
    arguments: list[str], status: int, text: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert serve(arguments) == status
    assert text in capsys.readouterr().err


def test_a_file_named_by_the_environment_excludes_flags(tmp_path: Path) -> None:
    path = tmp_path / "etcd.yaml"
    path.write_text("name: from-file\n")
    line = CommandLine({"name": "from-flag"}, "", False, False)
    assert load_settings(line, {"ETCD_CONFIG_FILE": str(path)}).config.name == "from-file"


def test_an_unreadable_file_is_refused_by_name(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="can't be read"):
        load_settings(CommandLine({}, str(tmp_path / "none"), False, False), {})
