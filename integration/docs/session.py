"""Runs the blocks of one page as a bash script, in its own network and PID namespaces.

In them the documented ports (2181, 2379, 9092) are always free, and no process outlives the page. After a block that
starts servers, the script waits for all ports that the page lists, because a server may open its client port last.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from integration.docs.pages import Block, Page
from integration.docs.programs import environment
from integration.peers.requirements import refuse

TIMEOUT_S = 280
LISTEN_TRIES = 1200
PRELUDE = f"""
is_listening() {{
    cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk -v port=":$(printf %04X "$1")" \
        '$4 == "0A" && substr($2, length($2) - 4) == port {{ found = 1 }} END {{ exit !found }}'
}}
wait_listening() {{
    tries=0
    for port in "$@"; do
        until is_listening "$port"; do
            tries=$((tries + 1))
            if [ "$tries" -gt {LISTEN_TRIES} ]; then echo "nothing listens on port $port" >&2; exit 1; fi
            sleep 0.1
        done
    done
}}
"""
LOOPBACK_UP = (
    "import fcntl, socket, struct; s = socket.socket(); "
    "fcntl.ioctl(s, 0x8914, struct.pack('16sh14x', b'lo', 0x49))"  # SIOCSIFFLAGS: up, loopback, running
)


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result of running a page. In `output`, the last line that starts with `:: ` names the last block reached."""

    status: int
    output: str


def script_of(page: Page) -> str:
    """Returns the page as a bash script that stops at the first failing command."""
    parts = ["set -eu -o pipefail", PRELUDE]
    for block in page.blocks:
        if block.file_name:
            parts.append(_here_document(block.file_name, block.text))
        elif block.is_run:
            parts += [f"echo {shlex.quote(f':: {page.name}:{block.line}')}", *_commands(block)]
    parts.append("echo ':: end'")
    return "\n".join(parts) + "\n"


def _commands(block: Block) -> list[str]:
    if block.language == "python":
        name = f"block_{block.line}.py"
        return [_here_document(name, block.text), f"python {name}"]
    if block.language == "java":
        name = f"Block{block.line}.java"
        return [_here_document(name, block.text), f"java-with-curator {name}"]
    if not block.ports:
        return [block.text]
    return [block.text, f"wait_listening {' '.join(map(str, block.ports))}"]


def _here_document(name: str, text: str) -> str:
    assert "END_OF_BLOCK" not in text
    folder, file = shlex.quote(os.path.dirname(name) or "."), shlex.quote(name)
    return f"mkdir -p {folder}; cat > {file} <<'END_OF_BLOCK'\n{text}END_OF_BLOCK"


def namespace_command() -> list[str]:
    """Returns the `unshare` prefix that gives a command its own namespaces. Skips the test if that is impossible."""
    unshare = shutil.which("unshare")
    if unshare is None:
        refuse("unshare is not installed (apt-get install util-linux)")
    command = [unshare, "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if os.geteuid() != 0:
        command.append("--map-root-user")
    if subprocess.run([*command, "true"], capture_output=True, check=False).returncode != 0:
        refuse("this machine gives no network namespace (user namespaces are off; root has them)")
    return command


def run_page(page: Page, folder: Path, programs: Path) -> Outcome:
    """Runs the page in `folder`, which is also the home directory."""
    script = folder.with_name("script.sh")
    script.write_text(script_of(page))
    up = shlex.join(["python", "-c", LOOPBACK_UP])
    command = [*namespace_command(), "bash", "-c", f"{up} && exec bash {shlex.quote(str(script))}"]
    with folder.with_name("output").open("w+b") as output:
        try:
            status = subprocess.run(
                command,
                cwd=folder,
                env=environment(programs, folder),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                timeout=TIMEOUT_S,
                check=False,
            ).returncode
        except subprocess.TimeoutExpired:
            status = -1
        output.seek(0)
        return Outcome(status, output.read().decode("utf-8", "replace"))
