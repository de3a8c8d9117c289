"""Writes the archives in `data/` with an installed release. Run it for each commit that introduces a storage format:

    python -m integration.releases.write_archives COMMIT VENV [MEMBER_COUNT...]

VENV is a virtual environment with that commit installed; the member counts are 1 and 3 by default. An archive holds
one data directory for each member, and `expected.json` with what the release itself answered. It needs GNU tar and cp.
"""

import json
import os
import signal
import subprocess
import sys
import tempfile
from itertools import product
from pathlib import Path

from etcdcore.storage.synced_state import PREFIX, SYNCED_FILE_NAME
from integration.peers.build import earlier_python
from integration.releases.deployments import ARCHIVES, Deployment, running
from integration.releases.stored_keys import read_keys, write_keys
from integration.releases.stored_tree import read_tree, write_tree

PRINT_KEYSPACE_FORMAT = "from zkbridge.keyspace.keys import FORMAT_VERSION; print(FORMAT_VERSION)"


def write_archive(deployment: Deployment, python: list[str], work: Path) -> None:
    written, packed = work / "written", work / "packed"
    written.mkdir()
    packed.mkdir()
    with running(deployment, python, written) as servers:
        first = servers[0]
        expected = {"revisions": write_keys(first.etcd_port)}
        if first.client_port:
            expected["keyspace_format"] = int(subprocess.check_output([*python, "-c", PRINT_KEYSPACE_FORMAT]))
            expected["sessions"] = write_tree(first.client_port)
            expected["tree"] = read_tree(first.client_port)
        expected["keys"] = [read_keys(server.etcd_port, expected["revisions"]) for server in servers]
        for server in servers:
            if deployment.ending == "term":
                server.child.terminate()
            else:
                os.kill(server.child.pid, signal.SIGKILL)
    (packed / "expected.json").write_text(json.dumps(expected, indent=1))
    # Log segments are preallocated. As sparse files they take no space in the archive.
    subprocess.run(["cp", "-r", "--sparse=always", *(server.data_dir for server in servers), packed], check=True)
    for path in packed.rglob(SYNCED_FILE_NAME):
        # Earlier releases begin the file with a hash of the boot id, which does not belong into an archive.
        path.write_bytes(PREFIX + path.read_bytes()[len(PREFIX) :])
    anonymous = ["--owner=0", "--group=0", "--numeric-owner", "--mtime=@0", "--sort=name", "--exclude=lock*"]
    subprocess.run(["tar", "--sparse", *anonymous, "-cJf", deployment.archive, "-C", packed, "."], check=True)


def main(release: str, venv: str, *member_counts: str) -> None:
    ARCHIVES.mkdir(exist_ok=True)
    for command, count, ending in product(("zkbridge", "etcdcore"), member_counts or ("1", "3"), ("term", "kill")):
        deployment = Deployment(release, command, int(count), ending)
        with tempfile.TemporaryDirectory() as work:
            write_archive(deployment, earlier_python(Path(venv)), Path(work))
        print(deployment.archive.name, deployment.archive.stat().st_size, "bytes")


if __name__ == "__main__":
    main(*sys.argv[1:])
