"""Checks that zkCli prints the same output on zkbridge as on ZooKeeper 3.9."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import pytest

from integration.peers.servers import RealZooKeeper, ZooKeeperServer
from integration.peers.target import target_class
from integration.zkcli.script import ARGUMENTS, FIRST, REFUSED, SECOND, SUPER_DIGEST, commands
from integration.zkcli.transcript import CommandOutput, Normaliser, ZkCli

SETTINGS = {"DigestAuthenticationProvider.superDigest": SUPER_DIGEST, "znode.container.checkIntervalMs": "3600000"}


@dataclass(frozen=True, slots=True)
class Conversation:
    """All output of zkCli on one server, normalised."""

    outputs: list[CommandOutput]
    events: list[str]
    executed: list[CommandOutput]


def converse(server: ZooKeeperServer, folder: Path) -> Conversation:
    """Starts the server and runs the whole script on it."""
    cli = ZkCli(folder, server.address)
    with server:
        transcripts = [cli.converse(commands(text, server.address)) for text in (FIRST, SECOND)]
        refused = cli.converse(commands(REFUSED, server.address), last_event="state:AuthFailed")
        executed = [CommandOutput(" ".join(arguments), cli.execute(arguments)) for arguments in ARGUMENTS]
    outputs = [entry for transcript in transcripts for entry in transcript.outputs]
    events = [event for transcript in [*transcripts, refused] for event in transcript.events]
    normaliser = Normaliser([*(entry.text for entry in outputs), *events])
    return Conversation(
        [
            CommandOutput(entry.command.replace(server.address, "ADDRESS"), normaliser.normalise(entry.text))
            for entry in outputs
        ],
        [normaliser.normalise(event) for event in events],
        executed,
    )


@pytest.fixture(scope="module")
def both(tmp_path_factory: pytest.TempPathFactory) -> tuple[Conversation, Conversation]:
    """The output of the zkCli script on the real ZooKeeper and on the server under test."""
    folder = tmp_path_factory.mktemp("zkcli")
    servers = [RealZooKeeper(folder / "zookeeper", SETTINGS), target_class()(folder / "target", SETTINGS)]
    with ThreadPoolExecutor(2) as pool:
        running = [pool.submit(converse, server, folder / f"cli{n}") for n, server in enumerate(servers)]
        return running[0].result(), running[1].result()


def differences(real: list[CommandOutput], ours: list[CommandOutput]) -> list[str]:
    """Describes each command whose output differs."""
    assert [entry.command for entry in real] == [entry.command for entry in ours]
    pairs = zip(real, ours, strict=True)
    return [f"> {a.command}\nZooKeeper: {a.text}\nours:      {b.text}" for a, b in pairs if a.text != b.text]


def test_the_script_reaches_its_end_and_most_commands_succeed(both: tuple[Conversation, Conversation]) -> None:
    """Guards against a comparison that passes only because the script failed on both servers."""
    outputs = both[0].outputs
    assert outputs[-1].command in {"close", "ls /", "quit"}
    assert len(outputs) > 200
    assert not [entry for entry in outputs if "ConnectionLoss" in entry.text or "Unknown error" in entry.text]


def test_every_command_prints_what_it_prints_on_zookeeper(both: tuple[Conversation, Conversation]) -> None:
    found = differences(both[0].outputs, both[1].outputs)
    assert not found, "\n\n".join(found)


def test_the_same_events_are_printed_in_the_same_order(both: tuple[Conversation, Conversation]) -> None:
    assert both[0].events == both[1].events
    assert len(both[0].events) > 20


def test_commands_given_as_arguments_print_and_exit_alike(both: tuple[Conversation, Conversation]) -> None:
    """Shell scripts call zkCli this way and check its exit status."""
    found = differences(both[0].executed, both[1].executed)
    assert not found, "\n\n".join(found)
    assert {entry.text.splitlines()[-1] for entry in both[0].executed} == {"exit status 0", "exit status 1"}
