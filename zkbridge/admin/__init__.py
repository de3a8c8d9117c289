"""The two HTTP monitoring ports: ZooKeeper's AdminServer (`commands`) and Prometheus metrics (`metrics_page`).

Start with `ports`, which opens both ports with the HTTP server in `http_port`. Handlers read the server's state only
through `AdminStatus`. They build a response in small pieces on the server's event loop, so a long response does not
delay ZooKeeper clients.

May import config, protocol and the layers below them. Only `http_port` imports aiohttp, which costs start time and
memory, so the server imports `ports` only if a port is configured.
"""
