"""Tests the server as a process: flags, configuration files, discovery, exit codes, signals, logs and TLS."""
