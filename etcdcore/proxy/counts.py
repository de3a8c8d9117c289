"""The gRPC proxy's counters, and their Prometheus metrics."""

from typing import final

from etcdcore.prometheus import Family, counter, gauge


@final
class ProxyCounts:
    __slots__ = (
        "cache_hits",
        "cache_keys",
        "cache_misses",
        "client_watchers",
        "events_merged",
        "renewals",
        "renewals_merged",
        "upstream_watches",
    )

    def __init__(self) -> None:
        self.cache_hits = 0
        self.cache_misses = 0
        self.cache_keys = 0
        self.client_watchers = 0
        """The number of watchers that clients have open."""
        self.upstream_watches = 0
        """The number of watches that the proxy has open on the cluster. Each serves one or more client watchers."""
        self.events_merged = 0
        """The number of events that the cluster did not have to send again, because clients share one watch."""
        self.renewals = 0
        self.renewals_merged = 0
        """The number of lease renewals that the proxy answered with another renewal's response, without forwarding."""

    def families(self) -> list[Family]:
        """Returns the Prometheus metrics.

        The `etcd_*` metrics have the same types as in etcd, which is why some gauges have names that end in `_total`.
        """
        return [
            gauge(
                "etcd_grpc_proxy_watchers_coalescing_total",
                "Client watchers that share an upstream watch with an earlier watcher.",
                max(self.client_watchers - self.upstream_watches, 0),
            ),
            counter(
                "etcd_grpc_proxy_events_coalescing_total",
                "Events that further watchers received from a shared upstream watch.",
                self.events_merged,
            ),
            gauge("etcd_grpc_proxy_cache_keys_total", "Range responses in the cache.", self.cache_keys),
            gauge("etcd_grpc_proxy_cache_hits_total", "Reads answered from the cache.", self.cache_hits),
            gauge("etcd_grpc_proxy_cache_misses_total", "Reads that were not in the cache.", self.cache_misses),
            gauge("etcdcore_proxy_client_watchers", "Watchers that clients have open.", self.client_watchers),
            gauge("etcdcore_proxy_upstream_watches", "Watches open on the cluster.", self.upstream_watches),
            counter("etcdcore_proxy_lease_renewals_total", "Lease renewals that clients requested.", self.renewals),
            counter(
                "etcdcore_proxy_lease_renewals_merged_total",
                "Lease renewals answered from another client's upstream renewal.",
                self.renewals_merged,
            ),
        ]
