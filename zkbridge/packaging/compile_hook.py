"""A hatch build hook that prepares compilation and writes the version into the finished wheel.

The hook runs before the mypyc hook, and does four things:
1. It makes the C compiler include the header trashcan.h through CFLAGS, because setuptools has no option for that.
2. It prepends code to the setup script that the mypyc hook generates, so that C files compile in parallel.
3. It compiles the C library of the write-ahead log, because setuptools cannot build a plain shared library.
4. After a wheel is packed, it writes the wheel's version into each package's `__version__`.
"""

import os
import runpy
import shlex
import subprocess
import sys
import sysconfig
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

HEADER = Path(__file__).with_name("trashcan.h")
STAMP = Path(__file__).with_name("stamp.py")
FLAGS = "-DNDEBUG -fwrapv -fno-plt"
"""The C compiler flags for the mypyc build.

- `-DNDEBUG` turns off the argument checks in CPython's macros. It does not affect Python's `assert`.
- `-fwrapv` makes signed overflow wrap around.
- `-fno-plt` saves a jump for each call into CPython.

The first two are Python's default flags. They are repeated here because setuptools drops the defaults if CFLAGS is set.
"""
LIBRARY = "etcdcore/storage/gil_free_writes.lib"
BEFORE_SETUP = """\
import sys
import setuptools
from distutils.ccompiler import CCompiler
from setuptools.command.build_ext import build_ext
sys.path.insert(0, {folder!r})
import parallel_compiler
del sys.path[0]
parallel_compiler.install(CCompiler, build_ext)
"""


def build_library(root: Path, folder: Path) -> Path:
    """Compiles the C library for `etcdcore.storage.gil_free_writes` into `folder`. Raises CalledProcessError."""
    source = (root / LIBRARY).with_suffix(".c")
    target = folder / Path(LIBRARY).name
    compiler = shlex.split(os.environ.get("CC") or str(sysconfig.get_config_var("CC")))
    subprocess.run([*compiler, "-O2", "-fPIC", "-shared", "-o", str(target), str(source)], check=True)
    return target


class CompileHook(BuildHookInterface):  # type: ignore[type-arg]  # The configuration's type is not used.
    """The hatch build hook (`custom` in pyproject.toml) that prepares the C compiler and sets the wheel's version."""

    PLUGIN_NAME = "custom"

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Prepares the compiler. `version` is hatch's name for the kind of wheel, not a version number."""
        flags = os.environ.get("CFLAGS", "")
        os.environ["CFLAGS"] = f"{FLAGS} {flags} -include {shlex.quote(str(HEADER))}"
        try:
            import hatch_mypyc.plugin as mypyc_hook
        except ImportError:
            return  # The plain wheel is being built.
        if sys.platform == "linux":
            self._folder = TemporaryDirectory(prefix="zkbridge-library-")
            library = build_library(Path(self.root), Path(self._folder.name))
            build_data["force_include"][str(library)] = LIBRARY
        construct = mypyc_hook.construct_setup_file
        before = BEFORE_SETUP.format(folder=str(HEADER.parent))
        mypyc_hook.construct_setup_file = lambda *args, **options: before + construct(*args, **options)

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Writes the version into the packed wheel, and removes the temporary files."""
        # The project's root is not on the build's import path.
        stamp_wheel = runpy.run_path(str(STAMP))["stamp_wheel"]
        stamp_wheel(Path(artifact_path), self.metadata.version)
        if hasattr(self, "_folder"):
            self._folder.cleanup()
