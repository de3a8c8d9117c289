"""Symbolic revisions for scripts: numbers far above any real revision, which name a position in the history.

CURRENT + n is the current revision plus n. COMPACTED + n is the compacted revision plus n. HISTORY + n is n thousandths
of the way from the compacted revision to the current one.
"""

from __future__ import annotations

from typing import Any, Final

CURRENT: Final = 1 << 50
COMPACTED: Final = 1 << 51
HISTORY: Final = 1 << 52
NEAR_MAX: Final = 10_000
"""The largest offset from CURRENT or COMPACTED. Offsets from HISTORY range from 0 to 1000."""

# The request fields that hold revisions.
REVISION_FIELDS: Final = frozenset(
    {
        "revision",
        "min_mod_revision",
        "max_mod_revision",
        "min_create_revision",
        "max_create_revision",
        "create_revision",
        "mod_revision",
        "start_revision",
    }
)


class Position:
    """A server's current and compacted revision, as learned from its responses."""

    def __init__(self) -> None:
        self.current = 1
        self.compacted = 0

    def resolve(self, revision: int) -> int:
        """Returns the real revision for a symbolic one, and any other revision unchanged."""
        for base, at in ((CURRENT, self.current), (COMPACTED, self.compacted)):
            if abs(revision - base) <= NEAR_MAX:
                return at + revision - base
        if 0 <= revision - HISTORY <= 1000:
            return self.compacted + (self.current - self.compacted) * (revision - HISTORY) // 1000
        return revision

    def resolve_all(self, message: Any) -> None:
        """Resolves all revisions in a message and its nested messages, in place."""
        for field, value in message.ListFields():
            if field.name in REVISION_FIELDS:
                setattr(message, field.name, self.resolve(value))
            elif field.message_type is not None:
                for inner in value if field.is_repeated else (value,):
                    self.resolve_all(inner)
