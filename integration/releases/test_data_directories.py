"""Tests that the current build opens the data directories of earlier releases, with all of their content.

`write_archives` archives those directories. An archive is never written again or removed.
"""

import json
import tarfile

import pytest

from etcdcore import MemberConfig
from etcdcore.member.state.applied_state import read_applied_index
from etcdcore.member.state.recovery import open_parts
from etcdcore.storage import wal
from etcdcore.storage.datadir import FORMAT
from integration.peers.build import our_python
from integration.releases.deployments import ARCHIVES, Deployment, running
from integration.releases.stored_keys import exercise_keys, read_keys
from integration.releases.stored_tree import exercise_tree, read_tree
from zkbridge.keyspace.keys import FORMAT_VERSION

DEPLOYMENTS = [Deployment.of_archive(path) for path in sorted(ARCHIVES.glob("*.tar.xz"))]


def unpack(deployment, folder):
    """Extracts an archived data directory into `folder`. Returns the content that the release reported for it."""
    with tarfile.open(deployment.archive) as archive:
        archive.extraction_filter = getattr(tarfile, "data_filter", None)  # Python has this filter since 3.11.4.
        archive.extractall(folder)
    return json.loads((folder / "expected.json").read_text())


def stored_part(tree):
    """Returns the tree without the mtime of /zookeeper/config. Until the first reconfig, that is the server's start
    time.
    """
    config = tree["/zookeeper/config"]
    return tree | {"/zookeeper/config": config | {"stat": config["stat"] | {"mtime": None}}}


@pytest.mark.parametrize("deployment", DEPLOYMENTS, ids=lambda deployment: deployment.name)
def test_the_data_of_a_release_is_served_and_can_be_changed(deployment, tmp_path):
    expected = unpack(deployment, tmp_path)
    with running(deployment, our_python(), tmp_path) as servers:
        for server, keys in zip(servers, expected["keys"], strict=True):
            assert read_keys(server.etcd_port, expected["revisions"]) == keys
            if server.client_port:
                assert stored_part(read_tree(server.client_port)) == stored_part(expected["tree"])
        last = servers[-1]
        exercise_keys(last.etcd_port, expected["revisions"])
        if last.client_port:
            exercise_tree(last.client_port, expected["tree"], expected["sessions"])


@pytest.mark.parametrize("deployment", DEPLOYMENTS, ids=lambda deployment: deployment.name)
def test_the_archives_cover_both_the_log_and_the_store(deployment, tmp_path):
    """An archive made after kill -9 must have WAL entries left to replay. An archive made after SIGTERM must not."""
    unpack(deployment, tmp_path)
    parts = open_parts(MemberConfig(tmp_path / "m1", segment_bytes=1 << 20), None, None)
    unapplied_count = parts.log.last_index() - read_applied_index(parts.engine)
    parts.wal.files.close()
    parts.close()
    assert (unapplied_count > 10) == (deployment.ending == "kill")


def test_an_archive_has_the_formats_that_are_written_now():
    """A commit that introduces a storage format must also add archived data directories in that format."""
    formats = set()
    for deployment in DEPLOYMENTS:
        with tarfile.open(deployment.archive) as archive:
            expected = json.load(archive.extractfile("./expected.json"))
            formats.add((archive.extractfile("./m1/member/format").read(), expected.get("keyspace_format")))
    assert (FORMAT, FORMAT_VERSION) in formats
    assert wal.FORMAT_VERSION == 1, "the archives hold logs of format 1 only"
