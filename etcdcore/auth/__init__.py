"""etcd's authentication and authorization: users, roles, permissions on key intervals, and tokens.

Start with `store`, the replicated state. `records` defines the stored format. `tokens` and `jwt_tokens` implement the
two kinds of token. The package may import `mvcc`, `config`, `errors` and `varint`. It uses no clock, I/O or randomness.

Users and roles are stored with the same bytes as in etcd, and every member reaches the same decisions.
"""
