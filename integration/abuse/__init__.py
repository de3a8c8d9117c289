"""Sends bad input and excessive load to a server. Other clients must stay unaffected, and memory must stay bounded.

`cases` defines the bad input, `endings` sends it and records the server's reaction, and `probe` is the well-behaved
client that runs meanwhile. May import `integration.peers` and the helpers of `integration.conformance`.

A test waits for a reply or a close, and never infers the outcome from a short silence. After `watch_over` the server
must be running, answer ruok, and have no error in its log.
"""
