"""Tests of the benchmarks' options, rounds and output. None of them checks a measured figure."""
