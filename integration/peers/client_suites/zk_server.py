"""Stands in for ZooKeeper's `zkServer.sh` in the suites of clients, which call it to start their servers.

    python zk_server.py start-foreground CONFIG

A configuration with `server.N` lines starts that member, ours or ZooKeeper's. One without gets its port from a `stage`,
if there is one that nobody uses, else a server on its own. Properties in SERVER_JVMFLAGS become lines of the file.

Runs for every server of every test, so it imports what it needs and no more.
"""

import json
import os
import signal
import socket
import sys

STAGE = "ZKBRIDGE_STAGE"
"""The environment's name for the port of the stage."""
COMMAND = "ZKBRIDGE_SERVER_COMMAND"
"""And for the command that starts a server, as JSON; the configuration's path follows it."""


def settings_of(path: str) -> dict[str, str]:
    """The file's, and those of the environment, which ZooKeeper reads as system properties."""
    found = {}
    with open(path) as lines:
        for line in lines:
            key, sign, value = line.strip().partition("=")
            if sign and not key.startswith("#"):
                found[key.strip()] = value.strip()
    for word in os.environ.get("SERVER_JVMFLAGS", "").split():
        key, sign, value = word.removeprefix("-D").partition("=")
        if sign:
            found[key.removeprefix("zookeeper.")] = value
    return found


def ask_stage(settings: dict[str, str]) -> None:
    """Returns if the stage has no place; else when it has ended."""
    port = os.environ.get(STAGE)
    if port is None or any(key.startswith("server.") for key in settings):
        return
    with socket.create_connection(("127.0.0.1", int(port))) as stage:
        folder = settings["dataDir"]
        # One that was deleted and made again is another.
        wanted = {"port": int(settings["clientPort"]), "folder": f"{folder} {os.stat(folder).st_ino}"}
        stage.sendall(json.dumps(wanted).encode() + b"\n")
        with stage.makefile() as answers:
            answer = answers.readline().strip()
            print(f"the stage says {answer}", flush=True)
            if answer == "taken":
                return
            # SIGTERM: the port is given back, and this process ends only when nobody is connected to it any more.
            signal.signal(signal.SIGTERM, lambda *_: stage.shutdown(socket.SHUT_WR))
            answers.read()
    sys.exit(0)


def main() -> None:
    """Never returns: this process becomes the server."""
    _, verb, path = sys.argv
    assert verb == "start-foreground", verb
    settings = settings_of(path)
    ask_stage(settings)
    whole = f"{path}.whole"
    with open(whole, "w") as lines:
        lines.writelines(f"{key}={value}\n" for key, value in settings.items())
    # ZooKeeper itself takes some of them as system properties only.
    os.environ["JAVA_TOOL_OPTIONS"] = os.environ.get("SERVER_JVMFLAGS", "")
    command = [*json.loads(os.environ[COMMAND]), whole]
    os.execvp(command[0], command)


if __name__ == "__main__":
    main()
