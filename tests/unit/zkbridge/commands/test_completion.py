"""Tests the shell completion scripts of `zkbridge completion`."""

import pytest
from click.testing import CliRunner

from zkbridge.cli import main
from zkbridge.commands.completion import SHELLS


@pytest.mark.parametrize("shell", SHELLS)
def test_each_shells_script_calls_zkbridge_for_completions(shell: str) -> None:
    result = CliRunner().invoke(main, ["completion", shell])
    assert result.exit_code == 0
    assert f"_ZKBRIDGE_COMPLETE={shell}_complete" in result.output


def test_an_unknown_shell_is_refused_with_the_supported_ones() -> None:
    result = CliRunner().invoke(main, ["completion", "csh"])
    assert result.exit_code == 2
    assert "bash" in result.output and "fish" in result.output
