"""Describes etcd's `meta` and `cluster` buckets, the only parts of a snapshot file that etcdcore stores differently.

    meta: consistent_index u64 BE | term u64 BE | confState JSON | storageVersion text
    meta: scheduledCompactRev and finishedCompactRev, as encoded revisions
    cluster: clusterVersion text

All other buckets have the same content as etcdcore's tables. Source: etcd server/storage/schema.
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
"""The storage version that is written into exported snapshots, so that etcd 3.6 accepts the files."""

KEPT_META: Final = (SCHEDULED, FINISHED)
"""The keys of etcd's `meta` bucket that hold the compaction revisions.

An export or a restore copies these keys unchanged, and generates the rest of the bucket.
"""

TABLES_BY_NAME: Final = tuple(sorted((name, number) for number, name in enumerate(TABLE_NAMES)))
"""The (bucket name, table number) pairs, sorted by name as in a bbolt file."""

_NUMBER: Final = Struct(">Q")


def encode_number(number: int) -> bytes:
    return _NUMBER.pack(number)


def encode_conf_state(state: ConfState) -> bytes:
    """Encodes a Raft configuration as the JSON of etcd's raftpb.ConfState. Empty lists are omitted."""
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
    """Returns the sorted key-value pairs of the `meta` bucket for a snapshot file.

    `kept` holds the pairs that are copied from the store unchanged (see KEPT_META).
    """
    records = {
        CONSISTENT_INDEX: encode_number(index),
        TERM: encode_number(term),
        CONF_STATE: encode_conf_state(conf_state),
        STORAGE_VERSION_NAME: STORAGE_VERSION,
        **kept,
    }
    return sorted(records.items())
