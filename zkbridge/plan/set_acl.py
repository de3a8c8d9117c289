"""Turns setACL into one etcd put of the znode's key.

A setACL must not advance the mzxid, which is normally the key's mod_revision. So the put stores the old mzxid in the
value.
"""

from zkbridge import opcodes
from zkbridge.jute.records import SetACLRequest
from zkbridge.plan.plan import Plan, PlanContext
from zkbridge.plan.puts import encode_pending_acl, lease_of
from zkbridge.plan.steps import step_set_acl
from zkbridge.tree.overlay import Overlay


def plan_set_acl(request: SetACLRequest, overlay: Overlay, context: PlanContext) -> Plan | int:
    """Validates a setACL request and returns its etcd operations, or a ZooKeeper error code.

    Returns MUST_WAIT if the request has to be retried after the writes in flight are applied.
    """
    change = step_set_acl(request, overlay, context)
    if isinstance(change, int):
        return change
    znode = overlay.pending(change.path)
    return Plan(
        opcodes.SET_ACL,
        context.session_id,
        context.session_key,
        [change],
        [(context.keyspace.znode_key(change.path), encode_pending_acl(znode), lease_of(znode.owner))],
        [],
        [znode],
    )
