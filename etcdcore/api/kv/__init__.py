"""The KV service.

- `service`: the handlers, which answer small requests directly (start here)
- `jobs`, `response_builder`: the building of large responses in small steps
- `write_pacer`: the throttle for writes that access many keys
- `range_stream`: the method KV.RangeStream

Within `etcdcore.api` this package imports only `calls`, `codec` and `settings`.
"""
