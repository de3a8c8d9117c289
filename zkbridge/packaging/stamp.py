"""Changes the version of a finished wheel, so that a new commit with the same sources needs no new compilation.

The version appears in the file name, the .dist-info directory, METADATA and the `__version__` of each package. The file
hashes in RECORD are updated too. Source: the binary distribution format in the Python Packaging User Guide.
"""

import base64
import csv
import hashlib
import io
import re
from pathlib import Path
from zipfile import ZipFile


def wheel_version(wheel: Path) -> str:
    """The version in a wheel's file name."""
    return wheel.name.split("-")[1]


def stamp_wheel(wheel: Path, version: str) -> Path:
    """Replaces the wheel file by a copy that has `version`, and returns the new path.

    `version` must be normalized according to PEP 440.
    """
    project, old_version, tags = wheel.name.split("-", 2)
    stamped = wheel.with_name(f"{project}-{version}-{tags}")
    old_info, info = f"{project}-{old_version}.dist-info/", f"{project}-{version}.dist-info/"
    partial = wheel.with_suffix(".part")
    record = io.StringIO()
    rows = csv.writer(record, lineterminator="\n")
    with ZipFile(wheel) as source, ZipFile(partial, "w") as target:
        for entry in sorted(source.infolist(), key=lambda entry: entry.filename == f"{old_info}RECORD"):
            content = source.read(entry)
            entry.filename = entry.filename.replace(old_info, info)
            if entry.filename == f"{info}RECORD":
                rows.writerow([entry.filename, "", ""])
                content = record.getvalue().encode()
            else:
                content = _with_version(entry.filename, content, version)
                digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
                rows.writerow([entry.filename, f"sha256={digest}", len(content)])
            target.writestr(entry, content)
    partial.replace(stamped)
    if stamped != wheel:
        wheel.unlink()
    return stamped


def _with_version(name: str, content: bytes, version: str) -> bytes:
    if name.endswith(".dist-info/METADATA"):
        return re.sub(rb"(?m)^Version: .*$", f"Version: {version}".encode(), content, count=1)
    if re.fullmatch(r"\w+/__init__\.py", name):
        # Servers report this inside ZooKeeper's version string, which has no "+". They report the build separately.
        public = version.partition("+")[0]
        return re.sub(rb"(?m)^__version__ = .*$", f'__version__ = "{public}"'.encode(), content, count=1)
    return content
