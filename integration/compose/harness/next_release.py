"""An image for upgrades: today's program under the next release's number, which `srvr` shows."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from integration.compose.harness.engine import Engine
from integration.compose.harness.project import LABEL, PREFIX

NUMBER = "99.0.0"
PLACE = ("/opt/zkbridge/bin/python", "-P", "-c", "import zkbridge; print(zkbridge.__file__)")


@contextmanager
def next_release(engine: Engine, product: str) -> Iterator[str]:
    """The image's name; it is gone at the end."""
    name = f"{PREFIX}{os.getpid()}-next"
    place = engine("run", "--rm", "--entrypoint", PLACE[0], product, *PLACE[1:])
    container = engine("create", "--label", f"{LABEL}={name}", product)
    try:
        with TemporaryDirectory() as folder:
            module = Path(folder, "__init__.py")
            engine("cp", f"{container}:{place}", str(module))
            module.write_text(re.sub(r"(?m)^__version__ = .*$", f'__version__ = "{NUMBER}"', module.read_text()))
            engine("cp", str(module), f"{container}:{place}")
        engine("commit", container, name)
        yield name
    finally:
        engine.run("rm", "--force", "--volumes", container)
        engine.run("rmi", name)
