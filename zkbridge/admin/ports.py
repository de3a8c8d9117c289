"""The two ports, opened as the configuration says."""

from typing import Final

from zkbridge.admin.commands import AdminPages
from zkbridge.admin.http_port import HttpPort
from zkbridge.admin.metrics_page import MetricsPages
from zkbridge.admin.pages import Pages
from zkbridge.admin.probes import ProbePages
from zkbridge.admin.status import AdminStatus
from zkbridge.config.load import AdminSettings, MetricsSettings
from zkbridge.sessions.credentials import AuthRules

METRICS_IDLE_S: Final = 30.0
"""As Jetty's default, which ZooKeeper's metrics port has."""


async def open_ports(
    admin: AdminSettings | None, metrics: MetricsSettings | None, facts: AdminStatus, auth_rules: AuthRules
) -> list[HttpPort]:
    """Those that are asked for. Raises OSError, and then none is open."""
    ports: list[HttpPort] = []
    try:
        if metrics is not None:
            pages: Pages = MetricsPages(facts, metrics.export_jvm_info)
            ports.append(HttpPort("metrics port", ProbePages(facts, pages), METRICS_IDLE_S))
            await ports[-1].open(metrics.host, metrics.port)
        if admin is not None:
            pages = AdminPages(facts, admin.command_url, auth_rules)
            ports.append(HttpPort("AdminServer", ProbePages(facts, pages), admin.idle_timeout_ms / 1000))
            await ports[-1].open(admin.host, admin.port)
    except OSError:
        for port in ports:
            await port.close()
        raise
    return ports
