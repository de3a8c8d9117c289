"""Opens the metrics port and the AdminServer according to the configuration."""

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
"""The idle timeout of the metrics port. It is Jetty's default, which ZooKeeper's metrics port uses."""
_METRICS_SETTINGS: Final = "--metrics-addr (in a zoo.cfg: metricsProvider.httpPort, metricsProvider.httpHost)"
_ADMIN_SETTINGS: Final = "--admin-addr (in a zoo.cfg: admin.serverPort, admin.serverAddress)"


async def open_ports(
    admin: AdminSettings | None, metrics: MetricsSettings | None, status: AdminStatus, auth_rules: AuthRules
) -> list[HttpPort]:
    """Opens the configured monitoring ports. If one fails, closes the others and raises OSError."""
    ports: list[HttpPort] = []
    try:
        if metrics is not None:
            pages: Pages = MetricsPages(status, metrics.export_jvm_info)
            ports.append(HttpPort("metrics port", ProbePages(status, pages), METRICS_IDLE_S))
            await _open(ports[-1], metrics.host, metrics.port, _METRICS_SETTINGS)
        if admin is not None:
            pages = AdminPages(status, admin.command_url, auth_rules)
            ports.append(HttpPort("AdminServer", ProbePages(status, pages), admin.idle_timeout_ms / 1000))
            await _open(ports[-1], admin.host, admin.port, _ADMIN_SETTINGS)
    except OSError:
        for port in ports:
            await port.close()
        raise
    return ports


async def _open(http_port: HttpPort, host: str, port: int, settings: str) -> None:
    """Makes `http_port` listen on the host and port. Raises OSError on failure.

    `settings` holds the names of the flags and zoo.cfg keys that choose the address. The error message includes them.
    """
    try:
        await http_port.open(host, port)
    except OSError as error:
        raise OSError(f"{error}; choose another address with {settings}") from error
