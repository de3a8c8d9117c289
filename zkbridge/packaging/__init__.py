"""Builds the plain Python wheel and the mypyc-compiled wheel, and installs them for `make run` and similar targets.

Start with `wheels`, then `run_environment`. docs/build.md has the overview. Neither wheel contains this package, and
the server never imports it. The package runs before any dependency is installed, so it imports only the standard
library. The exception is `compile_hook`, which hatchling loads inside pip's build environment.

Invariants:
1. Compilation runs in a copy of the sources, so that no compiled module ends up beside a source file and shadows it.
2. If compilation is impossible or fails, the plain Python wheel is installed and the user is informed.
"""
