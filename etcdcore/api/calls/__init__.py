"""Call handling that all etcd services share. The main modules are:

- `gate`: the authentication and authorization of every call (start here)
- `tasks`: the asyncio tasks of async handlers
- `write_call`: the base class for write calls, with their timeout
- `response_queue`: the queue of large responses, which are built in steps

Within `etcdcore.api` this package imports only `codec` and `settings`.
"""
