"""What the services share for handling a call: admission, tasks, timeouts and the queue for large responses.

Start with `gate`, which every call passes. `tasks` runs async handlers, and `response_queue` builds large responses in
steps. Within `etcdcore.api` it imports only `codec` and `settings`.
"""
