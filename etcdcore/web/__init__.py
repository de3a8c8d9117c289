"""Plain HTTP on etcd's client port: the JSON gateway, health checks, metrics, `/version` and `/debug/vars`.

Start with `handler`, which the port's listener calls. It applies the access rules and then routes to `gateway`,
`health`, `metrics` or `pages`. May import api, transport, rpc, member, pb and the layers below them.
"""
