"""The system programs that the tests need. `zkbridge.packaging.prerequisites` checks for them and installs them."""

from __future__ import annotations

import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

from zkbridge.packaging.prerequisites import FOR_BUILDS, Prerequisite


def _on_path(*programs: str) -> Callable[[], bool]:
    return lambda: all(map(shutil.which, programs))


def has_docker() -> bool:
    """Returns whether a Docker engine responds, or the programs needed to start an engine are installed."""
    if shutil.which("docker") is None:
        return False
    if all(map(shutil.which, ("dockerd", "docker-compose", "iptables", "debootstrap"))):
        return True
    return subprocess.run(["docker", "version"], capture_output=True, check=False).returncode == 0


PROGRAMS = {
    **FOR_BUILDS,
    "java": Prerequisite(["openjdk-17-jdk-headless"], _on_path("java", "javac")),
    "maven": Prerequisite(["maven"], _on_path("mvn")),
    "golang": Prerequisite(["golang-go"], lambda: bool(shutil.which("go")) or Path("/usr/local/go/bin/go").exists()),
    "curl": Prerequisite(["curl"], _on_path("curl")),
    "openssl": Prerequisite(["openssl"], _on_path("openssl")),
    "systemd-analyze": Prerequisite(["systemd"], _on_path("systemd-analyze")),
    "cppunit": Prerequisite(
        ["g++", "cmake", "make", "libcppunit-dev"],
        lambda: bool(shutil.which("cmake")) and Path("/usr/include/cppunit").exists(),
    ),
    "network": Prerequisite(
        ["iproute2", "nftables", "util-linux", "e2fsprogs"], _on_path("ip", "nft", "nsenter", "mkfs.ext4")
    ),
    "docker": Prerequisite(["docker.io", "docker-compose", "iptables", "debootstrap"], has_docker),
}
