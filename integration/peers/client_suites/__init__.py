"""Runs the test suites of third-party ZooKeeper clients (kazoo, the Java and C clients, Curator) against our servers.

These suites start ZooKeeper themselves. `suite_servers` gives them a replacement, and is the module to read first.
May import `integration.peers`.
"""
