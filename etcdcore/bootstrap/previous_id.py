"""Records in a file the id, URLs and role that a member had before it lost its data.

The cluster replaces such a member in two steps: it removes the old id, and then adds a new id. If the member crashes
between the steps, it finds on restart that the cluster does not know it. The file then shows that the member was being
replaced and may ask for a new id. A member that an operator has removed has no such file, so it stays out.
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
    """Returns the id, URLs and role that this member had before it lost its data, or None if none are recorded.

    A partly written file is ignored. That is safe, because the removal of the old id is requested only after the file
    is complete.
    """
    try:
        return decode_known_member(json.loads((data_path / FILE_NAME).read_bytes()))
    except (FileNotFoundError, *MALFORMED):
        return None


def write_previous_member(data_path: Path, member: KnownMember) -> None:
    """Durably records the id, URLs and role that this member had before it lost its data. Raises OSError."""
    make_private_directory(data_path)
    replace_file(OsFileOps(), data_path / FILE_NAME, json.dumps(asdict(member)).encode())


def remove_previous_member(data_path: Path) -> None:
    (data_path / FILE_NAME).unlink(missing_ok=True)
