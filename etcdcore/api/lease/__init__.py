"""The Lease service. Start with `service`.

`keys_job` and `list_job` build the two responses that can be large. Within `etcdcore.api` it imports only `kv` (for
`KvContext`), `calls` and `codec`.
"""
