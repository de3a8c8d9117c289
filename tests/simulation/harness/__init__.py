"""The parts that the simulators share. The harness imports the product, but no simulator.

Start with `world` (virtual time, randomness, the trace) and `scenario` (the run of one seed). `loop`, `threads`, `disk`
and `network` simulate the operating system, and `environment` patches the product to use them. `server` runs the
product as processes on machines, and `faults` has the faults that several simulators inject. `zookeeper` has the
clients and their checkers, `raft_checks` has Raft's safety properties, and `planted` tests the checkers.

Invariants:
1. The same seed gives the same events in the same order. All randomness derives from the seed, and nothing reads the
   real clock.
2. A process that has died does nothing more, and none of its pending work reaches a disk or a connection.
3. The harness reimplements no code of the product. It simulates only what lies below the product's interfaces.
"""
