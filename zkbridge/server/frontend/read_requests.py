"""Answers read requests from the in-memory tree, and registers their watches.

Each handler takes the connection, the request's frame and the credentials that the connection had when the request
arrived. A handler returns the reply's body or an error code, and raises JuteError for a truncated request. No handler
awaits, so the tree cannot change between a read and the registration of its watch (docs/zookeeper-protocol.md#order).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, final

from zkbridge import opcodes
from zkbridge.errors import BAD_ARGUMENTS, MARSHALLING_ERROR, NO_NODE, OK
from zkbridge.jute.multi import MultiReadRequest, MultiRequest
from zkbridge.jute.records import (
    AddWatchRequest,
    CheckWatchesRequest,
    ClientInfo,
    ExistsRequest,
    GetACLRequest,
    GetAllChildrenNumberRequest,
    GetChildren2Request,
    GetChildrenRequest,
    GetDataRequest,
    GetEphemeralsRequest,
    RemoveWatchesRequest,
    SetWatches,
    SetWatches2,
    WhoAmIResponse,
)
from zkbridge.jute.wire import JuteError, read_int
from zkbridge.protocol.replies import RefusedAnswer
from zkbridge.server.connection.connection import Connection
from zkbridge.server.statistics import STAT_BYTES, Namespaces
from zkbridge.sessions.credentials import client_infos
from zkbridge.tree import reads
from zkbridge.tree.acl import READ, Credentials, check_acl
from zkbridge.tree.replica import Replica
from zkbridge.watches.resume import resume_watches
from zkbridge.watches.table import WatchTable

_BODY: Final = 8
"""The offset of a request's body, after its header."""

_EMPTY: Final = b""
_ADD_WATCH_DONE: Final = bytes(4)
_ADD_WATCH_PERSISTENT: Final = 0
_ADD_WATCH_RECURSIVE: Final = 1
_NEVER_WATCHED: Final = "no path"
"""A placeholder for a null path in checkWatches and removeWatches. No watch can have this path.

Such a request therefore fails with NoWatcher, but only after its watcher type has been validated.
"""

COUNT_BYTES: Final = 4
_ELEMENT_BYTES: Final = 32
"""The estimated size of a child's name or an ACL entry in a reply."""


def bytes_of_names(answer: bytes) -> int:
    """Returns the total size of the child names in a getChildren reply, as ZooKeeper's statistics count it.

    The length prefixes are not counted.
    """
    return len(answer) - COUNT_BYTES - COUNT_BYTES * read_int(answer, 0)


ReadHandler = Callable[[Connection, bytes, Credentials], bytes | int | RefusedAnswer]


@final
class ReadRequests:
    """The handlers of all read requests. `handlers` maps each opcode to its method."""

    __slots__ = ("_namespaces", "_replica", "_watches", "handlers")

    def __init__(self, replica: Replica, watches: WatchTable, namespaces: Namespaces) -> None:
        self._replica: Final = replica
        self._watches: Final = watches
        self._namespaces: Final = namespaces
        self.handlers: Final[dict[int, ReadHandler]] = {
            opcodes.EXISTS: self._exists,
            opcodes.GET_DATA: self._get_data,
            opcodes.GET_ACL: self._get_acl,
            opcodes.GET_CHILDREN: self._get_children,
            opcodes.GET_CHILDREN2: self._get_children2,
            opcodes.PING: self._ping,
            opcodes.MULTI_READ: self._multi_read,
            opcodes.GET_EPHEMERALS: self._get_ephemerals,
            opcodes.GET_ALL_CHILDREN_NUMBER: self._get_all_children_number,
            opcodes.WHO_AM_I: self._who_am_i,
            opcodes.SET_WATCHES: self._set_watches,
            opcodes.SET_WATCHES2: self._set_watches2,
            opcodes.ADD_WATCH: self._add_watch,
            opcodes.CHECK_WATCHES: self._check_watches,
            opcodes.REMOVE_WATCHES: self._remove_watches,
        }

    def estimate_reply_bytes(self, opcode: int, frame: bytes) -> int:
        """Estimates the size of the reply to getData, getACL or getChildren. Returns 0 for any other request."""
        if opcode not in (opcodes.GET_DATA, opcodes.GET_ACL, opcodes.GET_CHILDREN, opcodes.GET_CHILDREN2):
            return 0
        try:
            path = GetACLRequest.decode(frame, _BODY).path or "/"  # All four begin with the path.
        except JuteError:
            return 0  # The handler refuses it.
        znode = self._replica.znodes.get(path)
        if znode is None:
            return 0
        if opcode == opcodes.GET_DATA:
            return 0 if znode.data is None else len(znode.data)
        if opcode == opcodes.GET_ACL:
            return _ELEMENT_BYTES * len(znode.acl)
        names = self._replica.child_lists.get(path)
        if names is not None:
            return len(names)
        return 0 if znode.children is None else _ELEMENT_BYTES * len(znode.children)

    # The tree

    def _get_data(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        request = GetDataRequest.decode(frame, _BODY)
        path = request.path
        if path is None:
            return MARSHALLING_ERROR
        answer = reads.read_data(self._replica, path, credentials)
        if isinstance(answer, int):
            return answer
        self._namespaces.record(path, len(answer) - COUNT_BYTES)
        if request.watch:
            self._watches.add_data(path, client)
        return answer

    def _exists(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        request = ExistsRequest.decode(frame, _BODY)
        path = request.path
        if path is None:
            return MARSHALLING_ERROR
        if "\0" in path:
            return BAD_ARGUMENTS
        answer = reads.read_exists(self._replica, path, credentials)
        if not isinstance(answer, int):
            self._namespaces.record(path, len(answer))
        if request.watch and (not isinstance(answer, int) or answer == NO_NODE):
            self._watches.add_data(path, client)
        return answer

    def _get_children(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        request = GetChildrenRequest.decode(frame, _BODY)
        path = request.path
        if path is None:
            return MARSHALLING_ERROR
        answer = reads.read_children(self._replica, path, credentials)
        if isinstance(answer, int):
            return answer
        self._namespaces.record(path, bytes_of_names(answer) + STAT_BYTES)
        if request.watch:
            self._watches.add_child(path, client)
        return answer

    def _get_children2(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        request = GetChildren2Request.decode(frame, _BODY)
        path = request.path
        if path is None:
            return MARSHALLING_ERROR
        answer = reads.read_children2(self._replica, path, credentials)
        if isinstance(answer, int):
            return answer
        self._namespaces.record(path, bytes_of_names(answer))
        if request.watch:
            self._watches.add_child(path, client)
        return answer

    def _get_acl(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        path = GetACLRequest.decode(frame, _BODY).path
        return MARSHALLING_ERROR if path is None else reads.read_acl(self._replica, path, credentials)

    def _get_all_children_number(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        path = GetAllChildrenNumberRequest.decode(frame, _BODY).path
        return MARSHALLING_ERROR if path is None else reads.read_all_children_number(self._replica, path, credentials)

    def _get_ephemerals(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        prefix = GetEphemeralsRequest.decode(frame, _BODY).prefix_path
        return reads.read_ephemerals(self._replica, client.session_id, prefix)

    def _multi_read(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | RefusedAnswer:
        try:
            request = MultiReadRequest.decode(frame, _BODY)
        except JuteError:
            # ZooKeeper has one decoder for multi and multiRead. A list of writes decodes, and fails when the results
            # are built. Any other list, including a mixed one, does not decode, so the next line raises JuteError.
            MultiRequest.decode(frame, _BODY)
            return RefusedAnswer(MARSHALLING_ERROR, reads.NO_RESULTS)
        code, body = reads.read_multi(self._replica, request, credentials)
        self._record_multi(request, credentials)
        return body if code == OK else RefusedAnswer(code, body)

    def _record_multi(self, request: MultiReadRequest, credentials: Credentials) -> None:
        """Adds each read of a multiRead to the statistics of its top-level znode."""
        # The results are already encoded, so the znodes are looked up again for their sizes.
        for _, operation in request.operations:
            path = operation.path
            if path is None:
                return
            znode = self._replica.znodes.get(path or "/")
            if znode is None or not check_acl(znode.acl, READ, credentials):
                continue
            if isinstance(operation, GetDataRequest):
                data = znode.data
                self._namespaces.record(path, STAT_BYTES + (0 if data is None else len(data)))
            else:
                names = reads.read_children(self._replica, path, credentials)
                self._namespaces.record(path, STAT_BYTES + (0 if isinstance(names, int) else bytes_of_names(names)))

    # The connection

    def _ping(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        return _EMPTY

    def _who_am_i(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        infos = [ClientInfo(scheme, user) for scheme, user in client_infos(credentials)]
        return WhoAmIResponse(infos).encode()

    # Watches

    def _set_watches(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        request = SetWatches.decode(frame, _BODY)
        code = resume_watches(
            self._watches,
            self._replica,
            client,
            request.relative_zxid,
            request.data_watches,
            request.exist_watches,
            request.child_watches,
        )
        return _EMPTY if code == OK else code

    def _set_watches2(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        request = SetWatches2.decode(frame, _BODY)
        code = resume_watches(
            self._watches,
            self._replica,
            client,
            request.relative_zxid,
            request.data_watches,
            request.exist_watches,
            request.child_watches,
            request.persistent_watches,
            request.persistent_recursive_watches,
        )
        return _EMPTY if code == OK else code

    def _add_watch(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        request = AddWatchRequest.decode(frame, _BODY)
        if request.mode not in (_ADD_WATCH_PERSISTENT, _ADD_WATCH_RECURSIVE):
            return MARSHALLING_ERROR
        if request.path is None:
            return _ADD_WATCH_DONE  # As in ZooKeeper. The watch could never fire, so it is not stored.
        self._watches.add_persistent(request.path, client, request.mode == _ADD_WATCH_RECURSIVE)
        return _ADD_WATCH_DONE

    def _check_watches(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        request = CheckWatchesRequest.decode(frame, _BODY)
        code = self._watches.check(_NEVER_WATCHED if request.path is None else request.path, request.type, client)
        return _EMPTY if code == OK else code

    def _remove_watches(self, client: Connection, frame: bytes, credentials: Credentials) -> bytes | int:
        request = RemoveWatchesRequest.decode(frame, _BODY)
        code = self._watches.remove(_NEVER_WATCHED if request.path is None else request.path, request.type, client)
        return _EMPTY if code == OK else code
