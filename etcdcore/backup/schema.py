"""The records of etcd's `meta` and `cluster` buckets that differ from those in our tables.

    meta: consistent_index u64 BE | term u64 BE | confState JSON | storageVersion text
    meta: scheduledCompactRev and finishedCompactRev, as record keys
    cluster: clusterVersion text

All other tables have the same content on both sides. Source: etcd server/storage/schema.
"""

import json
from struct import Struct
from typing import Final

from etcdcore.mvcc.compaction import FINISHED, SCHEDULED
from etcdcore.mvcc.engine import TABLE_NAMES
from etcdcore.raft.messages import ConfState

CONSISTENT_INDEX: Final = b"consistent_index"
TERM: Final = b"term"
CONF_STATE: Final = b"confState"
STORAGE_VERSION_NAME: Final = b"storageVersion"
CLUSTER_VERSION_NAME: Final = b"clusterVersion"

STORAGE_VERSION: Final = b"3.6.0"
"""The storage version of exported snapshots. etcd 3.6 opens them as its own."""

KEPT_META: Final = (SCHEDULED, FINISHED)
"""The meta records that export and restore copy unchanged. The others are generated for the target."""

TABLES_BY_NAME: Final = tuple(sorted((name, number) for number, name in enumerate(TABLE_NAMES)))
"""The (bucket name, table number) pairs, sorted by name as in a bbolt file."""

_NUMBER: Final = Struct(">Q")


def encode_number(number: int) -> bytes:
    return _NUMBER.pack(number)


def encode_conf_state(state: ConfState) -> bytes:
    """Encodes a Raft configuration like Go's JSON for raftpb.ConfState: without empty lists, always with the flag."""
    fields: dict[str, list[int] | bool] = {}
    for name, members in (
        ("voters", state.voters),
        ("learners", state.learners),
        ("voters_outgoing", state.voters_outgoing),
        ("learners_next", state.learners_next),
    ):
        if members:
            fields[name] = list(members)
    fields["auto_leave"] = state.auto_leave
    return json.dumps(fields, separators=(",", ":")).encode()


def meta_records(index: int, term: int, conf_state: ConfState, kept: dict[bytes, bytes]) -> list[tuple[bytes, bytes]]:
    """Returns the sorted records of etcd's meta bucket. `kept` holds the source's KEPT_META records."""
    records = {
        CONSISTENT_INDEX: encode_number(index),
        TERM: encode_number(term),
        CONF_STATE: encode_conf_state(conf_state),
        STORAGE_VERSION_NAME: STORAGE_VERSION,
        **kept,
    }
    return sorted(records.items())
