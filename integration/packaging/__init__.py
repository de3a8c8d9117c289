"""Tests of `zkbridge.packaging` and of both wheels: they build, install, upgrade and serve.

`compiled_modules` finds the compiled modules and checks their sources without compiling. `installed` creates virtual
environments, and `flag_groups` starts an installed server with every flag.
"""
