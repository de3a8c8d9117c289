"""Tests of the image and of the files in docker/compose, run in Docker.

`harness` controls the engine, the images and the compose projects. `clients` and `brokers` generate load. May import
`integration.peers`.

Invariants:
1. An engine that is already running is not reconfigured or stopped.
2. Stand-ins for public images are built only in an engine that the tests started, or in CI.
3. A project's names, networks and ports belong to one test module.
"""
