"""etcd's authentication and authorization: users, roles, permissions on key intervals, and tokens.

Start with `store`, the replicated state. `records` holds its stored format, and `tokens` and `jwt_tokens` the two kinds
of token. The package may import `mvcc`, `config`, `errors` and `varint`. It uses no clock, I/O or randomness.

The engine's auth tables have the bytes that etcd would write, and every member reaches the same decisions.
"""
