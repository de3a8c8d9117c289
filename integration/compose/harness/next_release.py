"""Builds an image for upgrade tests: the current build with a higher version number, which `srvr` shows."""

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
PRINT_INIT_PATH = ("/opt/zkbridge/bin/python", "-P", "-c", "import zkbridge; print(zkbridge.__file__)")


@contextmanager
def next_release(engine: Engine, product: str) -> Iterator[str]:
    """Yields the name of the image, and removes the image at the end."""
    name = f"{PREFIX}{os.getpid()}-next"
    init_path = engine("run", "--rm", "--entrypoint", PRINT_INIT_PATH[0], product, *PRINT_INIT_PATH[1:])
    container = engine("create", "--label", f"{LABEL}={name}", product)
    try:
        with TemporaryDirectory() as folder:
            module = Path(folder, "__init__.py")
            engine("cp", f"{container}:{init_path}", str(module))
            module.write_text(re.sub(r"(?m)^__version__ = .*$", f'__version__ = "{NUMBER}"', module.read_text()))
            engine("cp", str(module), f"{container}:{init_path}")
        engine("commit", container, name)
        yield name
    finally:
        engine.run("rm", "--force", "--volumes", container)
        engine.run("rmi", name)
