"""Makes setuptools compile the C files of one extension in parallel.

The largest C files start first, so that the build does not end with one long compilation on a single core. The setup
script of the mypyc hook imports this file as a top-level module, so this file cannot import the rest of its package.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, as_completed
from pathlib import Path
from typing import Any

PROGRESS_VARIABLE = "ZKBRIDGE_COMPILE_PROGRESS"
"""The environment variable with the path of a file that receives the compiler's progress, such as `12 of 260`."""


def install(compiler: Any, build_ext: Any) -> None:
    """Patches the distutils classes `compiler` and `build_ext` so that they compile in parallel.

    The parameters are typed `Any` because distutils has no type stubs.
    """
    # mypyc generates one large shared extension. This patch compiles its C files in parallel.
    compiler.compile = _compile
    build_extensions = build_ext.build_extensions

    def build_side_by_side(command: Any) -> None:
        command.parallel = len(os.sched_getaffinity(0))
        build_extensions(command)

    # mypyc also generates a small extension for each module. This patch builds those in parallel.
    build_ext.build_extensions = build_side_by_side


def _compile(
    self: Any,
    sources: Any,
    output_dir: Any = None,
    macros: Any = None,
    include_dirs: Any = None,
    debug: Any = False,
    extra_preargs: Any = None,
    extra_postargs: Any = None,
    depends: Any = None,
) -> list[str]:
    """Replaces distutils' `CCompiler.compile`, with the same signature. Raises the first CompileError."""
    macros, objects, extra_postargs, pp_opts, build = self._setup_compile(
        output_dir, macros, include_dirs, sources, depends, extra_postargs
    )
    arguments = self._get_cc_args(pp_opts, debug, extra_preargs)
    steps = {target: build[target] for target in objects if target in build}
    largest_first = sorted(steps, key=lambda target: os.path.getsize(steps[target][0]), reverse=True)

    def compile_one(target: str) -> None:
        source, extension = steps[target]
        self._compile(target, source, extension, arguments, extra_postargs, pp_opts)

    run_all(compile_one, largest_first, len(os.sched_getaffinity(0)))
    done: list[str] = objects
    return done


def run_all(run: Callable[[str], None], targets: list[str], at_once: int) -> None:
    """Calls `run` for each target, in up to `at_once` threads.

    After the first call that fails, no further call starts and the exception of that call is raised.
    """
    failures: list[Exception] = []

    def run_unless_one_failed(target: str) -> None:
        if not failures:
            try:
                run(target)
            except Exception as error:
                failures.append(error)

    with ThreadPoolExecutor(max(at_once, 1)) as pool:
        running = [pool.submit(run_unless_one_failed, target) for target in targets]
        try:
            for count, _ in enumerate(as_completed(running), 1):
                if failures:
                    raise failures[0]
                _write_progress(count, len(targets))
        except BaseException:
            pool.shutdown(wait=False, cancel_futures=True)
            raise


def _write_progress(count: int, total_count: int) -> None:
    # Each module's small extension is compiled on its own. Its `1 of 1` would overwrite the real progress.
    if total_count > 1 and (name := os.environ.get(PROGRESS_VARIABLE)):
        Path(name).write_text(f"{count} of {total_count}")
