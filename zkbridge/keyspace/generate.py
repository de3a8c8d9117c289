"""Generates `pb/` from proto/zkbridge/keyspace.proto. Run `python -m zkbridge.keyspace.generate` in a checkout.

Only tools and tests use the generated classes. The server uses the hand-written codec in the module `records`. In
protobuf's default descriptor pool, the classes have zkbridge's own package and file name.
"""

import re
import subprocess
import sys
from pathlib import Path
from typing import Final

REPOSITORY: Final = Path(__file__).resolve().parents[2]
_PB: Final = "zkbridge/keyspace/pb"
_VERSION_CHECK: Final = re.compile(
    r"^from google\.protobuf import runtime_version .*\n|^_runtime_version\.\w+\([^)]*\)\n", re.MULTILINE
)


def generate(output: Path) -> None:
    """Runs protoc and writes the generated modules to `output`/zkbridge/keyspace/pb."""
    output.mkdir(parents=True, exist_ok=True)
    subprocess.run(
        [
            sys.executable,
            "-m",
            "grpc_tools.protoc",
            f"-I{_PB}=proto/zkbridge",
            f"--python_out={output}",
            f"--pyi_out={output}",
            f"{_PB}/keyspace.proto",
        ],
        cwd=REPOSITORY,
        check=True,
    )
    # Removes protoc's check for a runtime as new as itself. The oldest protobuf that we support can load the module.
    module = output / _PB / "keyspace_pb2.py"
    module.write_text(_VERSION_CHECK.sub("", module.read_text()))


if __name__ == "__main__":
    generate(REPOSITORY)
