"""Opens the store: alone, or as one member of an ensemble that it founds or joins."""

import asyncio
import shutil
import time
from collections.abc import Callable, Coroutine
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Final

import structlog

from etcdcore import ConfigError, EngineError, Member, MemberConfig, ServerConfig, StorageError, TlsConfig
from zkbridge.backend.embedded.store import EmbeddedBackend
from zkbridge.backend.ensemble_settings import EnsembleSettings
from zkbridge.backend.interface import BackendError

if TYPE_CHECKING:
    from etcdcore import PeerPort, Roster

_log = structlog.get_logger()

SEGMENT_BYTES_DEFAULT: Final = 64 << 20
"""A segment of the log; the one in use and a spare are reserved, and a third may wait to be dropped."""

LEARNERS_MAX: Final = 1024
"""Observers are many where clients are far away. etcd allows one learner, which is to become a voter soon."""

STAND_IN_AFTER_S: Final = 1.0
"""A server that waits longer for its place opens its ports meanwhile, on an empty store that never has a leader."""
STAND_IN_DIRECTORY: Final = "stand-in"
STAND_IN_SEGMENT_BYTES: Final = 1 << 16

ServeStandIn = Callable[[EmbeddedBackend, asyncio.Event], Coroutine[None, None, None]]
"""Serves on a backend until the event is set, and stops the backend."""


async def open_embedded(
    data_dir: Path,
    compaction_retention_s: int,
    segment_bytes: int = SEGMENT_BYTES_DEFAULT,
    etcd_addr: str = "",
    ensemble: EnsembleSettings | None = None,
    serve_stand_in: ServeStandIn | None = None,
) -> EmbeddedBackend:
    """Opens the store below a directory: locks it and replays its log, blocking meanwhile.

    `etcd_addr` is where etcd's clients shall reach it, by `serve_etcd`. The other members of a new ensemble are asked
    whether they know this one.

    Raises BackendError with the cause: another process has it, its log is corrupt, it isn't ours.
    """
    etcd_urls = (f"http://{etcd_addr}",) if etcd_addr else ()
    config = MemberConfig(
        data_dir=data_dir,
        compaction_retention_s=compaction_retention_s,
        segment_bytes=segment_bytes,
        client_urls=etcd_urls or (() if ensemble is None else (ensemble.client_url,)),
        learners_max=LEARNERS_MAX,
        compact_when_cramped=True,
    )
    started = time.monotonic()
    try:
        if ensemble is None:
            return EmbeddedBackend(Member.open(config), etcd_urls, _ms_since(started))
        member, peers = await _open_among_peers(config, _server_config(data_dir, ensemble), ensemble, serve_stand_in)
    except (EngineError, StorageError, ConfigError) as error:
        raise BackendError(str(error)) from error
    except OSError as error:
        # An OSError may name no path, and the operator needs to know which disk is full.
        raise BackendError(f"the store in {data_dir} cannot be opened: {error.strerror or error}") from error
    return EmbeddedBackend(member, etcd_urls, _ms_since(started), peers)


def _ms_since(started: float) -> int:
    return int((time.monotonic() - started) * 1000)


async def _open_among_peers(
    config: MemberConfig, flags: ServerConfig, ensemble: EnsembleSettings, serve_stand_in: ServeStandIn | None
) -> "tuple[Member, PeerPort]":
    # Late: a server that is alone does not wait for them.
    from etcdcore import PeerPort, member_settings, own_settings, roster_of

    roster = roster_of(flags, ensemble.learners, ensemble.is_own_url_guessed) if ensemble.has_roster else None
    of_flags = await own_settings(flags) if roster is None else await _wait_place(flags, roster, serve_stand_in)
    peers = PeerPort(flags, roster=roster)
    member = Member.open(member_settings(of_flags, config), connect=peers.connect)
    if roster is not None and not flags.force_new_cluster:
        await _check_roster(member, roster)
    return member, peers


async def _wait_place(flags: ServerConfig, roster: "Roster", serve_stand_in: ServeStandIn | None) -> MemberConfig:
    """As in ZooKeeper, probes and read-only clients are answered while the server waits for the others."""
    from etcdcore import find_place

    directory, is_over = flags.data_path / STAND_IN_DIRECTORY, asyncio.Event()
    try:
        async with asyncio.TaskGroup() as group:
            finding = group.create_task(find_place(flags, roster), name="find place")
            finding.add_done_callback(lambda _: is_over.set())
            await asyncio.wait([finding], timeout=STAND_IN_AFTER_S)
            if serve_stand_in is not None and not finding.done():
                await serve_stand_in(_open_stand_in(directory, roster), is_over)
    except ExceptionGroup as errors:
        raise errors.exceptions[0] from None
    shutil.rmtree(directory, ignore_errors=True)
    return finding.result()


def _open_stand_in(directory: Path, roster: "Roster") -> EmbeddedBackend:
    """The member is one of several voters and has no way to the others, so it can never write."""
    assert roster.others, "a server that is alone waits for nobody"
    shutil.rmtree(directory, ignore_errors=True)
    voters = tuple(replace(one, is_learner=False) for one in roster.members)
    config = MemberConfig(
        directory, name=roster.own_name, founders=voters, in_memory=True, segment_bytes=STAND_IN_SEGMENT_BYTES
    )
    return EmbeddedBackend(Member.open(config), is_stand_in=True)


async def _check_roster(member: Member, roster: "Roster") -> None:
    """Warns of lines that differ from the stored members. Raises ConfigError if they would make two ensembles."""
    from etcdcore import roster_differences

    if member.recovery_report.was_always_alone and roster.voter_names != [roster.own_name]:
        await member.stop()
        raise ConfigError(
            f"{member.data_path} holds the data of a standalone server, but the configuration names "
            f"{', '.join(roster.voter_names)}: the others would found a second ensemble without this data. To keep "
            "it, start this server with only its own server.N line, standaloneEnabled=false and reconfigEnabled=true; "
            "then start each other server without data and add it with `reconfig -add` (docs/members.md). To give "
            f"the data up, remove {member.data_path / 'member'}"
        )
    for difference in roster_differences(roster, member.admin.members(), member.member_id):
        cure = "the stored members count: change them with reconfig, or correct the server.N lines"
        _log.warning("server_lines_differ", reason=difference, cure=cure)


def _server_config(data_dir: Path, ensemble: EnsembleSettings) -> ServerConfig:
    """Raises ConfigError."""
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
