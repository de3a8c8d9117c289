"""Turns delete and deleteContainer into etcd operations: delete the znode's keys, and put its parent's child counter.

The counter's value stays the same. The put advances that key's mod_revision, which is the parent's pzxid.
"""

from zkbridge import opcodes
from zkbridge.errors import BAD_ARGUMENTS, BAD_VERSION, NO_NODE, NOT_EMPTY
from zkbridge.jute.records import DeleteRequest
from zkbridge.keyspace.records import encode_children
from zkbridge.plan.plan import Plan, PlanContext
from zkbridge.plan.steps import delete_znode, step_delete
from zkbridge.tree.changes import ZnodeDeleted
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.paths import SYSTEM_PATHS
from zkbridge.tree.znode import is_session_owner


def plan_delete(request: DeleteRequest, overlay: Overlay, context: PlanContext) -> Plan | int:
    """Validates a delete request and returns its etcd operations, or a ZooKeeper error code.

    Returns MUST_WAIT if the request has to be retried after the writes in flight are applied.
    """
    change = step_delete(request, overlay, context)
    if isinstance(change, int):
        return change
    return _plan_deletion(change, opcodes.DELETE, overlay, context)


def plan_delete_container(path: str, overlay: Overlay, context: PlanContext) -> Plan | int:
    """Returns the etcd operations with which the server deletes an empty container or an expired TTL znode.

    No ACL is checked. The error codes are BAD_ARGUMENTS, NO_NODE, NOT_EMPTY and, if the znode is ephemeral,
    BAD_VERSION. Source: ZooKeeper PrepRequestProcessor, deleteContainer.
    """
    slash = path.rfind("/")
    if slash < 0 or path in SYSTEM_PATHS:
        return BAD_ARGUMENTS
    parent = overlay.get(path[:slash] or "/")
    znode = overlay.get(path)
    if parent is None or not parent.exists or znode is None or not znode.exists:
        return NO_NODE
    if znode.child_count:
        return NOT_EMPTY
    if is_session_owner(znode.owner):
        return BAD_VERSION
    return _plan_deletion(delete_znode(znode, parent, overlay), opcodes.DELETE_CONTAINER, overlay, context)


def _plan_deletion(change: ZnodeDeleted, opcode: int, overlay: Overlay, context: PlanContext) -> Plan:
    znode = overlay.pending(change.path)
    parent = overlay.pending(change.parent)
    keyspace = context.keyspace
    deletes = [keyspace.znode_key(change.path)]
    if znode.created_count:
        deletes.append(keyspace.children_key(change.path))
    return Plan(
        opcode,
        context.session_id,
        context.session_key,
        [change],
        [(keyspace.children_key(change.parent), encode_children(parent.created_count), 0)],
        deletes,
        [znode, parent],
    )
