"""Reads this process's resource use from the kernel, under the names of Prometheus' process collectors."""

import os
import resource
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from etcdcore.prometheus import Family, counter, gauge

_PROC: Final = Path("/proc/self")
_NO_LIMIT: Final = float((1 << 64) - 1)
"""The value that Prometheus' Go collector reports for an unlimited resource."""


def process_families() -> Iterator[Family]:
    """Yields the metrics that both zkbridge and etcdcore export: CPU time, descriptors, memory and start time."""
    usage = resource.getrusage(resource.RUSAGE_SELF)
    yield counter(
        "process_cpu_seconds_total",
        "CPU seconds that this process has used, in user and kernel mode.",
        round(usage.ru_utime + usage.ru_stime, 6),
    )
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    yield gauge("process_max_fds", "Soft limit on this process's file descriptors (RLIMIT_NOFILE).", limit)
    if not _PROC.is_dir():
        # Without /proc, the peak is the closest figure available.
        yield gauge(
            "process_resident_memory_bytes", "Peak bytes of RAM that this process has occupied.", usage.ru_maxrss * 1024
        )
        return
    yield gauge("process_open_fds", "File descriptors that this process holds.", len(os.listdir(_PROC / "fd")))
    mapped, resident = (int(pages) * resource.getpagesize() for pages in (_PROC / "statm").read_text().split()[:2])
    yield gauge("process_virtual_memory_bytes", "Bytes of address space that this process has mapped.", mapped)
    yield gauge("process_resident_memory_bytes", "Bytes of RAM that this process occupies.", resident)
    yield gauge("process_start_time_seconds", "Unix time at which this process started.", _start_time_s())


def etcd_process_families() -> Iterator[Family]:
    """Yields the metrics of `process_families`, plus the other process metrics that etcd exports."""
    aliases = {"process_max_fds": "os_fd_limit", "process_open_fds": "os_fd_used"}
    for family in process_families():
        yield family
        if family.name in aliases:
            ((_, _, value),) = family.samples
            yield gauge(aliases[family.name], f"Same value as {family.name}.", value)
    limit = resource.getrlimit(resource.RLIMIT_AS)[0]
    yield gauge(
        "process_virtual_memory_max_bytes",
        "Soft limit on this process's address space (RLIMIT_AS).",
        _NO_LIMIT if limit == resource.RLIM_INFINITY else limit,
    )
    if _PROC.is_dir():
        yield from _network_families()


def _network_families() -> Iterator[Family]:
    """Yields the traffic of the whole network namespace, as Prometheus' Go collector does."""
    lines = (_PROC / "net" / "netstat").read_text().splitlines()
    header = next((number for number, line in enumerate(lines) if line.startswith("IpExt:")), None)
    if header is None:
        return
    values = dict(zip(lines[header].split(), lines[header + 1].split(), strict=False))
    for field, name, direction in (("InOctets", "receive", "received"), ("OutOctets", "transmit", "sent")):
        yield counter(
            f"process_network_{name}_bytes_total",
            f"IP bytes {direction} in this process's network namespace, by all processes in it.",
            int(values.get(field, 0)),
        )


def _start_time_s() -> float:
    """Returns the Unix time at which this process started."""
    # The command name may contain spaces and brackets. Field 19 after it is the start, in clock ticks since boot.
    fields = (_PROC / "stat").read_text().rpartition(")")[2].split()
    since_boot_s = int(fields[19]) / os.sysconf("SC_CLK_TCK")
    return round(time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) + since_boot_s, 2)
