"""The state of client sessions on one server, and the authentication of connections.

The modules, in reading order:
- `table`: the sessions and their connections
- `expiry`: the sessions' deadlines
- `ids`: the generation of session ids
- `owners`: the choice of the server that expires a session
- `credentials`: a connection's identities

The package is pure: the caller supplies the monotonic time (`now_ms`) and the passwords. It may import `tree.acl`,
`types` and `errors`.

Invariants:
1. A session never expires before it has been idle for its full timeout.
2. At most one connection holds a session.
"""

from zkbridge.sessions.expiry import ExpiryQueue
from zkbridge.sessions.ids import SessionIds
from zkbridge.sessions.table import Attachment, Session, SessionHolder, SessionTable, negotiate_timeout

__all__ = [
    "Attachment",
    "ExpiryQueue",
    "Session",
    "SessionHolder",
    "SessionIds",
    "SessionTable",
    "negotiate_timeout",
]
