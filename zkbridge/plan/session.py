"""Builds the writes that open, update and close a session. A close deletes the session's ephemerals in one revision."""

from collections.abc import Sequence
from hmac import compare_digest

from zkbridge import opcodes
from zkbridge.errors import NO_NODE, SESSION_EXPIRED
from zkbridge.keyspace.records import encode_children, encode_session
from zkbridge.plan.plan import MUST_WAIT, Plan, PlanContext
from zkbridge.plan.steps import delete_znode
from zkbridge.tree.changes import Change, CreatedCountSet, SessionChanged, SessionClosed, SessionOpened
from zkbridge.tree.overlay import Overlay, PendingSession, PendingZnode
from zkbridge.tree.paths import parent_of


def plan_open_session(
    session_id: int, timeout_ms: int, password: bytes, overlay: Overlay, context: PlanContext, bridge: str = ""
) -> Plan:
    """Returns the write that stores a new session. The caller must have granted a lease whose id is the session id."""
    session = PendingSession(session_id, True, timeout_ms, password, bridge)
    key = context.keyspace.session_key(session_id)
    value = encode_session(password, timeout_ms, bridge)
    changes: list[Change] = [SessionOpened(session_id, timeout_ms, password, bridge)]
    plan = Plan(opcodes.CREATE_SESSION, session_id, None, changes, [(key, value, session_id)], [], [])
    overlay.put_session(session)
    plan.changed_session = session
    return plan


def plan_change_session(
    session_id: int, timeout_ms: int, overlay: Overlay, context: PlanContext, bridge: str = ""
) -> Plan | int:
    """Returns the write that stores a session's new timeout and the name of its client's current server (`bridge`).

    Returns SESSION_EXPIRED if the session is not open.
    """
    if not overlay.is_session_open(session_id):
        return SESSION_EXPIRED
    password = overlay.session_password(session_id)
    session = PendingSession(session_id, True, timeout_ms, password, bridge)
    key = context.keyspace.session_key(session_id)
    value = encode_session(password, timeout_ms, bridge)
    changes: list[Change] = [SessionChanged(session_id, timeout_ms, password, bridge)]
    plan = Plan(opcodes.CREATE_SESSION, session_id, key, changes, [(key, value, session_id)], [], [])
    overlay.put_session(session)
    plan.changed_session = session
    return plan


def plan_attach_session(
    session_id: int, password: bytes, timeout_ms: int, overlay: Overlay, context: PlanContext, bridge: str
) -> Plan | int:
    """Returns the write that moves a session to a new connection.

    Returns SESSION_EXPIRED if the session is closed or the password is wrong.
    """
    if not overlay.is_session_open(session_id) or not compare_digest(password, overlay.session_password(session_id)):
        return SESSION_EXPIRED
    return plan_change_session(session_id, timeout_ms, overlay, context, bridge)


def plan_close_session(session_id: int, overlay: Overlay, context: PlanContext) -> Plan | int:
    """Returns the write that closes a session: it deletes the session and its ephemerals, and updates parents' pzxid.

    Ephemerals whose create is still in flight are included. Returns SESSION_EXPIRED if the session is closed or its
    close is in flight. Source: ZooKeeper PrepRequestProcessor, closeSession.
    """
    if not overlay.is_session_open(session_id):
        return SESSION_EXPIRED
    keyspace = context.keyspace
    session_key = keyspace.session_key(session_id)
    changes: list[Change] = []
    deletes: list[bytes] = []
    changed_znodes: list[PendingZnode] = []
    parents: dict[str, PendingZnode] = {}
    for path in overlay.ephemerals_of(session_id):
        znode = overlay.get(path)
        parent = overlay.get(parent_of(path))
        assert znode is not None and parent is not None
        changes.append(delete_znode(znode, parent, overlay))
        deletes.append(keyspace.znode_key(path))
        changed_znodes.append(znode)
        parents[parent.path] = parent
    changed_znodes.extend(parents.values())
    puts = [(keyspace.children_key(path), encode_children(parent.created_count), 0) for path, parent in parents.items()]
    changes.append(SessionClosed(session_id))
    deletes.append(session_key)
    plan = Plan(opcodes.CLOSE_SESSION, session_id, session_key, changes, puts, deletes, changed_znodes)
    session = PendingSession(session_id, False, 0, b"")
    overlay.put_session(session)
    plan.changed_session = session
    return plan


def plan_settle_parents(paths: Sequence[str], overlay: Overlay, context: PlanContext) -> Plan | int:
    """Returns the write that repairs the stored pzxid and child counter of the znodes in `paths`.

    The stored numbers become stale when a lease expiry or an etcd client changes a znode's children. Znodes that no
    longer exist are skipped. Returns NO_NODE if none is left, and MUST_WAIT (retry later) if a write in flight changes
    one of the znodes.
    """
    replica = overlay.replica
    puts: list[tuple[bytes, bytes, int]] = []
    changes: list[Change] = []
    changed_znodes: list[PendingZnode] = []
    for path in paths:
        if overlay.is_pending(path):
            return MUST_WAIT
        znode = replica.znodes.get(path)
        parent = overlay.get(path)
        if znode is None or parent is None:
            continue
        puts.append((context.keyspace.children_key(path), encode_children(znode.created_count, znode.pzxid), 0))
        changes.append(CreatedCountSet(path, znode.created_count, znode.pzxid))
        changed_znodes.append(parent)
    if not puts:
        return NO_NODE
    for parent in changed_znodes:
        overlay.put_znode(parent)
    return Plan(opcodes.SETTLE_PARENTS, 0, None, changes, puts, [], changed_znodes)
