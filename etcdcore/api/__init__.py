"""etcd's gRPC services, implemented on one member. They take and return serialized messages through
`etcdcore.rpc.calls`.

Start with `services`, which builds the method table. `kv`, `watch`, `lease`, `concurrency` and `admin` hold the
services, `calls` what they share, and `codec` the conversion from and to protobuf.

A put with a watcher on its key runs as follows (`etcdcore.rpc` describes how the call arrives):

1. `kv.service` decodes the request into a `Put`. `calls.gate` checks it and attaches the caller's identity.
2. `Member.submit` takes the command with a `KvCall`, the proposal that holds the call until the outcome is known.
3. The member commits and applies the command, and reports the new revision to `watch.WatchService`. The hub
   (`etcdcore.mvcc.watchers`) finds the watchers of the key and queues a response in each one's stream.
4. The streams send these responses at once, encoding each event only once. Only then does the `KvCall` answer the put.
5. If a client does not read, its stream's bounded queue fills up. `serve_catch_up` later serves its watchers from the
   history.

Everything runs on the member's event loop. Small KV requests, watch events and keepalives create no task or future. The
package may import member and the layers below it, rpc and pb, but no gRPC library.
"""
