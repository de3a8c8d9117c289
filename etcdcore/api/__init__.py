"""etcd's gRPC services, implemented on one member. They exchange serialized messages (see `etcdcore.rpc.calls`).

- `services`: the table of all gRPC methods (start here)
- `kv`, `watch`, `lease`: the KV, Watch and Lease services
- `concurrency`: the Lock and Election services
- `admin`: the services for operators
- `calls`: the call handling that all services share
- `codec`: the conversion from and to protobuf
- `settings`: the limits and timeouts

Example: a Put on a watched key (`etcdcore.rpc` describes how the call arrives).

1. The KV service decodes the request, checks it and attaches the caller's identity (`calls.gate`).
2. The service proposes the Put to Raft with `Member.submit`. A `KvCall` object keeps the gRPC call open meanwhile.
3. The member commits and applies the Put, and reports the new revision to the Watch service.
4. The Watch service finds the key's watchers (`etcdcore.mvcc.watchers`), encodes the event once and sends it to each.
   If a client does not read and its queue is full, it gets the event later from the store's history.
5. Only then does the `KvCall` answer the Put.

Everything runs on the member's event loop. Small KV requests, watch events and keepalives create no task or future. The
package may import `rpc`, `pb`, `member` and the layers below `member`, but no gRPC library.
"""
