"""Deterministic simulators that run the product's own code in one thread, with simulated time, disks and networks.

- `system` runs one standalone server with ZooKeeper clients.
- `ensemble` runs three or five Raft members, with and without the ZooKeeper layer, over a network that fails.
- `external` runs several servers on a simulated etcd.
- `raft` runs only Raft and the store, step by step, which is fast enough for thousands of membership changes.
- `bridge` is scripted, not random. It runs one server on an in-memory store, and the test decides when each write is
  applied.
- `member` holds two lease tests that need the real clock.
- `harness` holds the code that the simulators share.

A seed determines a whole run: the requests, every delay, and faults such as kills, power failures, pauses, partitions
and slow, full or failing disks. At the end the faults heal, and checkers compare what the clients saw with the
guarantees of ZooKeeper, etcd and Raft. The failure of a seeded scenario shows the seed, the faults and the end of the
trace. `make simulate SEEDS=1 FIRST=<seed>` replays the run, and reduces it to the fewest faults that still fail. `make
simulate` alone runs many seeds of every kind, and `python -m tests.simulation.system.run --kinds ...` selects kinds.

The checkers are themselves tested with planted bugs: patches that break the product in a known way, such as a reply
before the log's sync. A test requires that some seed fails with the bug and passes without it. Each bug has a pinned
seed. When a change to the product makes that seed miss the bug, the test searches for another seed and prints it
(`pytest -rP` shows the output). A patch that no longer fits the product's code is an error.
"""
