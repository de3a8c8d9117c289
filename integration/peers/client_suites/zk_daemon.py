"""Replaces the `zkServer.sh` that the C client's tests call. It runs `zk_server` as a background process.

    python zk_daemon.py start|stop|status CONFIG                               a member of an ensemble
    python zk_daemon.py startClean|start|startCleanReadOnly|stop [HOST:PORT]   the single server, on port 22181

ZKROOT names the folder for all files.
"""

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

PORT = 22181
PEER_PORTS = (22881, 22882, 22883)
TIMEOUT_S = 180


def standalone_config(verb: str) -> Path:
    """Returns the single server's configuration file, and writes it first if the verb starts the server."""
    folder = Path(os.environ["ZKROOT"]) / "one"
    config = folder / "zoo.cfg"
    if not verb.startswith("start"):
        return config
    if verb != "start":
        shutil.rmtree(folder / "data", ignore_errors=True)
    (folder / "data").mkdir(parents=True, exist_ok=True)
    lines = [f"clientPort={PORT}", f"dataDir={folder / 'data'}", "tickTime=500", "4lw.commands.whitelist=*"]
    lines.append(f"maxClientCnxns={os.environ.get('ZKMAXCNXNS', '0')}")
    if verb == "startCleanReadOnly":
        # One member of three. The other two never start.
        (folder / "data" / "myid").write_text("1\n")
        lines += [f"server.{n}=127.0.0.1:{port}:{port + 1000}" for n, port in enumerate(PEER_PORTS, 1)]
        lines += ["initLimit=5", "syncLimit=2", "readonlymode.enabled=true"]
    config.write_text("\n".join(lines) + "\n")
    return config


def mode(config: Path) -> str:
    """Returns the mode that `srvr` reports, or an empty string while the server does not serve."""
    port = next(line.partition("=")[2] for line in config.read_text().splitlines() if line.startswith("clientPort="))
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", int(port)), timeout=5) as asked:
        asked.sendall(b"srvr")
        with asked.makefile() as answer:
            return answer.read().partition("Mode: ")[2].partition("\n")[0]
    return ""


def wait_mode(config: Path) -> str:
    """Waits until the server serves, and returns its mode. Returns an empty string on timeout."""
    end = time.monotonic() + TIMEOUT_S
    while not (found := mode(config)) and time.monotonic() < end:
        time.sleep(0.05)
    return found


def start(config: Path) -> None:
    """Starts the server in the background, without waiting for it."""
    command = [
        sys.executable,
        "-S",
        "-E",
        str(Path(__file__).with_name("zk_server.py")),
        "start-foreground",
        str(config),
    ]
    with open(f"{config}.log", "ab") as log:
        child = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
    Path(f"{config}.pid").write_text(str(child.pid))


def stop(config: Path) -> None:
    """Stops the server if it is running, and waits until it has exited."""
    pid_file = Path(f"{config}.pid")
    if pid_file.exists():
        pid = int(pid_file.read_text())
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGTERM)
            # The server is an orphan, so init reaps it as soon as it exits.
            while True:
                time.sleep(0.02)
                os.kill(pid, 0)
        pid_file.unlink()


def main() -> int:
    """Returns the exit status."""
    verb, what = sys.argv[1], sys.argv[2] if len(sys.argv) > 2 else ""
    is_member = what.endswith(".conf")
    config = Path(what) if is_member else standalone_config(verb)
    if verb == "status":
        print(f"Mode: {wait_mode(config)}")
    elif verb == "stop":
        stop(config)
    else:
        stop(config)
        start(config)
        if not is_member:
            return 0 if wait_mode(config) else 1
    return 0


if __name__ == "__main__":
    raise SystemExit(main())
