"""Opens the embedded store, for a standalone server or for one member of an ensemble."""

import asyncio
import time
from pathlib import Path
from typing import TYPE_CHECKING, Final, final

import structlog

from etcdcore import ConfigError, EngineError, Member, MemberConfig, ServerConfig, StorageError, TlsConfig
from zkbridge.backend.embedded.bootstrap import BootstrappingBackend
from zkbridge.backend.embedded.store import EmbeddedBackend, OpenedMember
from zkbridge.backend.ensemble_interface import EnsembleMember
from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.backend.interface import BackendError

if TYPE_CHECKING:
    from etcdcore import Roster

_log = structlog.get_logger()

LEARNERS_MAX: Final = 1024
"""The limit on Raft learners, which serve as ZooKeeper's observers.

etcd allows only one, because its learners are soon promoted. An ensemble may keep many observers near distant clients.
"""

BOOTSTRAP_WAIT_S: Final = 1.0
"""How long a new server waits for the cluster to form before it opens its client ports anyway (see `bootstrap`)."""


@final
class StoreSettings:
    """The embedded store's settings that apply to both a standalone server and an ensemble.

    `etcd_addr` is the address on which to serve etcd clients, or empty to serve none.
    """

    __slots__ = ("compaction_retention_s", "data_dir", "etcd_urls", "segment_bytes")

    def __init__(
        self,
        data_dir: Path,
        *,
        compaction_retention_s: int,
        segment_bytes: int,
        etcd_addr: str = "",
    ) -> None:
        self.data_dir: Final = data_dir
        self.compaction_retention_s: Final = compaction_retention_s
        self.segment_bytes: Final = segment_bytes
        self.etcd_urls: Final[tuple[str, ...]] = (f"http://{etcd_addr}",) if etcd_addr else ()


def open_standalone_store(settings: StoreSettings) -> EmbeddedBackend:
    """Locks the data directory, replays the write-ahead log and returns the store. Blocks the event loop meanwhile.

    Raises BackendError if another process uses the directory, the log is corrupt, or the directory holds another
    program's data.
    """
    started = time.monotonic()
    try:
        member = Member.open(_member_config(settings, settings.etcd_urls))
    except (EngineError, StorageError, ConfigError, OSError) as error:
        raise _opening_error(settings, error) from error
    return _backend_of(OpenedMember(member, etcd_urls=settings.etcd_urls, open_ms=_ms_since(started)))


async def open_ensemble_store(
    settings: StoreSettings, ensemble: EnsembleSettings, group: asyncio.TaskGroup
) -> EmbeddedBackend:
    """Opens the store of one server of an ensemble. A server without data first forms or joins the cluster.

    A server that is configured with `server.N` lines may have to wait for the other servers. This function then returns
    a store that appears empty, and a task in `group` finishes opening it. A failure is raised as BackendError, by this
    function or by that task.
    """
    # Imported late, so that a standalone server starts faster.
    from etcdcore import roster_of

    try:
        flags = _server_config(settings.data_dir, ensemble)
        roster = roster_of(flags, ensemble.learners, ensemble.is_own_url_guessed) if ensemble.has_roster else None
    except ConfigError as error:
        raise _opening_error(settings, error) from error
    if roster is None:
        return _backend_of(await _open_member(settings, ensemble, flags, None))
    opening = group.create_task(_open_member(settings, ensemble, flags, roster), name="open member")
    try:
        await asyncio.wait([opening], timeout=BOOTSTRAP_WAIT_S)
    except asyncio.CancelledError:
        opening.cancel()
        raise
    if opening.done() and opening.exception() is None:
        return _backend_of(opening.result())
    return BootstrappingBackend(opening, _configured_members(roster))


async def _open_member(
    settings: StoreSettings, ensemble: EnsembleSettings, flags: ServerConfig, roster: "Roster | None"
) -> OpenedMember:
    from etcdcore import PeerPort, find_place, member_settings, own_settings

    started = time.monotonic()
    config = _member_config(settings, settings.etcd_urls or (ensemble.client_url,))
    try:
        of_flags = await own_settings(flags) if roster is None else await find_place(flags, roster)
        peers = PeerPort(flags, roster=roster)
        member = Member.open(member_settings(of_flags, config), connect=peers.connect)
        if roster is not None and not flags.force_new_cluster:
            await _check_roster(member, roster)
    except (EngineError, StorageError, ConfigError, OSError) as error:
        raise _opening_error(settings, error) from error
    return OpenedMember(member, etcd_urls=settings.etcd_urls, open_ms=_ms_since(started), peers=peers)


def _member_config(settings: StoreSettings, client_urls: tuple[str, ...]) -> MemberConfig:
    return MemberConfig(
        data_dir=settings.data_dir,
        compaction_retention_s=settings.compaction_retention_s,
        segment_bytes=settings.segment_bytes,
        client_urls=client_urls,
        learners_max=LEARNERS_MAX,
        compact_when_cramped=True,
    )


def _backend_of(opened: OpenedMember) -> EmbeddedBackend:
    backend = EmbeddedBackend(None)
    backend.attach(opened)
    backend.log_opening()
    return backend


def _configured_members(roster: "Roster") -> list[EnsembleMember]:
    """Returns the members in the `server.N` lines, with provisional ids.

    This server gets the id 0. Every other server gets its position in the list, counted from 1.
    """
    return [
        EnsembleMember(0 if one.name == roster.own_name else number, one.name, one.peer_urls, is_learner=one.is_learner)
        for number, one in enumerate(roster.members, 1)
    ]


def _opening_error(settings: StoreSettings, error: Exception) -> BackendError:
    if not isinstance(error, OSError):
        return BackendError(str(error))
    # An OSError may name no path, and the operator needs to know which disk is full.
    return BackendError(f"the store in {settings.data_dir} cannot be opened: {error.strerror or error}")


def _ms_since(started: float) -> int:
    return int((time.monotonic() - started) * 1000)


async def _check_roster(member: Member, roster: "Roster") -> None:
    """Logs a warning for each `server.N` line of the configuration that differs from the stored Raft membership.

    Raises ConfigError if the data directory comes from a standalone server but the configuration names other voters.
    Those servers would otherwise form a separate ensemble without this data.
    """
    from etcdcore import roster_differences

    if member.recovery_report.was_always_alone and roster.voter_names != [roster.own_name]:
        await member.stop()
        raise ConfigError(
            f"{member.data_path} holds the data of a standalone server, but the configuration names "
            f"{', '.join(roster.voter_names)}: the others would form a second ensemble without this data. To keep "
            "it, start this server with only its own server.N line, standaloneEnabled=false and reconfigEnabled=true; "
            "then start each other server without data and add it with `reconfig -add` (docs/members.md). To "
            f"discard the data, remove {member.data_path / 'member'}"
        )
    for difference in roster_differences(roster, member.admin.members(), member.member_id):
        hint = "the stored membership applies: change it with reconfig, or correct the server.N lines"
        _log.warning("server_lines_differ", reason=difference, cure=hint)


def _server_config(data_dir: Path, ensemble: EnsembleSettings) -> ServerConfig:
    """Converts the ensemble's settings to etcdcore's. Raises ConfigError."""
    tls = TlsConfig(
        cert_file=ensemble.peer_cert_file,
        key_file=ensemble.peer_key_file,
        trusted_ca_file=ensemble.peer_trusted_ca_file,
        client_cert_auth=ensemble.peer_client_cert_auth,
        crl_file=ensemble.peer_crl_file,
        allowed_cns=ensemble.peer_cert_allowed_cns,
        allowed_hostnames=ensemble.peer_cert_allowed_hostnames,
        auto_tls=ensemble.peer_auto_tls,
    )
    return ServerConfig(
        name=ensemble.name,
        data_dir=str(data_dir),
        listen_peer_urls=ensemble.listen_peer_urls,
        initial_advertise_peer_urls=ensemble.initial_advertise_peer_urls,
        initial_cluster=ensemble.initial_cluster,
        initial_cluster_state=ensemble.initial_cluster_state,
        initial_cluster_token=ensemble.initial_cluster_token,
        heartbeat_interval_ms=ensemble.heartbeat_interval_ms,
        election_timeout_ms=ensemble.election_timeout_ms,
        force_new_cluster=ensemble.force_new_cluster,
        corrupt_check_time_s=ensemble.corrupt_check_time_s,
        peer_tls=tls,
    )
