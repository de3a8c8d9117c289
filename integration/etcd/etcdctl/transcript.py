"""Runs etcdctl scripts, and masks the parts of their output that differ between any two servers."""

from __future__ import annotations

import re
import shlex
import signal
import subprocess
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from integration.peers.etcd import Answer, Etcdctl, EtcdServer
from tests.waiting import wait_until

FORMATS = ("simple", "json", "fields", "table")
OUTPUT_TIMEOUT_S = 60.0
# The TTL of the leases in these scripts. The remaining TTL stays close to it.
TTL_S = 600
# Table borders, and the client's own log lines, which contain memory addresses.
DROPPED = r"\+[-+]+\+$|\{\"level\":"
RULES: list[tuple[str, str]] = [
    # File sizes, in bytes and with units. These rules come first, or 594 kB would be mistaken for a TTL.
    (r"\b\d+(\.\d+)? [kMG]?B\b|\b\d+%", "<size>"),
    (r"(\"(?:dbSize|dbSizeInUse|DBSize|DBSizeInUse)\" ?: ?)\d+", r"\1<size>"),
    # Raft terms and indexes.
    (r"(\"(?:raft_term|raftTerm|RaftTerm|raftIndex|RaftIndex|raftAppliedIndex|RaftAppliedIndex)\" ?: ?)\d+", r"\1<n>"),
    # The same values in `endpoint status`, where they follow the leader and learner columns.
    (r"(?:true|false)(, | \| +)(?:true|false)\1\d+\1\d+\1\d+", r"<leads>\1<learns>\1<n>\1<n>\1<n>"),
    # The remaining TTL of a lease. The same digits next to a decimal point belong to a measured time.
    (rf"(?<![\w.])(?:{TTL_S}|{TTL_S - 10}|{TTL_S // 10 - 1}\d)(?=s?\b)(?!\.\d)", "<ttl>"),
    (r"\b\d[\d.]*(?:ns|µs|ms|s)\b|\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-][\d:]+)", "<time>"),
    # The patch release.
    (r"\b3\.6\.[1-9]\d*\b", "3.6.x"),
]


@dataclass(frozen=True, slots=True)
class Line:
    """One command with its exit status and output."""

    command: str
    status: int
    output: str
    errors: str

    def __str__(self) -> str:
        return f"$ etcdctl {self.command}\n{self.output}{self.errors}exit {self.status}"


class Normaliser:
    """Masks server-specific text. Ids are numbered in order of appearance, so an id always gets the same label."""

    def __init__(self, server: EtcdServer) -> None:
        self._server = server
        self._labels: dict[str, str] = {}

    def __call__(self, text: str) -> str:
        for own, label in ((self._server.address, "<client>"), (self._server.peer_url, "<peer>")):
            text = text.replace(own, label)
        text = text.replace(str(self._server.folder), "<folder>")
        # An id has 64 random bits. Leading zeros are not printed, and some lines pad with blanks instead (%16x).
        text = re.sub(r"(?<= ) *(?=\b[0-9a-f]{12,15}\b)", "", text)
        text = re.sub(r"\b(?:[0-9a-f]{12,16}|\d{15,20})\b", self._label, text)
        # Some etcdctl subcommands panic and print a stack trace.
        text = re.sub(r"\[signal SIG.*|goroutine \d+ \[running\].*", "<stack>", text, flags=re.DOTALL)
        text = "".join(f"{_untable(line)}\n" for line in text.splitlines() if not re.match(DROPPED, line))
        return hide_figures(text)

    def _label(self, found: re.Match[str]) -> str:
        return self._labels.setdefault(found[0], f"<id {len(self._labels) + 1}>")


def hide_figures(text: str) -> str:
    """Replaces the sizes, times and counters that differ between any two servers."""
    for pattern, replacement in RULES:
        text = re.sub(pattern, replacement, text)
    return text


def _untable(line: str) -> str:
    """Removes the padding from the cells of a table row."""
    return " | ".join(cell.strip() for cell in line.split("|")).strip() if line.startswith("|") else line


class Session:
    """Runs a script's commands on one server, records their output, and remembers ids for later commands.

    A command is a shell line without `etcdctl`. `{name}` is replaced by a remembered value. A command that starts with
    `*` runs in each output format.
    """

    def __init__(self, server: EtcdServer) -> None:
        self.server = server
        self.names = {"client": server.client_url, "folder": str(server.folder)}
        self.lines: list[Line] = []
        self._normalise = Normaliser(server)

    def run(self, command: str, stdin: str = "", remember: str = "", pattern: str = "") -> Answer:
        """Runs a command and waits for it. With `remember`, stores the first group of `pattern` under that name."""
        formats: Sequence[str] = FORMATS if command.startswith("* ") else ("",)
        for name in formats:
            line = f"{command.removeprefix('* ')} -w {name}" if name else command
            arguments = [part.format(**self.names) for part in shlex.split(line)]
            answer = Etcdctl.of(self.server).run(*arguments, stdin=stdin)
            self.note(line, answer.status, answer.output, answer.errors)
        if remember:
            found = re.search(pattern, answer.output)
            assert found is not None, f"{command}: no {pattern!r} in {answer.output!r} {answer.errors!r}"
            self.names[remember] = found[1]
        return answer

    def note(self, command: str, status: int, output: str, errors: str = "") -> None:
        """Adds a line to the transcript."""
        self.lines.append(Line(command, status, self._normalise(output), self._normalise(errors)))

    def background(self, command: str, *, stdin: bool = False) -> Running:
        """Starts a command in the background."""
        arguments = [part.format(**self.names) for part in shlex.split(command)]
        return Running(self, command, Etcdctl.of(self.server).command(*arguments), stdin)


class Running:
    """A background command that writes its output to files. Leaving the `with` block kills it."""

    def __init__(self, session: Session, text: str, command: list[str], has_stdin: bool) -> None:
        self.session = session
        self.text = text
        number = len(list(session.server.folder.glob("background*")))
        self._output_path = session.server.folder / f"background{number}.out"
        self._errors_path = session.server.folder / f"background{number}.err"
        with open(self._output_path, "wb") as output, open(self._errors_path, "wb") as errors:
            self.process = subprocess.Popen(
                command,
                stdin=subprocess.PIPE if has_stdin else subprocess.DEVNULL,
                stdout=output,
                stderr=errors,
                # A shell's background job ignores SIGINT, and etcdctl would inherit that.
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
            )

    def output(self) -> str:
        """Returns the command's stdout so far."""
        return self._output_path.read_text(errors="backslashreplace")

    def wait_output(self, pattern: str, count: int = 1) -> re.Match[str]:
        """Waits until the output matches `pattern` `count` times, and returns the last match."""
        matches: list[re.Match[str]] = []

        def has_come() -> bool:
            matches[:] = re.finditer(pattern, self.output())
            return len(matches) >= count

        wait_until(has_come, OUTPUT_TIMEOUT_S, f"{self.text}: {pattern!r}, have {self.output()!r}")
        return matches[-1]

    def type(self, line: str) -> None:
        """Writes one line to the command's stdin."""
        assert self.process.stdin is not None
        self.process.stdin.write(f"{line}\n".encode())
        self.process.stdin.flush()

    def finish(self, signal_number: int | None = None) -> None:
        """Sends the signal, if any, waits for the command to exit, and records its output."""
        if signal_number is not None:
            self.process.send_signal(signal_number)
        status = self.process.wait(OUTPUT_TIMEOUT_S)
        errors = self._errors_path.read_text(errors="backslashreplace")
        self.session.note(self.text, status, self.output(), errors)

    def __enter__(self) -> Running:
        return self

    def __exit__(self, *_: object) -> None:
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        if self.process.stdin is not None:
            self.process.stdin.close()


def commands_of(text: str) -> Iterator[str]:
    """Yields the commands of a script, one per line, skipping blank lines and # comments."""
    for line in text.splitlines():
        if line.strip() and not line.strip().startswith("#"):
            yield line.strip()


def play_text(text: str) -> Callable[[Session], None]:
    """Returns a function that runs the commands in `text` on a session."""

    def play(session: Session) -> None:
        for command in commands_of(text):
            session.run(command)

    return play


def check_same(servers: Sequence[EtcdServer], play: Callable[[Session], None]) -> None:
    """Runs `play` on both servers concurrently. Fails with a report of every command whose output differs."""
    sessions = [Session(server) for server in servers]
    with ThreadPoolExecutor(len(sessions)) as pool:
        for done in [pool.submit(play, session) for session in sessions]:
            done.result()
    real, ours = (session.lines for session in sessions)
    assert [line.command for line in real] == [line.command for line in ours]
    pairs = [(expected, found) for expected, found in zip(real, ours, strict=True) if expected != found]
    report = "\n\n".join(f"{servers[0].kind}: {expected}\n{servers[1].kind}: {found}" for expected, found in pairs)
    assert not pairs, f"{len(pairs)} of {len(real)} commands differ\n\n{report}"
