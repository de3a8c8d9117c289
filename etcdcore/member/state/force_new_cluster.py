"""Implements `--force-new-cluster`: makes a survivor the only member of its cluster.

    existing log ... 93 94 | remove b, remove c     all of it now counts as committed

Any entry in the log may have been acknowledged while a majority existed, so all are kept. This differs from etcd, which
drops the entries that this member does not know to be committed.
"""

from etcdcore.apply.admin import CHANGE_PROMOTE, CHANGE_REMOVE, MemberChange
from etcdcore.apply.members import ClusterMember, Members
from etcdcore.errors import ConfChangeRefused
from etcdcore.member.state.recovery import OpenedParts
from etcdcore.raft.encoding import decode_conf_change, encode_conf_change
from etcdcore.raft.membership import Configuration, apply_change, configuration_from
from etcdcore.raft.messages import (
    CHANGE_ADD_VOTER,
    ENTRY_CONF_CHANGE,
    ConfChange,
    ConfChangeV2,
    Entry,
    HardState,
)
from etcdcore.raft.messages import CHANGE_REMOVE as RAFT_REMOVE
from etcdcore.raft.storage import NO_LIMIT
from etcdcore.storage.errors import DataDirUnusable
from etcdcore.storage.wal import WalGroup
from etcdcore.types import LogIndex, MemberId, Term


def force_single_member(parts: OpenedParts, applied_index: LogIndex) -> None:
    """Makes this member the only one: appends log entries that remove the others, and marks the whole log as committed.

    Writes nothing if this member is already the only member and a voter. Raises DataDirUnusable if the stored
    configuration does not include this member.
    """
    log, wal = parts.log, parts.wal
    own = parts.identity.member_id
    config = _last_configuration(parts, applied_index)
    if own not in config.members():
        raise DataDirUnusable(f"{parts.data_dir.path} holds no cluster configuration that includes this member")
    changes: list[ConfChangeV2] = []
    if config.is_joint():
        changes.append(ConfChangeV2())
    if not config.is_voter(own):
        changes.append(_change(CHANGE_PROMOTE, CHANGE_ADD_VOTER, own))
    changes += [_change(CHANGE_REMOVE, RAFT_REMOVE, other) for other in config.members() if other != own]
    if not changes:
        return
    hard_state = log.initial_state()[0]
    last = log.last_index()
    term = Term(max(hard_state.term, log.term(last), 1))
    entries = [
        Entry(LogIndex(last + 1 + position), term, ENTRY_CONF_CHANGE, encode_conf_change(change))
        for position, change in enumerate(changes)
    ]
    forced = HardState(term, hard_state.vote, entries[-1].index)
    group = WalGroup()
    wal.encode_entries(group, entries)
    wal.encode_hard_state(group, forced)
    for write in group.writes:
        wal.files.write(write, b"".join(write.parts))
    log.append(entries)
    log.set_hard_state(forced)


def was_always_alone(parts: OpenedParts, members: Members, applied_index: LogIndex) -> bool:
    """Returns whether the cluster never had another member, according to the store and the unapplied log entries."""
    if len(members.members) > 1 or members.removed:
        return False
    log = parts.log
    for entry in log.entries(LogIndex(applied_index + 1), LogIndex(log.last_index() + 1), NO_LIMIT):
        if entry.kind == ENTRY_CONF_CHANGE:
            for change in decode_conf_change(entry.data).changes:
                if change.member_id != parts.identity.member_id:
                    return False
    return True


def _change(kind: str, raft_kind: int, member_id: MemberId) -> ConfChangeV2:
    context = MemberChange(kind, ClusterMember(member_id, "", (), (), False)).encode()
    return ConfChangeV2((ConfChange(raft_kind, member_id),), context=context)


def _last_configuration(parts: OpenedParts, applied_index: LogIndex) -> Configuration:
    """Returns the configuration that results from all changes in the log, committed or not."""
    log = parts.log
    config = configuration_from(log.initial_state()[1])
    for entry in log.entries(LogIndex(applied_index + 1), LogIndex(log.last_index() + 1), NO_LIMIT):
        if entry.kind == ENTRY_CONF_CHANGE:
            try:
                config = apply_change(config, decode_conf_change(entry.data))
            except ConfChangeRefused:
                continue  # The member table also refuses this change when it is applied.
    return config
