"""Tests that the checked-in protobuf modules match their schemas."""

from pathlib import Path

from etcdcore.pb import generate


def test_regenerating_the_modules_changes_nothing(tmp_path: Path) -> None:
    generate.generate(tmp_path)
    made = {path.name: path.read_bytes() for path in (tmp_path / "etcdcore" / "pb").iterdir()}
    checked_in = {path.name: path.read_bytes() for path in (generate.REPOSITORY / "etcdcore" / "pb").glob("*_pb2.py*")}
    assert made == checked_in
    assert len(made) == 2 * len(list(generate.SCHEMAS.glob("*.proto")))
