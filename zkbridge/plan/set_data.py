"""Turns setData into one etcd put of the znode's key."""

from zkbridge import opcodes
from zkbridge.jute.records import SetDataRequest
from zkbridge.plan.plan import NO_DELETES, Plan, PlanContext
from zkbridge.plan.puts import encode_pending, lease_of
from zkbridge.plan.steps import step_set_data
from zkbridge.tree.overlay import Overlay


def plan_set_data(request: SetDataRequest, overlay: Overlay, context: PlanContext) -> Plan | int:
    """Validates a setData request and returns its etcd operations, or a ZooKeeper error code.

    Returns MUST_WAIT if the request has to be retried after the writes in flight are applied.
    """
    change = step_set_data(request, overlay, context)
    if isinstance(change, int):
        return change
    znode = overlay.pending(change.path)
    owner = znode.owner
    return Plan(
        opcodes.SET_DATA,
        context.session_id,
        context.session_key,
        [change],
        [
            (
                context.keyspace.znode_prefix + change.path.encode(),
                encode_pending(znode),
                lease_of(owner) if owner else 0,
            )
        ],
        NO_DELETES,
        [znode],
    )
