"""A new virtual environment in which a test installs and runs the project as a user does."""

import os
import subprocess
import venv
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Self

IMPORT_ALL = """
import importlib, json, pkgutil, sys
files = {}
for package in sys.argv[1].split(","):
    root = importlib.import_module(package)
    files[package] = root.__file__
    for found in pkgutil.walk_packages(root.__path__, package + "."):
        if not found.name.endswith(".__main__"):
            files[found.name] = importlib.import_module(found.name).__file__
print(json.dumps(files))
"""
"""A script that imports every module of the packages in its argument and prints their files as JSON."""


@dataclass(frozen=True)
class Environment:
    """A virtual environment whose programs cannot import from the source tree."""

    directory: Path

    @classmethod
    def create(cls, directory: Path) -> Self:
        """An environment that has only pip."""
        venv.create(directory, with_pip=True)
        return cls(directory)

    @property
    def python(self) -> Path:
        """The path of the environment's Python interpreter."""
        return self.directory / "bin" / "python"

    def run(self, program: str, *arguments: str | Path, variables: Mapping[str, str] | None = None) -> str:
        """Runs one of the environment's programs, which must succeed, and returns its output."""
        inherited = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
        done = subprocess.run(
            [self.directory / "bin" / program, *arguments],
            cwd=self.directory,
            env={**inherited, **(variables or {})},
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, f"{program} {arguments}:\n{done.stdout[-4000:]}{done.stderr[-4000:]}"
        return done.stdout

    def pip(self, *arguments: str | Path, variables: Mapping[str, str] | None = None) -> str:
        return self.run("python", "-m", "pip", "--disable-pip-version-check", *arguments, variables=variables)

    def version(self) -> str:
        """The version of zkbridge that pip has recorded."""
        return self.run("python", "-c", "from importlib.metadata import version; print(version('zkbridge'))").strip()
