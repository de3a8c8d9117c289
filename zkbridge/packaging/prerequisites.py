"""Checks for the system programs that a build needs, and installs missing programs with apt-get if run as root.

    python3 -m zkbridge.packaging.prerequisites venv compiler headers

The command lists the programs that are still missing afterwards. It fails if `venv` is missing. With CI=true in the
environment, it fails if any program is missing.
"""

from __future__ import annotations

import importlib.util
import os
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

LOCK_TIMEOUT_S = 600
"""How long apt-get waits for another installation to finish."""
DPKG_JOURNAL = Path("/var/lib/dpkg/updates")
"""The folder of dpkg's journal. Files that are left in it show that an installation was interrupted."""


@dataclass(frozen=True, slots=True)
class Prerequisite:
    """A system program that the build needs: the Debian packages that provide it, and a check that it is installed."""

    packages: Sequence[str]
    is_present: Callable[[], bool]


FOR_BUILDS: Mapping[str, Prerequisite] = {
    "venv": Prerequisite(["python3-venv"], lambda: all(map(importlib.util.find_spec, ("venv", "ensurepip")))),
    "compiler": Prerequisite(["gcc", "libc6-dev"], lambda: any(map(shutil.which, ("cc", "gcc", "clang")))),
    "headers": Prerequisite(
        [f"python{sys.version_info.major}.{sys.version_info.minor}-dev"],
        lambda: Path(sysconfig.get_path("include"), "Python.h").exists(),
    ),
}


def find_missing(names: Sequence[str], known: Mapping[str, Prerequisite] = FOR_BUILDS) -> list[str]:
    """Returns the names of the programs that are not installed."""
    if unknown := [name for name in names if name not in known]:
        raise SystemExit(f"unknown program {unknown[0]!r}; the known programs are {', '.join(known)}")
    return [name for name in names if not known[name].is_present()]


def install(packages: Sequence[str]) -> None:
    """Installs Debian packages quietly. A failure raises no error, so the caller must check what is still missing.

    Each command runs in a new Unix session so that Ctrl-C does not reach it, because an interrupted dpkg blocks all
    later installations. An earlier interrupted installation is repaired first.
    """
    commands = [["apt-get", "-qq", "update"]]
    if DPKG_JOURNAL.is_dir() and any(DPKG_JOURNAL.iterdir()):
        commands.append(["dpkg", "--configure", "-a"])
    wait = ["-o", f"DPkg::Lock::Timeout={LOCK_TIMEOUT_S}"]
    commands.append(["apt-get", "-qq", "-y", *wait, "install", "--no-install-recommends", *packages])
    environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
    for command in commands:
        subprocess.run(
            command,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            check=False,
            start_new_session=True,
        )


def provide(names: Sequence[str], known: Mapping[str, Prerequisite] = FOR_BUILDS) -> list[str]:
    """Installs the missing programs if this process is root, and returns the names of those that are still missing."""
    missing = find_missing(names, known)
    if missing and os.geteuid() == 0 and shutil.which("apt-get") is not None:
        packages = [package for name in missing for package in known[name].packages]
        print(f"installing {' '.join(packages)} through apt-get; this may take minutes", flush=True)
        install(packages)
        missing = find_missing(names, known)
    return missing


def main(names: Sequence[str], known: Mapping[str, Prerequisite] = FOR_BUILDS) -> int:
    """Installs the missing programs if possible, reports those that are still missing, and returns the exit status."""
    missing = provide(names, known)
    if not missing:
        return 0
    packages = [package for name in missing for package in known[name].packages]
    print(f"missing: {', '.join(missing)}; on Debian: apt-get install {' '.join(packages)}", file=sys.stderr)
    return 1 if os.environ.get("CI", "").lower() in {"1", "true", "yes"} or "venv" in missing else 0


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
