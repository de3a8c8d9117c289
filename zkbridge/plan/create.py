"""Maps create, create2, createContainer and createTTL to two etcd puts: the znode and its parent's child counter."""

from zkbridge.jute.records import CreateRequest, CreateTTLRequest
from zkbridge.keyspace.records import encode_children
from zkbridge.plan.plan import NO_DELETES, Plan, PlanContext
from zkbridge.plan.puts import encode_pending, lease_of
from zkbridge.plan.steps import step_create
from zkbridge.tree.overlay import Overlay


def plan_create(
    request: CreateRequest | CreateTTLRequest, opcode: int, overlay: Overlay, context: PlanContext
) -> Plan | int:
    """Validates a create request and returns its etcd operations, or a ZooKeeper error code.

    Returns MUST_WAIT if the request has to be retried after the writes in flight are applied.
    """
    change = step_create(request, opcode, overlay, context)
    if isinstance(change, int):
        return change
    znode = overlay.pending(change.path)
    parent = overlay.pending(change.parent)
    owner = change.owner
    keyspace = context.keyspace
    puts = [
        (keyspace.znode_prefix + change.path.encode(), encode_pending(znode), lease_of(owner) if owner else 0),
        (keyspace.children_prefix + change.parent.encode(), encode_children(parent.created_count), 0),
    ]
    changed_znodes = [znode, parent]
    return Plan(opcode, context.session_id, context.session_key, [change], puts, NO_DELETES, changed_znodes)
