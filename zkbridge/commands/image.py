"""The container image's entry point. It accepts the commands and variables of the official ZooKeeper and etcd images.

    container command                                effect
    none, zkServer.sh start-foreground, -flags       runs zkbridge serve on /conf/zoo.cfg or on the ZOO_ variables
    etcd …, /usr/local/bin/etcd …, etcdcore …        runs etcdcore with the same arguments and its ETCD_ variables
    health, zkServer.sh status                       checks that the container's server answers; needs no shell
    anything else                                    runs unchanged

The function `plan` decides what to run, and `main` runs it. A generated zoo.cfg stays in memory, so the root file
system may be read-only. Source: the entrypoint and the Dockerfile of the official ZooKeeper image.
"""

import errno
import os
import re
import socket
import sys
import urllib.error
import urllib.request
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from etcdcore.masking import mask_text
from etcdcore.text_files import read_text
from zkbridge.config.launch.image_variables import asked_restrictions
from zkbridge.config.launch.scripts import DIRECTORY_VARIABLE, script_paths
from zkbridge.config.table import settings
from zkbridge.config.table.flags import FLAGS, Flag
from zkbridge.config.zoo_cfg import is_off, read_zoo_cfg

CONF_DIR_DEFAULT: Final = "/conf"
DATA_DIR_DEFAULT: Final = "/data"
SERVER_DEFAULT: Final = f"server.1=localhost:2888:3888;{settings.CLIENT_PORT_DEFAULT}"
HEALTH_TIMEOUT_S: Final = 5.0
ANSWER_BYTES_MAX: Final = 1 << 16
ETCD_WORDS: Final = frozenset({"etcd", "etcdcore"})
USER_ID: Final = 1000
"""The uid of the container's user. The official ZooKeeper image has the same uid, so its volumes need no chown."""
# The variable, key and default of each line, in the order in which the official image writes them.
_KEYS: Final = (
    ("ZOO_DATA_DIR", "dataDir", DATA_DIR_DEFAULT),
    ("ZOO_DATA_LOG_DIR", "dataLogDir", "/datalog"),
    ("ZOO_TICK_TIME", "tickTime", settings.TICK_TIME.default),
    ("ZOO_INIT_LIMIT", "initLimit", "5"),
    ("ZOO_SYNC_LIMIT", "syncLimit", "2"),
    ("ZOO_AUTOPURGE_SNAPRETAINCOUNT", "autopurge.snapRetainCount", "3"),
    ("ZOO_AUTOPURGE_PURGEINTERVAL", "autopurge.purgeInterval", "0"),
    ("ZOO_MAX_CLIENT_CNXNS", "maxClientCnxns", settings.MAX_CLIENT_CNXNS.file_default),
    ("ZOO_STANDALONE_ENABLED", "standaloneEnabled", settings.STANDALONE_ENABLED.shown_default),
    ("ZOO_ADMINSERVER_ENABLED", "admin.enableServer", "true"),
)
_WITHOUT_EFFECT: Final = {
    "ZOO_LOG_DIR": "the log goes to standard error",
    "ZOO_LOG4J_PROP": "there is no log4j here; ZKBRIDGE_LOG_LEVEL sets the level",
    "CLIENT_JVMFLAGS": "there is no Java client in this image",
}
_FOREIGN: Final = re.compile(
    r"ALLOW_ANONYMOUS_LOGIN|ZOOKEEPER_(CLIENT_PORT|TICK_TIME|SERVER_ID|SERVERS|INIT_LIMIT|SYNC_LIMIT)"
)
"""Matches environment variables of Confluent's and Bitnami's ZooKeeper images that have no effect in this image."""
_TAKEN_FROM_OTHERS: Final = ("admin.enableServer", "admin.serverAddress", "maxClientCnxns", "maxCnxns")
"""The zoo.cfg keys that this image also reads from the environment variables of Confluent's and Bitnami's images.

All of these keys restrict access. If one of those images' variables requests any other restriction that would not be
enforced, `zkbridge serve` refuses to start.
"""


@dataclass(frozen=True, slots=True)
class Start:
    """The command that the container runs, and what must be prepared before it runs.

    `config` is the text of the zoo.cfg for `--config`, or None. `my_id` is written to the file `myid` in `data_dir`,
    unless that file exists. `notes` are messages to print before the command starts.
    """

    command: tuple[str, ...]
    config: str | None = None
    my_id: str = ""
    data_dir: str = ""
    notes: tuple[str, ...] = ()


def plan(words: Sequence[str], environment: Mapping[str, str], mounted: str | None) -> Start:
    """Decides which command the container runs.

    `words` is the container's command line. `mounted` is the text of the user's zoo.cfg, or None if there is none.
    """
    first = Path(words[0]).name if words else ""
    if first in ETCD_WORDS:
        return Start(("etcdcore", *words[1:]))
    is_server = first == "zkServer.sh" and tuple(words[1:2]) in ((), ("start-foreground",))
    if words and not words[0].startswith("-") and not is_server:
        return Start(tuple(words))
    flags = tuple(words) if words and words[0].startswith("-") else ()
    config = mounted if mounted is not None else _config_of(environment)
    notes = [f"{name}: no effect, {why}" for name, why in _WITHOUT_EFFECT.items() if environment.get(name)]
    foreign = sorted(name for name in environment if _FOREIGN.fullmatch(name))
    if foreign:
        notes.append(f"{', '.join(foreign)}: no effect, another image's variables; use ZOO_PORT, ZOO_TICK_TIME, …")
    data_dir = read_zoo_cfg(config).settings.get("dataDir") or DATA_DIR_DEFAULT
    return Start(("zkbridge", "serve", *flags), config, environment.get("ZOO_MY_ID") or "1", data_dir, tuple(notes))


def _config_of(environment: Mapping[str, str]) -> str:
    lines = [f"{key}={environment.get(name) or default}" for name, key, default in _KEYS]
    lines += [line for line in _limits_of_other_images(environment) if line not in lines]
    port = environment.get("ZOO_PORT", "")
    servers = environment.get("ZOO_SERVERS", "").split()
    if port:
        lines.append(f"clientPort={port}")
    if not servers and not port:
        servers = [SERVER_DEFAULT]
    lines += servers
    if whitelist := environment.get("ZOO_4LW_COMMANDS_WHITELIST"):
        lines.append(f"4lw.commands.whitelist={whitelist}")
    lines += environment.get("ZOO_CFG_EXTRA", "").split()
    return "\n".join(lines) + "\n"


def _limits_of_other_images(environment: Mapping[str, str]) -> list[str]:
    own = {name for name, _, _ in _KEYS} | {"ZOO_CFG_EXTRA"}
    asked = [one for one in asked_restrictions(environment) if one.variable not in own]
    # The AdminServer is on by default, so `true` could only undo another variable's `false`.
    return [f"{one.key}={one.value}" for one in asked if one.key in _TAKEN_FROM_OTHERS and one.value != "true"]


# --- running the command ---


def main() -> int:
    """Replaces this process with the container's command. Returns only for a health check or an error."""
    words, environment = sys.argv[1:], os.environ
    if words == ["health"] or words == ["zkServer.sh", "status"]:
        process, server = _server_process()
        return health(_adopt_server_identity(process, environment), process, server)
    try:
        start = plan(words, environment, _mounted(words, environment))
        if start.config is not None:
            _prepare(start)
    except OSError as error:
        return _report(f"{error.filename or 'the configuration'}: {error.strerror or error}; {_remedy(error)}")
    except ValueError as error:
        return _report(f"zoo.cfg: {error}")
    if Path(start.command[0]).name == "zkServer.sh":
        return _report("zkServer.sh takes `start-foreground [FILE]` or `status` here")
    for note in start.notes:
        _report(note)
    command = list(start.command)
    if start.config is not None:
        command += ["--config", _in_memory(start.config)]
        # The copy in memory has no folder in which `zkbridge serve` could find java.env.
        os.environ[DIRECTORY_VARIABLE] = _scripts_folder(words, environment)
    try:
        os.execvp(command[0], command)
    except OSError as error:
        _report(f"{command[0]}: {error.strerror}")
        return 127


def _report(text: str) -> int:
    print(f"zkbridge image: {mask_text(text)}", file=sys.stderr, flush=True)
    return 1


def _mounted(words: Sequence[str], environment: Mapping[str, str]) -> str | None:
    """Returns the text of the zoo.cfg given on the command line, or else of the one in the configuration directory.

    Returns None if there is neither.
    """
    named = _named_file(words, environment)
    path = named or Path(_conf_dir(environment), "zoo.cfg")
    return read_text(path) if named or path.exists() else None


def _conf_dir(environment: Mapping[str, str]) -> str:
    return environment.get(DIRECTORY_VARIABLE) or environment.get("ZOO_CONF_DIR") or CONF_DIR_DEFAULT


def _named_file(words: Sequence[str], environment: Mapping[str, str]) -> Path | None:
    """Returns the path of the zoo.cfg that the user specified, or None.

    The path comes from `zkServer.sh start-foreground FILE`, from --config or from ZKBRIDGE_CONFIG.
    """
    is_script = bool(words) and Path(words[0]).name == "zkServer.sh"
    if is_script and len(words) > 2:
        return Path(_conf_dir(environment), words[2])
    if words and not is_script and not words[0].startswith("-"):
        return None
    path = _flag(words, "config") or environment.get("ZKBRIDGE_CONFIG")
    return Path(path) if path else None


def _scripts_folder(words: Sequence[str], environment: Mapping[str, str]) -> str:
    """Returns the directory from which to load java.env and similar scripts.

    Normally this is the image's configuration directory. If no scripts are there and the user gave the path of a
    zoo.cfg, the directory of that zoo.cfg is used instead.
    """
    named, own = _named_file(words, environment), _conf_dir(environment)
    return own if named is None or script_paths(Path(own)) else str(named.parent)


def _prepare(start: Start) -> None:
    """Creates the data directory and the file `myid`, and checks that the directory is writable. Raises OSError.

    If this process is root, it then makes the image's user the owner of the directory and switches to that user, as the
    official ZooKeeper image does.
    """
    folder = Path(start.data_dir)
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    if not (folder / "myid").exists():
        (folder / "myid").touch(mode=0o600)
        (folder / "myid").write_text(f"{start.my_id}\n")
    probe = folder / f".zkbridge-image-{os.getpid()}"
    probe.write_bytes(b"test")
    probe.unlink()
    if os.geteuid() == 0:
        for path in (folder, *folder.rglob("*")):
            os.chown(path, USER_ID, USER_ID, follow_symlinks=False)
        os.setgroups([])
        os.setgid(USER_ID)
        os.setuid(USER_ID)


def _remedy(error: OSError) -> str:
    """Returns the advice to print for an error on the data directory or a configuration file."""
    if error.errno in (errno.EACCES, errno.EPERM):
        user = os.geteuid()
        return f"this container runs as uid {user}: give it the path (chown -R {user}), or run it as its owner"
    if error.errno == errno.EROFS:
        return "the volume is mounted read-only: mount it for writing"
    if error.errno in (errno.ENOSPC, errno.EDQUOT):
        return "the volume is full: free some space and start again"
    return "give the container a volume that it can read and write"


def _in_memory(text: str) -> str:
    """Writes the text to a memfd and returns a path that stays valid after exec."""
    descriptor = os.memfd_create("zoo.cfg", 0)
    os.write(descriptor, text.encode(errors="surrogateescape"))
    os.set_inheritable(descriptor, True)
    return f"/proc/self/fd/{descriptor}"


# --- the health check ---


def _server_process() -> tuple[str, list[str]]:
    """Returns the pid and command line of the container's server, which may run under an init process."""
    for number in sorted(int(path.name) for path in Path("/proc").iterdir() if path.name.isdigit()):
        try:
            words = Path(f"/proc/{number}/cmdline").read_bytes().decode("utf-8", "replace").split("\0")[:-1]
        except OSError:
            continue
        if number != os.getpid() and any(Path(word).name in ("zkbridge", "etcdcore") for word in words[:3]):
            return str(number), words
    return "self", []


def _adopt_server_identity(process: str, environment: Mapping[str, str]) -> Mapping[str, str]:
    """Switches from root to the server's user, and returns the server's environment variables.

    `process` is the server's pid. The user changes only if this process is root. If the server's variables cannot be
    read, `environment` is returned.
    """
    try:
        status = os.stat(f"/proc/{process}")
        # The health check executes java.env, which the server's user may edit, so it must not run as root.
        if os.geteuid() == 0 and status.st_uid != 0:
            os.setgroups([])
            os.setgid(status.st_gid)
            os.setuid(status.st_uid)
        variables = os.fsdecode(Path(f"/proc/{process}/environ").read_bytes()).split("\0")
    except OSError:
        return environment
    return dict(variable.split("=", 1) for variable in variables if "=" in variable)


def health(environment: Mapping[str, str], process: str, server: Sequence[str]) -> int:
    """Runs the container's health check. Returns 0 if the server answers, and 1 otherwise.

    `process` is the server's pid. `server` is its command line, which shows whether to probe it as ZooKeeper or as
    etcd.
    """
    if any(Path(word).name == "etcdcore" for word in server[:3]):
        return _etcd_health(environment, server)
    host, port, is_secure = _client_address(environment, process, server)
    try:
        with socket.create_connection((host, port), timeout=HEALTH_TIMEOUT_S) as connection:
            if is_secure:
                print("the TLS port is open; a further check would need a client certificate")
                return 0
            connection.sendall(b"srvr")
            answer = b""
            while len(answer) < ANSWER_BYTES_MAX and (piece := connection.recv(4096)):
                answer += piece
    except OSError as error:
        print(f"{host}:{port}: {error}")
        return 1
    print(answer.decode("utf-8", "replace"))
    return 0 if b"Mode: " in answer else 1


def _client_address(environment: Mapping[str, str], process: str, server: Sequence[str]) -> tuple[str, int, bool]:
    """Returns the server's client host and port from its configuration, and whether that port accepts only TLS."""
    from zkbridge.config.load import ConfigError, load_config

    flags: dict[str, str | None] = {}
    # A restriction in the file or the JVM flags may be valid only with certain flags, so all flags are passed on.
    for flag in FLAGS:
        if value := _server_flag(flag, server, environment):
            flags[flag.key] = value
    # The server's zoo.cfg may exist only as a memfd of its process.
    if config := flags.get("config"):
        flags["config"] = config.replace("/proc/self/", f"/proc/{process}/")
    try:
        found = load_config(flags, environment)
    except ConfigError:
        return settings.CLIENT_HOST_DEFAULT, settings.CLIENT_PORT_DEFAULT, False
    host, port, is_secure = found.client_host, found.client_port, False
    if port is None:
        assert found.tls is not None and found.tls.port is not None, "there is a port for clients"
        host, port, is_secure = found.tls.host, found.tls.port, True
    return host if host not in ("", "0.0.0.0", "::") else "127.0.0.1", port, is_secure


def _server_flag(flag: Flag, server: Sequence[str], environment: Mapping[str, str]) -> str:
    """Returns a flag's value from the server's command line `server`, else from its environment, else ""."""
    variable = environment.get(flag.variable, "")
    if not flag.is_switch:
        return _flag(server, flag.name) or variable
    is_on = f"--{flag.name}" in server or (f"--no-{flag.name}" not in server and not is_off(variable))
    return "true" if is_on else ""


def _etcd_health(environment: Mapping[str, str], server: Sequence[str]) -> int:
    urls = _flag(server, "listen-client-urls") or environment.get("ETCD_LISTEN_CLIENT_URLS") or "http://localhost:2379"
    url = urls.split(",")[0]
    scheme, _, address = url.partition("://")
    host, _, port = address.rpartition(":")
    host = "127.0.0.1" if host in ("", "0.0.0.0", "[::]") else host.strip("[]")
    try:
        if scheme == "https":
            # The check has no client certificate, so it only tests that the port is open.
            socket.create_connection((host, int(port)), timeout=HEALTH_TIMEOUT_S).close()
            return 0
        with urllib.request.urlopen(f"http://{host}:{port}/health", timeout=HEALTH_TIMEOUT_S) as answer:
            print(answer.read(ANSWER_BYTES_MAX).decode("utf-8", "replace"))
            return 0 if answer.status == 200 else 1
    except (OSError, ValueError, urllib.error.URLError) as error:
        print(mask_text(f"{url}: {error}"))
        return 1


def _flag(words: Sequence[str], name: str) -> str:
    """Returns the last value of `--name value` or `--name=value` in a command line, or "" if there is none."""
    for index, word in reversed(list(enumerate(words))):
        if word in (f"--{name}", f"-{name}") and index + 1 < len(words):
            return words[index + 1]
        for prefix in (f"--{name}=", f"-{name}="):
            if word.startswith(prefix):
                return word.removeprefix(prefix)
    return ""
