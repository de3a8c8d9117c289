"""etcd's authentication and authorization: users, roles, permissions and tokens.

- `store`: the replicated users and roles, and the permission checks. Start here.
- `records`: the stored format of users and roles, which is the same as etcd's.
- `intervals`: the sets of keys that a user may access.
- `tokens`, `jwt_tokens`: simple tokens and JSON web tokens.
- `token_options`: the parser for `--auth-token`.

The package uses no clock, I/O or randomness, so every member reaches the same decisions. It may import `mvcc`,
`config`, `errors` and `varint`.
"""
