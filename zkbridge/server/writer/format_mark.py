"""Writes the version of zkbridge's key format into a new store. A server refuses to load an unknown version."""

from __future__ import annotations

from typing import Final, final

from zkbridge import opcodes
from zkbridge.commit.committer import Committer
from zkbridge.keyspace.keys import FORMAT_VERSION, Keyspace
from zkbridge.keyspace.records import encode_format
from zkbridge.plan.plan import IGNORE_OUTCOME, Plan
from zkbridge.server.writer.role import WriterTask


@final
class FormatMark(WriterTask):
    """Writes the version of the data format to the store, if the store had no version at startup.

    In an ensemble, the write waits until this server is the leader.
    """

    def __init__(self, committer: Committer, keyspace: Keyspace) -> None:
        self._committer: Final = committer
        self._keyspace: Final = keyspace
        self._is_missing = False

    def loaded(self, has_format: bool) -> None:
        """Records whether the store had the key with the data format's version when the tree was loaded."""
        self._is_missing = not has_format

    def writer_began(self) -> None:
        if self._is_missing and self._committer.can_submit:
            self._is_missing = False
            record = (self._keyspace.format_key, encode_format(FORMAT_VERSION), 0)
            self._committer.submit(Plan(opcodes.SET_DATA, 0, None, [], [record], [], []), IGNORE_OUTCOME)

    def writer_ended(self) -> None:
        pass
