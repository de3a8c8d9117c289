"""Runs zkCli on a server and records its output in a form that is comparable between servers.

Each command is followed by a marker, an `ls` of a missing znode, which separates the commands' output. Another thread
of zkCli prints events at any time, so they are extracted and compared separately, in order.

Invariants:
1. Only these are masked: the server's address, session ids (by order of appearance), times other than the epoch, and
   zxids (by their rank in the transcript, so that their order still counts).
2. Only lists that Java takes from a hash set are sorted.
"""

from __future__ import annotations

import contextlib
import os
import re
import subprocess
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from integration.peers import maven
from integration.peers.requirements import require_java
from integration.peers.servers import ZOOKEEPER_JARS
from tests.waiting import wait_until

TIMEOUT_S = 120
MARKER = "Node does not exist: /==={}==="
EPOCH = "Thu Jan 01 00:00:00 UTC 1970"
EVENT = re.compile(r"\nWATCHER::\n|\nWatchedEvent (.*)\n")
CLOSES = frozenset({"close", "connect", "quit"})
"""The commands that close zkCli's current session."""
RECONNECTED = ["state:Disconnected", "state:SyncConnected"]
SESSION = re.compile(r"(?<=ephemeralOwner = )0x[0-9a-f]+")
ZXID = re.compile(r"((?<=[cmp]Zxid = )0x[0-9a-f]+|(?<= zxid: )\d+)")
WHO_AM_I = re.compile(r"(?<=Auth scheme: User\n)(\w+: .*\n)+")
TIME = re.compile(r"(?<=[cm]time = )(.*)")


@dataclass(frozen=True, slots=True)
class CommandOutput:
    """One command and its output."""

    command: str
    text: str


@dataclass(slots=True)
class Transcript:
    """The output of each command of one zkCli run, and the events that it printed."""

    outputs: list[CommandOutput]
    events: list[str]


class ZkCli:
    """Runs zkCli (ZooKeeperMain from the published jar) against one server."""

    def __init__(self, folder: Path, address: str, properties: Sequence[str] = ()) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        log4j = folder / "log4j.properties"
        log4j.write_text("log4j.rootLogger=OFF\n")
        jars = maven.install_jars("zookeeper", ZOOKEEPER_JARS)
        java = [require_java(), "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx200m", "-Dfile.encoding=UTF-8"]
        java += ["-Dstdout.encoding=UTF-8", "-Dstderr.encoding=UTF-8", "-Duser.timezone=UTC", "-Duser.language=en"]
        java += [f"-Dlog4j.configuration=file:{log4j}", *properties, "-cp", maven.classpath(jars)]
        self.address = address
        self.command = [*java, "org.apache.zookeeper.ZooKeeperMain", "-server", address]

    def converse(self, commands: Sequence[str], last_event: str = "") -> Transcript:
        """Feeds the commands to one zkCli. Keeps its input open until zkCli prints `last_event` or exits."""
        typed = "".join(f"{line}\nls /==={number}===\n" for number, line in enumerate(commands))
        rest = self._run([], typed, last_event)[1]
        events = events_of(rest, commands)
        rest = EVENT.sub("", rest)
        outputs: list[CommandOutput] = []
        for number, command in enumerate(commands):
            text, found, after = rest.partition(MARKER.format(number) + "\n")
            outputs.append(CommandOutput(command, text))
            if not found:
                break  # The client has quit, or its connection is permanently closed.
            rest = after
        return Transcript(outputs, events)

    def execute(self, arguments: Sequence[str]) -> str:
        """Runs one command, given as arguments, and returns its output followed by the exit status."""
        status, text = self._run(arguments, "")
        return f"{EVENT.sub('', text)}exit status {status}\n"

    def _run(self, arguments: Sequence[str], typed: str, last_event: str = "") -> tuple[int, str]:
        with (
            tempfile.TemporaryFile() as output,
            subprocess.Popen(
                [*self.command, *arguments], stdin=subprocess.PIPE, stdout=output, stderr=subprocess.STDOUT
            ) as child,
        ):
            assert child.stdin is not None
            try:
                with contextlib.suppress(BrokenPipeError), child.stdin as keyboard:
                    keyboard.write(typed.encode())
                    keyboard.flush()
                    # Events are printed by another thread, and are lost when the one that reads commands ends first.
                    wait_until(
                        lambda: last_event.encode() in _read(output) or child.poll() is not None,
                        TIMEOUT_S,
                        f"zkCli prints {last_event!r}",
                    )
                status = child.wait(TIMEOUT_S)
            finally:
                child.kill()
            return status, _read(output).decode().replace(self.address, "ADDRESS")


def _read(output: IO[bytes]) -> bytes:
    """Reads the whole file without moving its offset, which zkCli shares."""
    return os.pread(output.fileno(), os.fstat(output.fileno()).st_size, 0)


def events_of(printed: str, commands: Sequence[str]) -> list[str]:
    """Returns the events that zkCli printed, in order, without the events that depend on timing.

    When a client closes, it prints `Closed`. It prints `Disconnected` before that if it sees the server's close first
    (ZooKeeper ClientCnxn.SendThread.run). `Closed` is dropped, and so is one `Disconnected` for each earlier command
    that closes a session.

    The server closes the connection after a refused `addauth`. If the next command is in flight, a TCP reset can
    discard the unread reply, and the client reconnects and is refused again. Such reconnections before `AuthFailed` are
    dropped too.
    """
    typed_at = [0, *(printed.find(MARKER.format(number)) for number in range(len(commands) - 1))]
    ends = [at for at, command in zip(typed_at, commands, strict=True) if command.split()[0] in CLOSES and at >= 0]
    events: list[str] = []
    for found in EVENT.finditer(printed):
        event = found.group(1)
        if event is None or event.startswith("state:Closed "):
            continue
        if event.startswith("state:Disconnected ") and ends and found.start() >= ends[0]:
            del ends[0]
            continue
        if event.startswith("state:AuthFailed "):
            while len(events) > 2 and [one.partition(" ")[0] for one in events[-2:]] == RECONNECTED:
                del events[-2:]
        events.append(event)
    return events


class Normaliser:
    """Masks the ids, zxids and times of one server. The constructor needs all texts, to rank their zxids."""

    def __init__(self, texts: Sequence[str]) -> None:
        zxids = sorted({int(found, 0) for text in texts for found in ZXID.findall(text)} | {0})
        self.ranks = {zxid: rank for rank, zxid in enumerate(zxids)}
        self.sessions: dict[str, str] = {"0x0": "0x0"}

    def normalise(self, text: str) -> str:
        """Returns the text with its server-specific values masked."""
        text = WHO_AM_I.sub(lambda found: "".join(sorted(found.group().splitlines(keepends=True))), text)
        text = ZXID.sub(lambda found: f"zxid#{self.ranks[int(found.group(), 0)]}", text)
        text = SESSION.sub(lambda found: self._session(found.group()), text)
        text = TIME.sub(lambda found: "epoch" if found.group() == EPOCH else "some time", text)
        return "\n".join(_sort_list(line) for line in text.split("\n"))

    def _session(self, session_id: str) -> str:
        return self.sessions.setdefault(session_id, f"session#{len(self.sessions)}")


def _sort_list(line: str) -> str:
    if line.startswith("[") and line.endswith("]"):
        return f"[{', '.join(sorted(line[1:-1].split(', ')))}]"
    return line
