"""Tests that a cached wheel is relabelled with the version of a new commit without being rebuilt."""

import base64
import csv
import hashlib
from zipfile import ZipFile

from zkbridge.packaging import wheels
from zkbridge.packaging.stamp import stamp_wheel
from zkbridge.packaging.version import VERSION_VARIABLE

TAGS = "cp311-cp311-linux_x86_64.whl"


def make_wheel(folder):
    folder.mkdir(parents=True, exist_ok=True)
    wheel = folder / f"zkbridge-1.0-{TAGS}"
    with ZipFile(wheel, "w") as archive:
        archive.writestr("zkbridge-1.0.dist-info/RECORD", "")
        archive.writestr("zkbridge-1.0.dist-info/METADATA", "Metadata-Version: 2.4\nVersion: 1.0\n\nVersion: text\n")
        archive.writestr("zkbridge/__init__.py", '"""Text."""\n\n__version__ = "0.1.0"\n')
        archive.writestr("etcdcore/__init__.py", '__version__ = "0.1.0"\n')
        archive.writestr("zkbridge/a,b.so", b"\0machine code")
    return wheel


def test_the_version_is_in_the_name_the_metadata_and_both_packages(tmp_path):
    wheel = stamp_wheel(make_wheel(tmp_path), "2.0.post1+compiled")
    assert list(tmp_path.iterdir()) == [wheel] == [tmp_path / f"zkbridge-2.0.post1+compiled-{TAGS}"]
    with ZipFile(wheel) as archive:
        metadata = archive.read("zkbridge-2.0.post1+compiled.dist-info/METADATA")
        assert metadata == b"Metadata-Version: 2.4\nVersion: 2.0.post1+compiled\n\nVersion: text\n"
        assert archive.read("zkbridge/__init__.py") == b'"""Text."""\n\n__version__ = "2.0.post1"\n'
        assert archive.read("etcdcore/__init__.py") == b'__version__ = "2.0.post1"\n'
        assert archive.read("zkbridge/a,b.so") == b"\0machine code"


def test_the_record_lists_every_file_with_its_hash_and_size(tmp_path):
    with ZipFile(stamp_wheel(make_wheel(tmp_path), "2.0")) as archive:
        *rows, last = csv.reader(archive.read("zkbridge-2.0.dist-info/RECORD").decode().splitlines())
        assert [row[0] for row in (*rows, last)] == archive.namelist()
        assert last == ["zkbridge-2.0.dist-info/RECORD", "", ""]
        for name, digest, size in rows:
            assert base64.urlsafe_b64decode(digest.removeprefix("sha256=") + "=") == (
                hashlib.sha256(archive.read(name)).digest()
            )
            assert int(size) == len(archive.read(name))


def test_a_new_version_of_the_same_sources_is_not_built_again(tmp_path, monkeypatch):
    monkeypatch.setattr(wheels, "WHEELS", tmp_path)
    make_wheel(tmp_path / f"compiled-{wheels.digest()}")
    monkeypatch.setenv(VERSION_VARIABLE, "2.0")
    assert wheels.build_wheel(wheels.BuildKind.COMPILED, python="false").name == f"zkbridge-2.0-{TAGS}"


def test_a_copied_wheel_replaces_its_earlier_versions_only(tmp_path):
    make_wheel(tmp_path / "dist")
    plain = tmp_path / "dist" / "zkbridge-1.0-py3-none-any.whl"
    plain.touch()
    copied = wheels.copy_wheel(stamp_wheel(make_wheel(tmp_path), "2.0+compiled"), tmp_path / "dist")
    assert set((tmp_path / "dist").iterdir()) == {plain, copied}
