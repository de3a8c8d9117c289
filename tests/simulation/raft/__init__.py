"""Simulates a Raft cluster in discrete steps, without an event loop or threads.

Each member runs the product's driver, which connects Raft to the log, the network and the store. Start with `cluster`.
`member`, `disk` and `network` implement the interfaces that the driver calls, and `chaos` adds random requests and
faults. This disk and this network count steps instead of virtual time, so they are separate from those in `harness`.
"""
