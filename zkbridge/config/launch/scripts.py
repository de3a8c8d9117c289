"""Runs the shell scripts in which operators set a ZooKeeper server's JVM flags, and collects the resulting variables.

The scripts, such as java.env, use conditionals, functions, command substitution and other files, so a parser for a
subset of the shell would miss flags. They are therefore run in bash, as ZooKeeper's bin/zkEnv.sh and Debian's init
script run them.

A failing script or line prevents startup if it could have set an access restriction, and causes a warning otherwise. No
message quotes a script, because scripts may contain passwords.
"""

import contextlib
import fcntl
import os
import pwd
import re
import selectors
import shlex
import shutil
import signal
import stat
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from etcdcore.text_files import decode_text, read_bytes, read_text
from zkbridge.config.table.zoo_keys import restrictions_in

DIRECTORY_VARIABLE: Final = "ZOOCFGDIR"
TIMEOUT_S: Final = 20.0
SCRIPT_BYTES_MAX: Final = 1 << 20
OUTPUT_BYTES_MAX: Final = 4 << 20
_ZOOKEEPER_SCRIPTS: Final = ("zookeeper-env.sh", "java.env")
_DEBIAN_SCRIPT: Final = "environment"
_MARK: Final = "zkbridge variables"
_FAILED: Final = "command failed: "
_TRAP: Final = f'builtin echo "${{BASH_SOURCE-}}: line $LINENO: {_FAILED}${{BASH_COMMAND//[[:cntrl:]]/ }}" >&8'
_PRELUDE: Final = f"exec 8>&1 >/dev/null\nset -E\ntrap '{_TRAP}' ERR\n"
"""Shell code that reports each failed command, even inside `$(...)`, in the format of bash's own messages."""
_DIAGNOSTIC: Final = re.compile(r"^(/[^\n]*?): (?:[a-z ]+: )?line (\d+): (.*)$", re.MULTILINE)
_ENDS_THE_SCRIPT: Final = re.compile(r"syntax error|unexpected EOF|unbound variable|here-document")
_SOURCING: Final = re.compile(r"(?:^|[;&|{(]|\bthen|\belse|\bdo)\s*(?:\.|source|eval)\s", re.MULTILINE)
_COMPUTED_FLAGS: Final = re.compile(r"(?:FLAGS|OPTS|OPTIONS|ARGS)\+?=(?:.*\s)?\"?(?:\$\(|`)|-D[\w.]*\$")
_QUOTED_ASSIGNMENT: Final = re.compile(r'\s*(?:export\s+)?\w+\+?="[^"]*"\s*')
_LITERAL_FLAG: Final = re.compile(r'-D[^\s$`"]++(?![$`])')
_UNPRIVILEGED_GID: Final = 65534


@dataclass(frozen=True, slots=True)
class Script:
    """A shell script that sets JVM flags, such as java.env.

    `is_plain` is True if the file is UTF-8 without a byte-order mark or CRLF, so that bash can read it unchanged.
    """

    path: Path
    text: str = field(repr=False)
    is_plain: bool
    owner: int
    """The uid of a non-root user who can change the script, or 0 if only root can.

    It is the first non-root owner among the file, the symbolic link to the file, and the directory.
    """

    def code(self) -> list[tuple[int, str]]:
        """Returns the lines that are not comments, with their line numbers."""
        lines = enumerate(self.text.split("\n"), 1)
        return [(number, line) for number, line in lines if not line.lstrip().startswith("#")]


@dataclass(slots=True)
class Evaluation:
    """The result of running java.env and similar shell scripts.

    `stages` holds the values of the shell variables before the first script and after each script.
    """

    stages: list[tuple[Script | None, Mapping[str, str]]] = field(repr=False)
    problems: list[tuple[str, bool]] = field(default_factory=list)
    """Pairs of (error message, may_restrict).

    `may_restrict` is True if the failed part of a script such as `java.env` might have enabled authentication, TLS or
    another access restriction. The server then does not start.
    """

    def report(self, problem: str, may_restrict: bool) -> None:
        self.problems.append((problem, may_restrict))

    def tolerate(self) -> None:
        """Downgrades all problems that were reported so far to warnings, so that they do not prevent startup."""
        self.problems = [(problem, False) for problem, _ in self.problems]

    def is_set_by_script(self, variable: str) -> bool:
        is_changed = self.stages[-1][1][variable] != self.stages[0][1][variable]
        lines = (line for script, _ in self.stages if script is not None for _, line in script.code())
        return is_changed or any(re.search(rf"\b{variable}=", line) for line in lines)

    @property
    def refusals(self) -> tuple[str, ...]:
        ending = "it may restrict access, so the server does not start without it"
        return tuple(f"{problem}; {ending}" for problem, may_restrict in self.problems if may_restrict)

    @property
    def warnings(self) -> tuple[str, ...]:
        ending = "the server starts without it"
        return tuple(f"{problem}; {ending}" for problem, may_restrict in self.problems if not may_restrict)


def evaluate_scripts(config_path: str | None, environment: Mapping[str, str], names: Sequence[str]) -> Evaluation:
    """Runs java.env and similar shell scripts, and returns the resulting values of the variables in `names`.

    The scripts are taken from the directory ZOOCFGDIR if that is set, and otherwise from the directory of the zoo.cfg.
    """
    evaluation = Evaluation([(None, {name: environment.get(name, "") for name in names})])
    beside = None if config_path is None else Path(config_path).absolute().parent
    named = environment.get(DIRECTORY_VARIABLE)
    folder = Path(named).absolute() if named else beside
    if folder is None:
        return evaluation
    if beside is not None:
        _report_unread(evaluation, beside, folder, f"{DIRECTORY_VARIABLE} names {folder}")
    found = (_read_script(evaluation, path, config_path) for path in script_paths(folder))
    scripts = [script for script in found if script is not None]
    if scripts:
        _run(evaluation, scripts, folder, environment, names)
    return evaluation


def script_paths(folder: Path) -> list[Path]:
    """Returns java.env and the other scripts in a directory that set JVM flags, in the order in which they run.

    A file named `environment` is included only if it appears to be the script of Debian's ZooKeeper package: it is in
    `zookeeper/conf`, or it sets JAVA_OPTS, ZOOMAIN or ZOOCFG.
    """
    paths = [folder / name for name in _ZOOKEEPER_SCRIPTS]
    debian = folder / _DEBIAN_SCRIPT
    is_packaged = folder.parts[-2:] == ("zookeeper", "conf")
    if is_packaged:
        paths = [debian, folder.parent.parent / "default" / "zookeeper", *paths]
    elif os.path.isfile(debian):
        with contextlib.suppress(OSError):
            if re.search(r"\b(?:JAVA_OPTS|ZOOMAIN|ZOOCFG)\+?=", read_text(debian, bytes_max=SCRIPT_BYTES_MAX)):
                paths.insert(0, debian)
    return [path for path in paths if os.path.lexists(path) and not os.path.isdir(path)]


def _report_unread(evaluation: Evaluation, other: Path, folder: Path, reason: str) -> None:
    if os.path.realpath(other) != os.path.realpath(folder):
        for path in (other / name for name in _ZOOKEEPER_SCRIPTS if os.path.isfile(other / name)):
            try:
                may_restrict = _may_restrict(read_text(path, bytes_max=SCRIPT_BYTES_MAX))
            except OSError:
                may_restrict = True
            evaluation.report(f"{path}: is not read, because {reason}", may_restrict)


def _read_script(evaluation: Evaluation, path: Path, config_path: str | None) -> Script | None:
    try:
        status = path.stat()
        if not stat.S_ISREG(status.st_mode):
            return None  # as for `test -f` in zkEnv.sh; a link to /dev/null disables a script
        data = read_bytes(path, bytes_max=SCRIPT_BYTES_MAX)
        text = decode_text(data)
        config_status = None if config_path is None else os.stat(config_path)
        link_status, folder_status = path.lstat(), path.parent.stat()
        is_read_only = os.statvfs(path).f_flag & os.ST_RDONLY
    except OSError as error:
        evaluation.report(f"{path}: can't be read ({error.strerror})", may_restrict=True)
        return None
    # In a shared folder such as /tmp, another user could otherwise have commands run with the server's rights.
    owners = {0, os.geteuid()} | (set() if config_status is None else {config_status.st_uid})
    if folder_status.st_mode & stat.S_IWOTH and not {status.st_uid, link_status.st_uid} <= owners:
        reason = "it belongs to another user and everyone may write to its folder"
    elif status.st_mode & stat.S_IWOTH and not is_read_only:
        reason = "everyone may write to it (`chmod o-w` changes that)"
    else:
        return Script(path, text, text.encode() == data, status.st_uid or link_status.st_uid or folder_status.st_uid)
    evaluation.report(f"{path}: is not run, because {reason}", _may_restrict(text))
    return None


def _run(
    evaluation: Evaluation, scripts: list[Script], folder: Path, environment: Mapping[str, str], names: Sequence[str]
) -> None:
    names = (*names, DIRECTORY_VARIABLE)
    values = " ".join(f'"${{{name}-}}"' for name in names)
    # The variables that zkEnv.sh has set when it sources a script. LC_ALL keeps bash's messages in English.
    defaults = {"ZOOBINDIR": f"{folder}/../bin", "ZOOKEEPER_PREFIX": f"{folder}/..", "ZOOCFG": f"{folder}/zoo.cfg"}
    variables = {**defaults, **environment, DIRECTORY_VARIABLE: str(folder), "LC_ALL": "C"}
    with contextlib.ExitStack() as stack:
        copies = {script.path: _clean_copy(script, stack) for script in scripts if not script.is_plain}
        sourced = {f"/dev/fd/{copies[one.path]}" if one.path in copies else str(one.path): one for one in scripts}
        program = _PRELUDE + "".join(
            f"builtin test -r {path} || builtin exit 126\n. {path}\nbuiltin printf '\\0%s' '{_MARK}' {values} '' >&8\n"
            for path in map(shlex.quote, sourced)
        )
        # Root must not lend its rights to the user who can edit a script.
        user = next((script.owner for script in scripts if script.owner), None) if os.geteuid() == 0 else None
        output, failure = _run_bash(program, variables, list(copies.values()), user)
    messages, *records = output.split(f"\0{_MARK}\0")
    for script, record in zip(scripts, records, strict=False):
        *found, rest = record.split("\0", len(names))
        if len(found) == len(names):
            evaluation.stages.append((script, dict(zip(names, found, strict=True))))
        messages += f"\n{rest}"
    _report_failed_lines(evaluation, messages, sourced)
    for script in scripts[len(evaluation.stages) - 1 :]:
        evaluation.report(f"{script.path}: was not run to its end ({failure})", _may_restrict(script.text))
    if moved := evaluation.stages[-1][1].get(DIRECTORY_VARIABLE):
        _report_unread(evaluation, Path(moved), folder, f"only a script sets {DIRECTORY_VARIABLE} to its folder")


def _clean_copy(script: Script, stack: contextlib.ExitStack) -> int:
    """Copies a script's decoded text into a memfd and returns the descriptor.

    A temporary file would not do, because the file system may be read-only.
    """
    with open(os.memfd_create(script.path.name), "wb") as copy:
        copy.write(script.text.encode())
        # Scripts use the descriptors below 10, and so does the prelude.
        descriptor = fcntl.fcntl(copy, fcntl.F_DUPFD_CLOEXEC, 20)
    stack.callback(os.close, descriptor)
    return descriptor


def _groups_of(user: int) -> list[int]:
    """Returns the ids of a user's groups, with the primary group first."""
    try:
        account = pwd.getpwuid(user)
    except KeyError:
        return [_UNPRIVILEGED_GID]
    return [account.pw_gid, *os.getgrouplist(account.pw_name, account.pw_gid)]


def _run_bash(
    program: str, variables: Mapping[str, str], descriptors: Sequence[int], user: int | None
) -> tuple[str, str]:
    """Runs a bash program as the uid `user`, or as the current user if `user` is None.

    Returns the program's output, and a text that gives the exit status or the reason for failure.
    """
    groups = None if user is None else _groups_of(user)
    name = "bash" if user is None else f"bash, as the script's owner (uid {user}),"
    bash = shutil.which("bash") or shutil.which("bash", path=os.defpath) or "bash"
    try:
        process = subprocess.Popen(
            [bash, "--norc", "-c", program, "zkServer.sh", "start-foreground"],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=variables,
            pass_fds=descriptors,
            start_new_session=True,
            user=user,
            group=None if groups is None else groups[0],
            extra_groups=groups,
        )
    except OSError as error:
        return "", f"{name} can't be started: {error.strerror}"
    assert process.stdout is not None
    output = bytearray()
    deadline = time.monotonic() + TIMEOUT_S
    with process, selectors.DefaultSelector() as selector:
        selector.register(process.stdout, selectors.EVENT_READ)
        while len(output) <= OUTPUT_BYTES_MAX and time.monotonic() < deadline:
            # A script's background job keeps the pipe open, so the end of bash counts, not the end of its output.
            has_ended = process.poll() is not None
            chunk = os.read(process.stdout.fileno(), 1 << 16) if selector.select(0 if has_ended else 0.05) else None
            if has_ended and not chunk:
                return os.fsdecode(bytes(output)), f"{name} exited with status {process.returncode}"
            if chunk == b"":
                time.sleep(0.001)
            output += chunk or b""
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
    return os.fsdecode(bytes(output)), f"the limits are {TIMEOUT_S:g} s and {OUTPUT_BYTES_MAX >> 20} MiB of output"


def _report_failed_lines(evaluation: Evaluation, messages: str, sourced: Mapping[str, Script]) -> None:
    """Adds a problem to `evaluation` for each script line that failed, according to bash's output `messages`.

    This includes lines of the files that a script includes with `source`.
    """
    by_line: dict[tuple[str, int], list[str]] = {}
    for path, number, message in _DIAGNOSTIC.findall(messages):
        by_line.setdefault((path, int(number)), []).append(message)
    for (path, number), found in by_line.items():
        script = sourced.get(path)
        try:
            text = read_text(path, bytes_max=SCRIPT_BYTES_MAX) if script is None else script.text
        except OSError:
            text = ""
        line = "".join(text.split("\n")[number - 1 : number])
        own = [message for message in found if not message.startswith(_FAILED)]
        where = f"{path if script is None else script.path}: line {number}"
        if any(_ENDS_THE_SCRIPT.search(message) for message in own):
            evaluation.report(f"{where}: bash can't run the script past this line", _may_restrict(text))
        elif own or not (_SOURCING.search(line) or "2>" in line):
            # The status of `source` is that of the file's last test, and `2>` shows that a failure is expected.
            code = "\n".join((line, *found))
            if _QUOTED_ASSIGNMENT.fullmatch(line):
                code = _LITERAL_FLAG.sub("-D", code)  # bash assigns these even if a substitution fails
            evaluation.report(f"{where}: the command failed", _may_restrict(code))


def _may_restrict(text: str) -> bool:
    """Returns True if shell code could set an access restriction.

    That is the case if the code mentions a restricting property, or takes JVM flags from another file or command.
    """
    code = re.sub(r"(?m)^\s*#.*$", "", text)
    return bool(restrictions_in(code) or _SOURCING.search(code) or _COMPUTED_FLAGS.search(code))
