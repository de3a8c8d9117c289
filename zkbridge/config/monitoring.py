"""Reads the settings of the two HTTP ports: the AdminServer and the Prometheus metrics port."""

from dataclasses import dataclass, replace

from zkbridge.config.addresses import every_interface, flag_address
from zkbridge.config.sources import Sources
from zkbridge.config.table import settings
from zkbridge.config.table.setting import from_setting
from zkbridge.config.zoo_cfg import HAS_NO_EFFECT, is_off


@dataclass(frozen=True, slots=True)
class AdminSettings:
    """The settings of the AdminServer. An empty host means all interfaces."""

    host: str = ""
    port: int = from_setting(settings.ADMIN_PORT)
    command_url: str = from_setting(settings.ADMIN_COMMAND_URL)
    idle_timeout_ms: int = from_setting(settings.ADMIN_IDLE_TIMEOUT)


@dataclass(frozen=True, slots=True)
class MetricsSettings:
    """The settings of the port that serves /metrics. An empty host means all interfaces."""

    host: str = ""
    port: int = from_setting(settings.METRICS_PORT)
    export_jvm_info: bool = from_setting(settings.EXPORT_JVM_INFO)


def admin_settings(sources: Sources) -> AdminSettings | None:
    """Returns the AdminServer's settings, or None unless a flag or a key enables it.

    ZooKeeper 3.9 differs: it opens the AdminServer by default, without authentication.
    """
    address = flag_address(sources, settings.ADMIN_ADDR, settings.ADMIN_PORT.default)
    # Only the word false disables it, as in ZooKeeper. Quotes that a shell has left around the word are ignored.
    enabled = sources.text(settings.ADMIN_ENABLED).strip("'\"")
    is_requested = any(
        sources.given(one) for one in (settings.ADMIN_ENABLED, settings.ADMIN_PORT, settings.ADMIN_ADDRESS)
    )
    if address is None and (not is_requested or enabled == "false"):
        return None
    if address is None and enabled and is_off(enabled):
        sources.warnings.append(
            f"{sources.path}: admin.enableServer: {enabled!r} {HAS_NO_EFFECT}; as in ZooKeeper, write `false`"
        )
    admin = AdminSettings(every_interface(sources.host(settings.ADMIN_ADDRESS)), **sources.field_values(AdminSettings))
    return admin if address is None else replace(admin, host=address[0], port=address[1])


def metrics_settings(sources: Sources) -> MetricsSettings | None:
    """Returns the metrics port's settings, or None unless --metrics-addr or the Prometheus provider enables it."""
    address = flag_address(sources, settings.METRICS_ADDR, settings.METRICS_PORT.default)
    is_prometheus = sources.text(settings.METRICS_PROVIDER) == settings.PROMETHEUS_PROVIDER
    # A file that requests only HTTPS must not get a plaintext port instead.
    is_https_only = sources.key_values.get("metricsProvider.httpsPort") and not sources.given(settings.METRICS_PORT)
    if address is None and (not is_prometheus or is_https_only):
        return None
    host = every_interface(sources.host(settings.METRICS_HOST))
    metrics = MetricsSettings(host, **sources.field_values(MetricsSettings))
    return metrics if address is None else replace(metrics, host=address[0], port=address[1])
