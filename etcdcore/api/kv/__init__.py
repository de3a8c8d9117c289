"""The KV service. Start with `service`, which answers small requests directly.

`jobs` and `response_builder` build large responses in steps, `write_pacer` throttles writes that visit many keys, and
`range_stream` is KV.RangeStream. Within `etcdcore.api` it imports only `calls`, `codec` and `settings`.
"""
