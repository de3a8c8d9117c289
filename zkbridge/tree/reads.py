"""Answers read requests from the in-memory tree. Each opcode's function returns the reply body or an error code.

Paths are not validated, so a malformed path gives NO_NODE. The empty path means the root.
Source: ZooKeeper FinalRequestProcessor; docs/zookeeper-protocol.md.
"""

from typing import Final

from zkbridge.errors import MARSHALLING_ERROR, NO_AUTH, NO_NODE, OK
from zkbridge.jute.multi import MultiReadRequest
from zkbridge.jute.records import GetDataRequest
from zkbridge.jute.wire import layout, pack_length
from zkbridge.tree.acl import OPEN_ACL, READ, Credentials, check_acl, readable_acl
from zkbridge.tree.java_order import clone_order
from zkbridge.tree.replica import CHILD_LISTS_MAX, Replica
from zkbridge.tree.znode import Znode

_INT: Final = layout("i")
_RESULT: Final = layout("i?i")
_ERROR_RESULT: Final = layout("i?ii")
_RESULTS_END: Final = _RESULT.pack(-1, True, -1)
_NULL: Final = _INT.pack(-1)
_EMPTY_VECTOR: Final = pack_length(0)

MULTI_READ_BYTES_MAX: Final = 16 * 1024 * 1024
"""The maximum size of a multiRead reply.

Without a limit, one request could exhaust memory by reading a large znode thousands of times.
"""

_OP_ERROR: Final = -1
_OP_GET_DATA: Final = 4
_OP_GET_CHILDREN: Final = 8


def read_data(replica: Replica, path: str, credentials: Credentials) -> bytes | int:
    """Answers getData with the encoded data and Stat, or with NO_NODE or NO_AUTH."""
    znode = replica.znodes.get(path or "/")
    if znode is None:
        return NO_NODE
    if znode.acl is not OPEN_ACL and not check_acl(znode.acl, READ, credentials):
        return NO_AUTH
    stat = znode.stat_cache
    if stat is None:
        stat = znode.stat()
    data = znode.data
    if data is None:
        return _NULL + stat
    return b"%b%b%b" % (pack_length(len(data)), data, stat)  # One allocation in the compiled build.


def read_exists(replica: Replica, path: str, credentials: Credentials) -> bytes | int:
    """Answers exists with the encoded Stat, or with NO_NODE or NO_AUTH."""
    znode = replica.znodes.get(path or "/")
    if znode is None:
        return NO_NODE
    if znode.acl is not OPEN_ACL and not check_acl(znode.acl, READ, credentials):
        return NO_AUTH
    stat = znode.stat_cache
    return stat if stat is not None else znode.stat()


def read_children(replica: Replica, path: str, credentials: Credentials) -> bytes | int:
    """Answers getChildren with the encoded names, or with NO_NODE or NO_AUTH."""
    path = path or "/"
    znode = replica.znodes.get(path)
    if znode is None:
        return NO_NODE
    if znode.acl is not OPEN_ACL and not check_acl(znode.acl, READ, credentials):
        return NO_AUTH
    names = replica.child_lists.get(path)
    return names if names is not None else _encode_children(replica, path, znode)


def read_children2(replica: Replica, path: str, credentials: Credentials) -> bytes | int:
    """Answers getChildren2 with the encoded names and Stat, or with NO_NODE or NO_AUTH."""
    path = path or "/"
    znode = replica.znodes.get(path)
    if znode is None:
        return NO_NODE
    if znode.acl is not OPEN_ACL and not check_acl(znode.acl, READ, credentials):
        return NO_AUTH
    names = replica.child_lists.get(path)
    if names is None:
        names = _encode_children(replica, path, znode)
    stat = znode.stat_cache
    return names + (stat if stat is not None else znode.stat())


def _encode_children(replica: Replica, path: str, znode: Znode) -> bytes:
    """Encodes the names of a znode's children, and caches the result until a child is created or deleted.

    The names are in the order of a Python set. Reproducing ZooKeeper's order would triple the cost, and clients must
    not rely on any order.
    """
    children = znode.children
    if children is None:
        return _EMPTY_VECTOR
    parts = [pack_length(len(children))]
    for child in children:
        name = child.encode()
        parts.append(pack_length(len(name)))
        parts.append(name)
    encoded = b"".join(parts)
    child_lists = replica.child_lists
    if len(child_lists) >= CHILD_LISTS_MAX:
        child_lists.clear()
    child_lists[path] = encoded
    return encoded


def read_acl(replica: Replica, path: str, credentials: Credentials) -> bytes | int:
    """Answers getACL with the encoded ACL and Stat, or with NO_NODE or NO_AUTH. It needs READ or ADMIN."""
    znode = replica.znodes.get(path or "/")
    if znode is None:
        return NO_NODE
    entries = readable_acl(znode.acl, credentials)
    if entries is None:
        return NO_AUTH
    parts = [pack_length(len(entries))]
    for entry in entries:
        parts.append(entry.encode())
    parts.append(znode.stat())
    return b"".join(parts)


def read_all_children_number(replica: Replica, path: str, credentials: Credentials) -> bytes | int:
    """Answers getAllChildrenNumber with the number of descendants, or with NO_NODE or NO_AUTH.

    For the empty path the root itself is counted too, as in ZooKeeper (DataTree.getAllChildrenNumber).
    """
    is_nameless = path == ""
    path = path or "/"
    znode = replica.znodes.get(path)
    if znode is None:
        return NO_NODE
    if not check_acl(znode.acl, READ, credentials):
        return NO_AUTH
    return pack_length(replica.subtrees.below(path)[0] + is_nameless)


def read_ephemerals(replica: Replica, session_id: int, prefix: str | None) -> bytes:
    """Answers getEphemerals with the session's ephemerals whose path starts with the string `prefix`.

    A blank prefix or "/" selects all ephemerals. They are in the same order as in ZooKeeper, that of a Java HashSet.
    """
    paths = replica.ephemerals.get(session_id)
    wanted = [] if paths is None else clone_order(paths.ordered())
    if prefix is not None and prefix.strip() and prefix != "/":
        wanted = [path for path in wanted if path.startswith(prefix)]
    parts = [pack_length(len(wanted))]
    for path in wanted:
        raw = path.encode()
        parts.append(pack_length(len(raw)))
        parts.append(raw)
    return b"".join(parts)


NO_RESULTS: Final = _RESULTS_END
"""The empty result list that accompanies the error code when a multiRead fails as a whole."""


def read_multi(replica: Replica, request: MultiReadRequest, credentials: Credentials) -> tuple[int, bytes]:
    """Answers multiRead with (error code, encoded results). Each operation succeeds or fails on its own.

    A null path ends the request with MARSHALLING_ERROR. As in ZooKeeper, the results of the earlier operations are
    still sent.

    A reply larger than MULTI_READ_BYTES_MAX also gives MARSHALLING_ERROR. ZooKeeper has no such limit and can run out
    of memory.
    """
    parts: list[bytes] = []
    size = 0
    code = OK
    for _, operation in request.operations:
        path = operation.path
        if path is None:
            code = MARSHALLING_ERROR
            break
        body: bytes | int
        if isinstance(operation, GetDataRequest):
            result_type = _OP_GET_DATA
            body = read_data(replica, path, credentials)
        else:
            result_type = _OP_GET_CHILDREN
            body = read_children(replica, path, credentials)
        if isinstance(body, int):
            parts.append(_ERROR_RESULT.pack(_OP_ERROR, False, body, body))
        else:
            parts.append(_RESULT.pack(result_type, False, 0))
            parts.append(body)
            size += len(body)
            if size > MULTI_READ_BYTES_MAX:
                return MARSHALLING_ERROR, NO_RESULTS
    parts.append(_RESULTS_END)
    return code, b"".join(parts)
