"""The follower's side of replication: handles the leader's appends and snapshots. Raft paper §5.3, §7.

Invariants:
1. A response acknowledges only entries that are in the log, and is sent after they are durable.
2. A committed entry is never replaced.
"""

from etcdcore.raft.log import NO_MATCH
from etcdcore.raft.membership import configuration_from
from etcdcore.raft.messages import MSG_APPEND_RESPONSE, Message
from etcdcore.raft.replicator import Replicator
from etcdcore.types import LogIndex, MemberId


class Follower(Replicator):
    """The follower's side of Raft: the handlers for the leader's appends and snapshots.

    The subclass `Machine` checks a message's term before it calls a handler.
    """

    __slots__ = ()

    def _on_append(self, message: Message) -> None:
        log = self.log
        if not self.tracker.progress:
            # This member has just joined and does not know the configuration that the log's changes start from. So it
            # needs a snapshot, even if the leader's log reaches back to the first entry. etcd instead puts the first
            # configuration into the log, as changes. `reject` together with `force` requests the snapshot.
            self.after_persist.append(
                Message(
                    MSG_APPEND_RESPONSE,
                    message.sender,
                    self.member_id,
                    self.term,
                    message.index,
                    reject=True,
                    force=True,
                )
            )
            return
        if message.index < log.committed:
            # The append is stale. Everything up to the commit index matches any leader's log. Here and below, `reject`
            # on an append means that the leader needs no response on success.
            if not message.reject:
                self._answer_append(message.sender, log.committed)
            return
        last_new = log.maybe_append(message.index, message.log_term, message.commit, message.entries)
        if last_new != NO_MATCH:
            if not message.reject:
                self._answer_append(message.sender, last_new)
            return
        hint, hint_term = log.find_conflict_by_term(message.index, message.log_term)
        self.after_persist.append(
            Message(
                MSG_APPEND_RESPONSE,
                message.sender,
                self.member_id,
                self.term,
                message.index,
                hint_term,
                reject=True,
                reject_hint=hint,
            )
        )

    def _on_snapshot(self, message: Message) -> None:
        snapshot = message.snapshot
        if snapshot is None:
            return
        if self._restore(message):
            self._answer_append(message.sender, self.log.last_index())
        else:
            self._answer_append(message.sender, self.log.committed)

    def _restore(self, message: Message) -> bool:
        """Replaces the log with the snapshot in `message`, and returns True.

        Returns False instead if the log already covers the snapshot, or if this member is not in the snapshot's
        configuration.
        """
        snapshot = message.snapshot
        assert snapshot is not None
        meta = snapshot.meta
        log = self.log
        if meta.index <= log.committed:
            return False
        config = configuration_from(meta.conf_state)
        if self.member_id not in config.members():
            return False
        if log.is_match(meta.index, meta.term):
            log.commit_to(meta.index)
            return False
        log.restore(snapshot)
        self.tracker.switch(config, log.last_index())
        return True

    def _answer_append(self, leader_id: MemberId, index: LogIndex) -> None:
        self.after_persist.append(Message(MSG_APPEND_RESPONSE, leader_id, self.member_id, self.term, index))
