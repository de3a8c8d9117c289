"""The Lease service.

- `service`: the handlers (start here)
- `keys_job`: the builder of a LeaseTimeToLive response that lists the lease's keys
- `list_job`: the builder of a LeaseLeases response

Within `etcdcore.api` this package imports only `kv` (for `KvContext`), `calls` and `codec`.
"""
