"""Run by hatch before its compiling hook: what the compiler is told beyond mypyc's own flags, and how it is run.

An instance outside the garbage collector must never enter CPython's trashcan; trashcan.h says why. The header goes into
CFLAGS, the one way to the compiler that setuptools leaves open, so that however the wheel is built, it is built so.
The compiling hook runs a set-up script of its own making; ours is put before it, so that C files compile side by side.

The C of our own is built here: it is a plain library, which no set-up script has a name for.
When either wheel is packed, the hook writes its version into the packages' `__version__`.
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
"""Setuptools drops the interpreter's own flags once CFLAGS is set. The first two are among them: without NDEBUG every
macro of CPython checks its arguments. Python's `assert` stays. The third saves a jump for each call into CPython."""
LIBRARY = "etcdcore/storage/unlocked_writes.lib"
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
    """What `unlocked_writes` loads. Raises CalledProcessError."""
    source = (root / LIBRARY).with_suffix(".c")
    target = folder / Path(LIBRARY).name
    compiler = shlex.split(os.environ.get("CC") or str(sysconfig.get_config_var("CC")))
    subprocess.run([*compiler, "-O2", "-fPIC", "-shared", "-o", str(target), str(source)], check=True)
    return target


class CompileHook(BuildHookInterface):  # type: ignore[type-arg]  # its configuration's type is of no use here
    """Puts the header in front of every C file, the parallel compiler into the set-up script, and our library into the
    wheel."""

    PLUGIN_NAME = "custom"

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """`version` is hatch's name of the kind of wheel."""
        flags = os.environ.get("CFLAGS", "")
        os.environ["CFLAGS"] = f"{FLAGS} {flags} -include {shlex.quote(str(HEADER))}"
        try:
            import hatch_mypyc.plugin as mypyc_hook
        except ImportError:
            return  # the plain wheel is being built
        if sys.platform == "linux":
            self._folder = TemporaryDirectory(prefix="zkbridge-library-")
            library = build_library(Path(self.root), Path(self._folder.name))
            build_data["force_include"][str(library)] = LIBRARY
        construct = mypyc_hook.construct_setup_file
        before = BEFORE_SETUP.format(folder=str(HEADER.parent))
        mypyc_hook.construct_setup_file = lambda *args, **options: before + construct(*args, **options)

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """The wheel is packed."""
        # The project's root is not on the build's import path.
        stamp_wheel = runpy.run_path(str(STAMP))["stamp_wheel"]
        stamp_wheel(Path(artifact_path), self.metadata.version)
        if hasattr(self, "_folder"):
            self._folder.cleanup()
