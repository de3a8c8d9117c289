"""Call handling that all etcd services share: admission checks, tasks, timeouts and the queue for large responses.

Start with `gate`, which authenticates and authorizes every call. `tasks` runs async handlers, and `response_queue`
builds large responses in steps. Within `etcdcore.api` this package imports only `codec` and `settings`.
"""
