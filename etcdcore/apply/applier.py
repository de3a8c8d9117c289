"""Applies committed commands, one at a time, to the keys, leases, users, alarms and member list.

Invariants:
1. The same commands on the same state give the same state, results and events on every member.
2. A refused command changes nothing: it creates no revision, event or lease attachment.
3. One command creates at most one main revision.
4. The state does not depend on whether the caller asks for events or results.
"""

from typing import Final, final

from etcdcore.apply.admin import AdminState
from etcdcore.apply.admin_commands import AdminCommand
from etcdcore.apply.commands import (
    AsUser,
    Command,
    Compaction,
    DeleteRange,
    LeaseGrant,
    LeaseRevoke,
    Put,
    Range,
    Txn,
)
from etcdcore.apply.costs import cost_of
from etcdcore.apply.permissions import Permissions
from etcdcore.apply.reads import read_range
from etcdcore.apply.results import (
    CompactionResult,
    LeaseGrantResult,
    LeaseRevokeResult,
    Outcome,
    PutResult,
    RangeResult,
    TxnResult,
)
from etcdcore.apply.txn import (
    check,
    check_put_now,
    choose_branch,
    delete_keys,
    execute,
    execute_delete,
    execute_put,
    is_plain,
    put_pair,
    succeeds,
)
from etcdcore.auth.tokens import SimpleTokens
from etcdcore.errors import CoreError, LeaseNotFound
from etcdcore.lease.lessor import Lessor
from etcdcore.mvcc.store import Store
from etcdcore.types import KeyEvent


@final
class Applier:
    """Applies committed commands to the MVCC store and the leases, which must share one storage engine.

    The constructor attaches the stored keys to their leases.
    """

    __slots__ = ("admin", "lessor", "permissions", "store")

    def __init__(self, store: Store, lessor: Lessor, admin: AdminState | None = None) -> None:
        """`admin` holds the users, alarms and member list. If omitted, these are loaded from the store's engine."""
        self.store: Final = store
        self.lessor: Final = lessor
        self.admin: Final = AdminState(store.engine, SimpleTokens(), ()) if admin is None else admin
        self.permissions: Final = Permissions(self.admin.auth, lessor)
        for key, entry in store.index.items():
            # An etcd snapshot may hold keys whose lease no longer exists. etcd skips them too.
            if entry.lease in lessor.leases:
                lessor.attach(entry.lease, key)

    def apply(self, command: Command, events: list[KeyEvent] | None = None, with_pairs: bool = True) -> Outcome:
        """Applies a command that has passed `check_command`, and returns the command's result or error.

        The watch events of the command are appended to `events`, if given. They all have the store's new revision. A
        caller that discards the result passes False for `with_pairs`. The key-value pairs of ranges and of `prev_kv`
        are then not read.
        """
        if isinstance(command, Txn):
            return self._apply_txn(command, events, with_pairs)
        if isinstance(command, Put):
            return self._apply_put(command, events, with_pairs)
        if isinstance(command, DeleteRange):
            result = execute_delete(self.store, self.lessor, command, events, with_pairs)
            self.store.end_revision()
            return result
        if isinstance(command, LeaseRevoke):
            return self._apply_revoke(command, events)
        if isinstance(command, LeaseGrant):
            return self._apply_grant(command)
        if isinstance(command, Range):
            return (
                read_range(self.store, command)
                if with_pairs
                else RangeResult(self.store.current_revision, [], False, 0)
            )
        if isinstance(command, Compaction):
            return self._apply_compaction(command)
        if isinstance(command, AdminCommand):
            return self.admin.apply(command, self.store.current_revision)
        return self._apply_as_user(command, events, with_pairs)

    def range(self, wanted: Range) -> RangeResult | CoreError:
        """Serves a range from the state applied so far. See `read_range` for the errors."""
        return read_range(self.store, wanted)

    def _apply_txn(self, txn: Txn, events: list[KeyEvent] | None, with_pairs: bool) -> Outcome:
        store = self.store
        chosen = choose_branch(store, txn)
        error = check(store, self.lessor, chosen)
        if error is not None:
            return error
        if len(chosen.branch) > 1:
            store.counts.txn_count += 1
        responses = execute(store, self.lessor, chosen, events, with_pairs)
        return TxnResult(store.end_revision(), chosen.succeeded, responses)

    def apply_plain(self, txn: Txn, events: list[KeyEvent] | None) -> int:
        """Applies a simple transaction without building results, and returns the store's revision.

        This is the fast path for most writes. A transaction is simple if all its compares hold and its success branch
        has only puts and deletes that cannot fail or return data. For any other transaction, this method changes
        nothing and returns 0. The caller must then use `apply`.
        """
        store = self.store
        lessor = self.lessor
        if not succeeds(store, txn):
            return 0
        branch = txn.success
        for op in branch:
            if not is_plain(op, lessor):
                return 0
        for op in branch:
            if isinstance(op, Put):
                put_pair(store, lessor, op.key, op.value, op.lease, events)
            elif isinstance(op, DeleteRange):
                execute_delete(store, lessor, op, events, False)
        if len(branch) > 1:
            store.counts.txn_count += 1
        return store.end_revision()

    def _apply_put(self, put: Put, events: list[KeyEvent] | None, with_pairs: bool) -> PutResult | CoreError:
        if put.lease and put.lease not in self.lessor.leases:
            # A single put checks the lease before the key. A put in a transaction checks them in the opposite order.
            return LeaseNotFound()
        error = check_put_now(self.store, self.lessor, put)
        if error is not None:
            return error
        result = execute_put(self.store, self.lessor, put, events, with_pairs)
        self.store.end_revision()
        return result

    def _apply_grant(self, grant: LeaseGrant) -> Outcome:
        error = self.lessor.grant(grant.lease_id, grant.ttl_s)
        if error is not None:
            return error
        return LeaseGrantResult(self.store.current_revision, grant.lease_id, grant.ttl_s)

    def _apply_revoke(self, revoke: LeaseRevoke, events: list[KeyEvent] | None) -> Outcome:
        """Revokes a lease and deletes its keys, if it has any, in sorted order and in one revision."""
        keys = self.lessor.keys_of(revoke.lease_id)
        if isinstance(keys, LeaseNotFound):
            return keys
        delete_keys(self.store, self.lessor, keys, events)
        self.lessor.remove(revoke.lease_id)
        return LeaseRevokeResult(self.store.end_revision())

    def _apply_compaction(self, compaction: Compaction) -> Outcome:
        error = self.store.compact(compaction.revision)
        return CompactionResult(self.store.current_revision) if error is None else error

    def _apply_as_user(self, wrapped: AsUser, events: list[KeyEvent] | None, with_pairs: bool) -> Outcome:
        """Checks the user's permissions and the active alarms, in etcd's order, and then applies the command."""
        command = wrapped.command
        admin = self.admin
        error: CoreError | None = None
        if isinstance(command, AdminCommand):
            error = admin.check_user(wrapped.user_name, command)
        else:
            if admin.alarms.is_active and not isinstance(command, Range):
                error = admin.alarms.refusal(cost_of(command) > 0)
            if error is None:
                error = self.permissions.check_command(wrapped.user_name, wrapped.auth_revision, command)
        return self.apply(command, events, with_pairs) if error is None else error

    def check_invariants(self) -> None:
        self.store.check_invariants()
        self.lessor.check_invariants()
        self.admin.check_invariants()
        for key, entry in self.store.index.items():
            if entry.lease:
                assert key in self.lessor.leases[entry.lease].keys
        for lease in self.lessor.leases.values():
            for key in lease.keys:
                assert self.store.index[key].lease == lease.lease_id
