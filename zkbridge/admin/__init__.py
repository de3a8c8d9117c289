"""The two HTTP monitoring ports: ZooKeeper's AdminServer and the Prometheus metrics port.

- `ports`: the opening of both ports (start here)
- `http_port`: the HTTP server
- `commands`, `json_text`: the AdminServer's commands and their JSON output
- `metrics_page`, `probes`: `/metrics`, `/live` and `/ready`
- `pages`: the request and response types
- `status`: the handlers' only access to the server's state

Responses are built in small pieces on the server's event loop, so a long response does not delay ZooKeeper clients.

May import config, protocol and the layers below them. Only `http_port` imports aiohttp. That import costs start time
and memory, so the server loads `ports` only if a port is configured.
"""
