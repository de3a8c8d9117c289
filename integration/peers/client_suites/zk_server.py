"""Replaces ZooKeeper's `zkServer.sh` in client test suites, which call it to start their servers.

    python zk_server.py start-foreground CONFIG

A configuration with `server.N` lines starts that member. Any other uses the shared ensemble of `stage` if it is free,
and otherwise starts a standalone server. Properties in SERVER_JVMFLAGS become lines of the configuration.

This script runs for every server of every test, so it keeps its imports small.
"""

import json
import os
import signal
import socket
import sys

STAGE = "ZKBRIDGE_STAGE"
"""The environment variable with the port on which this script asks for the shared ensemble (see `stage`)."""
COMMAND = "ZKBRIDGE_SERVER_COMMAND"
"""The environment variable with the server's command as JSON. The configuration's path is appended to it."""


def settings_of(path: str) -> dict[str, str]:
    """Returns the settings of the file, and the system properties in SERVER_JVMFLAGS."""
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


def use_stage(settings: dict[str, str]) -> None:
    """Has the test's client port forwarded to the shared ensemble, and exits when the test is done with it.

    Returns only if the shared ensemble cannot be used.
    """
    port = os.environ.get(STAGE)
    if port is None or any(key.startswith("server.") for key in settings):
        return
    with socket.create_connection(("127.0.0.1", int(port))) as stage:
        folder = settings["dataDir"]
        # The inode distinguishes a folder that was deleted and created again.
        wanted = {"port": int(settings["clientPort"]), "folder": f"{folder} {os.stat(folder).st_ino}"}
        stage.sendall(json.dumps(wanted).encode() + b"\n")
        with stage.makefile() as answers:
            answer = answers.readline().strip()
            print(f"the stage says {answer}", flush=True)
            if answer == "taken":
                return
            # On SIGTERM, release the port, and exit only after the stage has closed its client connections.
            signal.signal(signal.SIGTERM, lambda *_: stage.shutdown(socket.SHUT_WR))
            answers.read()
    sys.exit(0)


def main() -> None:
    """Replaces this process with the server. Never returns."""
    _, verb, path = sys.argv
    assert verb == "start-foreground", verb
    settings = settings_of(path)
    use_stage(settings)
    whole = f"{path}.whole"
    with open(whole, "w") as lines:
        lines.writelines(f"{key}={value}\n" for key, value in settings.items())
    # ZooKeeper reads some settings only from system properties.
    os.environ["JAVA_TOOL_OPTIONS"] = os.environ.get("SERVER_JVMFLAGS", "")
    command = [*json.loads(os.environ[COMMAND]), whole]
    os.execvp(command[0], command)


if __name__ == "__main__":
    main()
