"""Runs a server as a process: sets up the event loop, handles signals and chooses the exit status.

The first SIGTERM or SIGINT starts the shutdown, and later ones are ignored. After the shutdown the signal is raised
again with its default action, so that the parent process sees it (status 143 or 130). PID 1 exits with 0 instead.
Source: etcd pkg/osutil/interrupt_unix.go.
"""

import asyncio
import gc
import os
import platform
import signal
import socket
import sys
from typing import Final

import uvloop

from etcdcore.bootstrap.static import has_log
from etcdcore.config.flags.settings import Settings
from etcdcore.errors import EngineError
from etcdcore.logs.logger import get_logger
from etcdcore.rpc.listening import StartError
from etcdcore.server.server import ServerRunner
from etcdcore.server.startup_log import startup_fields
from etcdcore.storage.errors import StorageError

_log = get_logger()

EXIT_FAILED: Final = 1
DEFRAG_FLAG: Final = "bootstrap-defrag-threshold-megabytes"
NOTIFY_VARIABLE: Final = "NOTIFY_SOCKET"
SWITCH_INTERVAL_S: Final = 0.0002
"""Python's thread switch interval. It bounds how long the WAL thread waits for the GIL after an fsync."""
GARBAGE_THRESHOLDS: Final = (50_000, 20, 1000)
"""The thresholds of Python's garbage collector.

The key index holds many objects without cycles, and the default thresholds would scan those objects too often.
"""


def run(settings: Settings) -> int:
    """Runs the server until a signal stops it. Returns the exit status."""
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    gc.set_threshold(*GARBAGE_THRESHOLDS)
    for note in settings.notes:
        _log.warning(note)
    received: list[signal.Signals] = []
    try:
        uvloop.run(_serve(settings, received))
    except (StartError, OSError, ExceptionGroup) as error:
        for cause in _causes(error):
            _log.critical("server failed", error=str(cause) or repr(cause))
        return EXIT_FAILED
    _log.info("server stopped")
    if received and os.getpid() != 1:
        signal.signal(received[0], signal.SIG_DFL)
        os.kill(os.getpid(), received[0])
    return 0


def _causes(error: Exception) -> list[Exception]:
    """Flattens `error`, which may be a nested exception group, into a list of errors to log.

    If a group contains anything but startup, storage and OS errors, that is a bug, and those other errors are raised.
    """
    if not isinstance(error, ExceptionGroup):
        return [error]
    expected, bugs = error.split((StartError, StorageError, EngineError, OSError))
    if bugs is not None:
        raise bugs
    assert expected is not None, "an exception group is never empty"
    return [cause for inner in expected.exceptions for cause in _causes(inner)]


async def _serve(settings: Settings, received: list[signal.Signals]) -> None:
    is_initialized = has_log(settings.config)
    processors = os.cpu_count() or 1
    line = startup_fields(settings, platform.python_version(), platform.machine(), processors, is_initialized)
    threshold_mb = settings.values.get(DEFRAG_FLAG, 0)
    assert isinstance(threshold_mb, int), f"--{DEFRAG_FLAG} is a number"
    runner = ServerRunner(settings.config, line, threshold_mb << 20)

    def end(number: signal.Signals) -> None:
        if not received:
            received.append(number)
            runner.stop()  # Stop first: logging raises if the log's pipe is closed.
            _log.info("received signal; stopping", signal=number.name)

    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, end, number)
    async with asyncio.TaskGroup() as group:
        notice = group.create_task(_notify_ready(runner), name="notify ready")
        await runner.serve()
        notice.cancel()


async def _notify_ready(runner: ServerRunner) -> None:
    """Sends READY=1 to `NOTIFY_SOCKET` (systemd's sd_notify) once the server is ready, as etcd does."""
    await runner.ready.wait()
    address = os.environ.get(NOTIFY_VARIABLE, "")
    if not address:
        return
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as channel:
            channel.sendto(b"READY=1", "\0" + address[1:] if address.startswith("@") else address)
    except OSError as error:
        _log.error("could not send READY=1 to systemd", error=str(error))
