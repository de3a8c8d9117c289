"""etcd metrics that do not apply to this server. They are reported as zero, because etcd dashboards expect them.

They measure things that this server does not have:
- the v2 store and the proxy mode;
- the rebalance and spill phases of a bbolt commit (this server uses LMDB);
- a separate pause for compacting the index;
- saving a snapshot from another member as a file beside the store.
"""

from collections.abc import Iterator
from typing import Final

from etcdcore.prometheus import Family, Labels, histogram, labelled
from etcdcore.statistics import DISK_BOUNDS_S, Histogram, exponential_bounds

_HISTOGRAMS: Final = (
    (
        "etcd_debugging_disk_backend_commit_rebalance_duration_seconds",
        "Always empty: an LMDB commit has no rebalance phase.",
        DISK_BOUNDS_S,
    ),
    (
        "etcd_debugging_disk_backend_commit_spill_duration_seconds",
        "Always empty: an LMDB commit has no spill phase.",
        DISK_BOUNDS_S,
    ),
    (
        "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
        "Always empty: compaction has no separate pause for the index.",
        exponential_bounds(0.5, 2.0, 14),
    ),
    (
        "etcd_debugging_snap_save_marshalling_duration_seconds",
        "Always empty: a checkpoint does not serialize the store.",
        DISK_BOUNDS_S,
    ),
    (
        "etcd_snap_db_fsync_duration_seconds",
        "Always empty: this server writes no .snap.db files.",
        DISK_BOUNDS_S,
    ),
    (
        "etcd_snap_db_save_total_duration_seconds",
        "Always empty: this server writes no .snap.db files.",
        exponential_bounds(0.1, 2.0, 10),
    ),
)
_STORE: Final = "etcd_debugging_store_"
_NO_V2_STORE: Final = "Always 0: this server has no v2 store."
_NO_PROXY: Final = "Always 0 on a server; `etcdcore grpc-proxy` reports it on its own page."
_NUMBERS: Final[tuple[tuple[str, str, str, tuple[Labels, ...]], ...]] = (
    (f"{_STORE}expires_total", "counter", _NO_V2_STORE, ({},)),
    (f"{_STORE}reads_total", "counter", _NO_V2_STORE, ({"action": "getRecursive"},)),
    (f"{_STORE}watch_requests_total", "counter", _NO_V2_STORE, ({},)),
    (f"{_STORE}watchers", "gauge", _NO_V2_STORE, ({},)),
    (f"{_STORE}writes_total", "counter", _NO_V2_STORE, ({"action": "create"}, {"action": "set"})),
    ("etcd_grpc_proxy_cache_hits_total", "gauge", _NO_PROXY, ({},)),
    ("etcd_grpc_proxy_cache_keys_total", "gauge", _NO_PROXY, ({},)),
    ("etcd_grpc_proxy_cache_misses_total", "gauge", _NO_PROXY, ({},)),
    ("etcd_grpc_proxy_events_coalescing_total", "counter", _NO_PROXY, ({},)),
    ("etcd_grpc_proxy_watchers_coalescing_total", "gauge", _NO_PROXY, ({},)),
)


def constant_families() -> Iterator[Family]:
    for name, help_text, bounds in _HISTOGRAMS:
        yield histogram(name, help_text, [({}, Histogram(bounds))])
    for name, kind, help_text, labels in _NUMBERS:
        yield labelled(name, kind, help_text, [(one, 0) for one in labels])
