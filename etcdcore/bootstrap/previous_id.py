"""The place that a member had before it lost its data, in a file of its data directory.

Between the removal of the old id and the addition of the new one, the cluster does not list the member at all. The file
lets a newcomer go on after a crash at that point. A member that an operator has removed has no such file.
"""

import json
from dataclasses import asdict
from pathlib import Path
from typing import Final

from etcdcore.bootstrap.messages import MALFORMED, decode_known_member
from etcdcore.config.initial_cluster import KnownMember
from etcdcore.storage.file_ops import OsFileOps, replace_file
from etcdcore.storage.permissions import make_private_directory

FILE_NAME: Final = "former-place"


def read_previous_member(data_path: Path) -> KnownMember | None:
    """A torn file counts as none: nothing is asked of the cluster before the file is whole."""
    try:
        return decode_known_member(json.loads((data_path / FILE_NAME).read_bytes()))
    except (FileNotFoundError, *MALFORMED):
        return None


def write_previous_member(data_path: Path, member: KnownMember) -> None:
    """Returns once the file is durable. Raises OSError."""
    make_private_directory(data_path)
    replace_file(OsFileOps(), data_path / FILE_NAME, json.dumps(asdict(member)).encode())


def remove_previous_member(data_path: Path) -> None:
    (data_path / FILE_NAME).unlink(missing_ok=True)
