"""The benchmarks. Each is a program, such as `python -m integration.bench.run`, and docs/benchmarks.md lists them.

A comparison measures our server and the real one in alternating rounds of one run and reports their ratio, because
absolute figures vary with the machine. Start reading at `run`. `chart`, `earlier`, `raw_load`, `rounds` and
`steady_clients` support the programs, and `zkload` is the load generator, written in Go.
"""
