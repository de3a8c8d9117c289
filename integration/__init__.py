"""Test suites that use real servers and unmodified clients. `integration.peers` starts those programs."""
