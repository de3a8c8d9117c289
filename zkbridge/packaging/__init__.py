"""Builds the two wheels, and prepares the environment of `make run`, `make ensemble` and `make bench`.

Start with `wheels`, then `run_environment`; docs/build.md has the overview. Neither wheel contains this package, and
the server never imports it. It runs before anything is installed, so it imports only the standard library and itself.
The exception is `compile_hook`, which hatchling loads inside pip's build environment.

Invariants:
1. These modules compile in a copy of the sources, so no object file ends up beside a source file and shadows it.
2. If compilation is impossible or fails, the plain build is installed and a message reports that.
"""
