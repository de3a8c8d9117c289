"""Makes `pb/` from proto/zkbridge/keyspace.proto: `python -m zkbridge.keyspace.generate`, in a checkout.

Not used by the server, which reads and writes the records by hand (`records`): the generated classes are for tools, and
for the tests that hold both to the same bytes. They live in protobuf's default pool under a package and file name of
our own.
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
    """Writes the generated modules below `output`, as they lie below the repository."""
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
    # protoc makes the module refuse any protobuf older than protoc itself. Our lowest declared version loads it.
    module = output / _PB / "keyspace_pb2.py"
    module.write_text(_VERSION_CHECK.sub("", module.read_text()))


if __name__ == "__main__":
    generate(REPOSITORY)
