"""Builds the objects that turn write requests into transactions and commit them to the embedded store."""

from __future__ import annotations

import os
from typing import Final, final

from zkbridge.backend.interface import FencedBackend
from zkbridge.commit.ordered import OrderedCommitter
from zkbridge.server.sessions.moves import SessionMoves
from zkbridge.server.sessions.opener import LocalSessionOpener
from zkbridge.server.sessions.parent_repair import BulkParentRepair
from zkbridge.server.state import ServerState
from zkbridge.server.writer.role import WritePermit
from zkbridge.sessions.ids import SERVER_ID_MAX, SessionIds
from zkbridge.tree.overlay import Overlay


@final
class EmbeddedWritePath:
    """The objects with which a standalone server or an ensemble's leader writes to the embedded store.

    `nonce` is a random number that identifies this run of the process. The server puts it into the requests that it
    forwards and into its first write as the leader, to distinguish them from those of an earlier run.
    """

    def __init__(self, state: ServerState, backend: FencedBackend) -> None:
        keyspace = state.keyspace
        self.overlay: Final = Overlay(state.replica)
        self.committer: Final = OrderedCommitter(backend, self.overlay, keyspace.fence_key)
        self.permit: Final = WritePermit()
        self.parents: Final = BulkParentRepair(self.committer, self.overlay, keyspace)
        self.session_opener: Final = LocalSessionOpener(
            backend=backend,
            committer=self.committer,
            overlay=self.overlay,
            keyspace=keyspace,
            owners=state.owners,
            moves=SessionMoves(backend, self.committer, self.overlay, state.sessions, keyspace, state.owners),
        )
        self.nonce: Final = int.from_bytes(os.urandom(8), "big")
        # The ids start at the nonce, since another member may have the same first byte and the same start time.
        first_byte = state.config.server_id or backend.member_id % (SERVER_ID_MAX + 1)
        self.session_ids: Final = SessionIds(first_byte, self.nonce)
