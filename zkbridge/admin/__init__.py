"""The two HTTP monitoring ports: ZooKeeper's AdminServer (`commands`) and its Prometheus metrics (`metrics_page`).

Start with `ports`, which opens both on `http_port`. The pages read the server only through `AdminStatus`. They are
built in slices on the server's event loop, so a long page does not delay clients.

May import config, protocol and the layers below them. Only `http_port` imports aiohttp, which costs start time and
memory, so the server imports `ports` only if a port is configured.
"""
