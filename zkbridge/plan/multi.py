"""Turns a multi into etcd operations: runs it on a scratch copy of the tree, then emits each key's net change.

etcd allows only one put or delete of a key in a transaction. In these examples, a child counter is the separate key
that counts the children ever created under a znode:

    create /a, setData /a            /a is put once, with version 1
    create /a, delete /a             only the parent's child counter is put, since it has increased
    delete /a, create /a             /a is put once, with the flag `reborn` to show that it is a new znode
    create /a, create /a/b           /a, /a/b and the child counters of / and /a are put

Source: ZooKeeper PrepRequestProcessor, multi; Op, MultiOperationRecord; docs/zookeeper-protocol.md#multi.
"""

from typing import Final

from zkbridge import opcodes
from zkbridge.errors import MARSHALLING_ERROR, OK
from zkbridge.jute.multi import MultiOperation, MultiRequest
from zkbridge.jute.records import (
    CheckVersionRequest,
    CreateRequest,
    CreateTTLRequest,
    DeleteRequest,
    SetDataRequest,
)
from zkbridge.keyspace.keys import Keyspace
from zkbridge.keyspace.records import encode_children
from zkbridge.plan.plan import MUST_WAIT, FailedMulti, Plan, PlanContext
from zkbridge.plan.puts import encode_pending, lease_of
from zkbridge.plan.steps import step_check, step_create, step_delete, step_set_data
from zkbridge.tree.acl import OPEN_ACL, acl_bytes
from zkbridge.tree.changes import Change, ZnodeChange
from zkbridge.tree.overlay import Overlay, PendingZnode

ACL_BYTES_MAX: Final = 32 * 1024 * 1024
"""The limit on the total size of the ACLs that one multi may write to the store.

The request's size does not bound it, because even a short setData rewrites the znode's whole value, including its ACL.
"""

_FLAG_CONTAINER = 4
_FLAG_TTL = 5


def plan_multi(request: MultiRequest, overlay: Overlay, context: PlanContext) -> Plan | FailedMulti | int:
    """Validates a multi request and returns its etcd operations, or a FailedMulti if one of its operations fails.

    Returns MUST_WAIT if the request has to be retried after the writes in flight are applied. Returns MARSHALLING_ERROR
    if a path or ACL is null, or if the ACLs to be written exceed ACL_BYTES_MAX. ZooKeeper has no such limit.
    """
    operations = request.operations
    for _, operation in operations:
        # Nulls are checked first, so that the error of an earlier operation does not hide them.
        if operation.path is None:
            return MARSHALLING_ERROR
        # A createTTL with a null ACL fails later, as a single operation.
        if isinstance(operation, CreateRequest) and operation.acl is None:
            return MARSHALLING_ERROR
    scratch = Overlay(overlay.replica, overlay)
    changes: list[Change] = []
    results: list[tuple[int, ZnodeChange | None]] = []
    written_acl_bytes = 0
    counted_paths: set[str] = set()
    for index, (type, operation) in enumerate(operations):
        step = _step(type, operation, scratch, context)
        if isinstance(step, int):
            if step in (MARSHALLING_ERROR, MUST_WAIT):
                return step
            if step != OK:
                return FailedMulti(index, step, len(operations))
            results.append((opcodes.CHECK, None))
        else:
            written = scratch.get(step.path)
            is_counted = type == opcodes.SET_DATA and step.path in counted_paths
            if written is not None and written.exists and written.acl is not OPEN_ACL and not is_counted:
                counted_paths.add(step.path)
                written_acl_bytes += acl_bytes(written.acl)
                if written_acl_bytes > ACL_BYTES_MAX:
                    return MARSHALLING_ERROR
            changes.append(step)
            results.append((_result_type(operation, type), step))
    changed_znodes = scratch.changed_znodes()
    puts: list[tuple[bytes, bytes, int]] = []
    deletes: list[bytes] = []
    for znode in changed_znodes:
        _flatten(znode, context.keyspace, puts, deletes)
    overlay.merge(scratch)
    plan = Plan(opcodes.MULTI, context.session_id, context.session_key, changes, puts, deletes, changed_znodes)
    plan.results = results
    return plan


def _step(type: int, operation: MultiOperation, scratch: Overlay, context: PlanContext) -> ZnodeChange | int:
    if isinstance(operation, CreateRequest):
        if operation.flags == _FLAG_CONTAINER:
            type = opcodes.CREATE_CONTAINER
        return step_create(operation, type, scratch, context)
    if isinstance(operation, SetDataRequest):
        return step_set_data(operation, scratch, context)
    if isinstance(operation, CheckVersionRequest):
        return step_check(operation, scratch, context)
    if isinstance(operation, DeleteRequest):
        return step_delete(operation, scratch, context)
    return _step_create_ttl(operation, type, scratch, context)


def _step_create_ttl(
    operation: CreateTTLRequest, type: int, scratch: Overlay, context: PlanContext
) -> ZnodeChange | int:
    """Runs a multi's createTTL, as a plain create if its flags have no TTL. Source: ZooKeeper Op.create."""
    if operation.flags >= _FLAG_TTL:
        return step_create(operation, type, scratch, context)
    plain = CreateRequest(operation.path, operation.data, operation.acl, operation.flags)
    return step_create(
        plain, opcodes.CREATE_CONTAINER if operation.flags == _FLAG_CONTAINER else opcodes.CREATE, scratch, context
    )


def _result_type(operation: MultiOperation, type: int) -> int:
    """Returns the opcode for the header of an operation's result. Every create that returns a Stat gets create2."""
    if isinstance(operation, DeleteRequest):
        return opcodes.DELETE
    if isinstance(operation, SetDataRequest):
        return opcodes.SET_DATA
    if isinstance(operation, CreateTTLRequest):
        return opcodes.CREATE if operation.flags < _FLAG_CONTAINER else opcodes.CREATE2
    if isinstance(operation, CreateRequest) and operation.flags == _FLAG_CONTAINER:
        return opcodes.CREATE2
    return opcodes.CREATE if type == opcodes.CREATE else opcodes.CREATE2


def _flatten(
    znode: PendingZnode, keyspace: Keyspace, puts: list[tuple[bytes, bytes, int]], deletes: list[bytes]
) -> None:
    """Appends the net effect of a multi on one znode to `puts` and `deletes`.

    A znode has two keys: its own value and its child counter. The cases are:
    1. The znode exists afterward: its changed keys are put.
    2. The znode was deleted and created again without children: its old child counter is deleted.
    3. The znode existed before and no longer does: its keys are deleted.
    4. The znode exists neither before nor after: no key is written.
    """
    path = znode.path
    if znode.exists:
        if znode.is_data_dirty:
            puts.append((keyspace.znode_key(path), encode_pending(znode), lease_of(znode.owner)))
        if znode.is_count_dirty:
            puts.append((keyspace.children_key(path), encode_children(znode.created_count), 0))
        elif znode.had_children_key and znode.created_count == 0:
            deletes.append(keyspace.children_key(path))
    elif znode.existed:
        deletes.append(keyspace.znode_key(path))
        if znode.had_children_key:
            deletes.append(keyspace.children_key(path))
