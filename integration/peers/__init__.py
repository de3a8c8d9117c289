"""Downloads and starts the programs that the tests need: ZooKeeper, etcd, Kafka, client test suites, and our servers.

The tests call these programs peers. Start with `process`, then `servers` (ZooKeeper protocol) and `etcd`. Downloads
come through the ordinary package clients and are cached outside the repository. Servers run as child processes on free
loopback ports.

Invariants:
1. A missing program skips the test on a developer's machine, and fails the test where CI=true.
2. Every process ends with the `with` block that started it, or at the latest with the interpreter.
"""
