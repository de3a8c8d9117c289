"""Plain HTTP on etcd's client port.

- `handler`: the access rules and the routing of requests (start here)
- `gateway`: the gRPC API as JSON
- `health`: the health checks
- `metrics`: the `/metrics` page
- `pages`: `/version`, `/debug/vars` and error responses
- `status`: the server state that the pages show

May import api, transport, rpc, member, pb and the layers below them.
"""
