"""Packs commands that arrived together into batches. Each batch becomes one Raft log entry.

The `Batch` object stays attached to its entry, so the proposing member need not decode the entry again. The object also
holds the callbacks that wait for the commands' results.
"""

from collections.abc import Sequence
from typing import Final, final

from etcdcore.apply.commands import Command, Txn, encode_stamped_head
from etcdcore.errors import CoreError
from etcdcore.member.proposals import Proposal
from etcdcore.types import MemberId


@final
class BatchNumbering:
    """Numbers the command batches of one process.

    `nonce` differs for each start of the member, so that a batch is never mistaken for one from before a restart.
    """

    __slots__ = ("_member_id", "_nonce", "_number")

    def __init__(self, member_id: MemberId, nonce: int) -> None:
        self._member_id: Final = member_id
        self._nonce: Final = nonce
        self._number = 0

    def next_head(self, count: int) -> bytes:
        """Returns the header of the next batch, which has `count` commands."""
        self._number += 1
        return encode_stamped_head(self._member_id, self._nonce, self._number, count)


@final
class Batch:
    """The commands of one log entry, with the callback (`Proposal`) that waits for the result of each command.

    A callback is cleared from `proposals` once it has its result.
    """

    __slots__ = ("commands", "data", "is_leader_only", "proposals", "proposed_s", "was_sent")

    def __init__(self, commands: list[Command], proposals: list[Proposal | None], data: bytes) -> None:
        self.commands: Final = commands
        self.proposals = proposals
        self.data: Final = data
        self.proposed_s = 0.0
        """The time at which the batch was created, on the member's monotonic clock."""
        self.is_leader_only = False
        self.was_sent = False
        """True once the batch was proposed to a leader, for as long as that proposal might still be committed."""


def pack_batches(
    commands: list[Command],
    proposals: list[Proposal | None],
    bytes_max: int,
    commands_max: int,
    numbering: BatchNumbering,
) -> list[Batch]:
    """Packs the commands, in order, into as few batches as both limits allow.

    A command larger than `bytes_max` gets a batch of its own.
    """
    batches: list[Batch] = []
    parts: list[bytes] = [b""]
    start = 0
    count = 0
    size = 0
    for command in commands:
        position = len(parts)
        if isinstance(command, Txn):
            added = command.encode_into(parts)
        else:
            encoded = command.encode()
            parts.append(encoded)
            added = len(encoded)
        if count and (size + added > bytes_max or count >= commands_max):
            latest = parts[position:]
            del parts[position:]
            parts[0] = numbering.next_head(count)
            end = start + count
            batches.append(Batch(commands[start:end], proposals[start:end], b"".join(parts)))
            parts = [b""]
            parts.extend(latest)
            start = end
            count = 0
            size = 0
        count += 1
        size += added
    parts[0] = numbering.next_head(count)
    if start:
        batches.append(Batch(commands[start:], proposals[start:], b"".join(parts)))
    else:
        batches.append(Batch(commands, proposals, b"".join(parts)))
    return batches


def drop_proposals(proposals: Sequence[Proposal | None], error: CoreError, is_decided: bool) -> None:
    for proposal in proposals:
        if proposal is not None:
            proposal.dropped(error, is_decided)
