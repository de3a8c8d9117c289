"""The first start of a member without data, which either forms a new cluster or joins a running one.

- `static`: bootstrap from etcd's `--initial-cluster` flags.
- `discovery`: bootstrap through etcd's v3 discovery.
- `join`: bootstrap from a configured list of all members, with automatic detection of a running cluster.

The other modules are parts of `join`. The package may import `client`, `transport`, `member` and the lower layers
listed in pyproject.toml.
"""
