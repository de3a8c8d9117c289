"""Handles ZooKeeper's reconfig request: changes the Raft membership, and then updates /zookeeper/config.

1. This server validates the request against its in-memory tree.
2. This server asks the Raft leader to add, promote and remove members.
3. The request becomes an ordinary write of /zookeeper/config, which also produces the reply.
4. If this server is to leave, it is removed last, since a removed member receives no more writes.

Before step 1, the request waits until /zookeeper/config matches the Raft membership, which is authoritative (see the
module `config_node`). With an outdated znode, the request could re-add a member that has just left.

Differs: ZooKeeper applies a request's changes atomically. zkbridge applies them one by one, and does not undo earlier
changes if a later change is refused. So everything that can be checked is checked before the first change.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from typing import Final, TypeVar, final

import structlog

from zkbridge import opcodes
from zkbridge.backend.ensemble_interface import Ensemble, EnsembleMember, MembershipRefused
from zkbridge.config.quorum import peer_url
from zkbridge.errors import BAD_ARGUMENTS, MARSHALLING_ERROR, NEW_CONFIG_NO_QUORUM, RECONFIG_IN_PROGRESS
from zkbridge.jute.records import ReconfigRequest
from zkbridge.jute.wire import JuteError
from zkbridge.plan.reconfig import ConfigRefused, leaving_lines, read_config, validate_reconfig
from zkbridge.protocol.server_lines import ServerLine
from zkbridge.server.clock import monotonic_ms
from zkbridge.server.connection.connection import Connection
from zkbridge.server.connection.pipeline import REFUSED, Pending
from zkbridge.server.ensemble.config_node import MembershipRecord
from zkbridge.server.ensemble.member_lines import line_of, member_of, quorum_addresses
from zkbridge.server.writes.callbacks import PipelineOwner, Reconfigurer
from zkbridge.tree.paths import CONFIG_PATH
from zkbridge.tree.replica import Replica

_log = structlog.get_logger()
_Result = TypeVar("_Result")

_BODY: Final = 8
RETRY_TIMEOUT_S: Final = 10.0
"""How long a membership change is retried if it is refused because members are down or lag.

The value must exceed 5 s, because the Raft leader considers a member healthy only after it has been connected for 5 s.
"""
RETRY_PAUSE_S: Final = 0.2
CHECK_INTERVAL_S: Final = 1.0
"""The interval between two checks of /zookeeper/config."""
PROBE_TIMEOUT_S: Final = 2.0
"""A joining server counts as running if its quorum port accepts a connection within this time."""
LEAVE_PAUSE_S: Final = 0.01
"""The polling interval while this server waits for /zookeeper/config to be written before it leaves the ensemble."""


@final
class Reconfiguration(Reconfigurer):
    """Carries out reconfig requests, one at a time."""

    def __init__(
        self,
        *,
        ensemble: Ensemble,
        replica: Replica,
        record: MembershipRecord,
        voters_min: int,
        scheme: str,
    ) -> None:
        self._ensemble: Final = ensemble
        self._replica: Final = replica
        self._record: Final = record
        self._voters_min: Final = voters_min
        self._scheme: Final = scheme
        self._waiting: _Request | None = None
        self._request_arrived: Final = asyncio.Event()

    def receive(self, owner: PipelineOwner, client: Connection, pending: Pending) -> None:
        if self._waiting is not None:
            self._refuse(_Request(owner, client, pending), RECONFIG_IN_PROGRESS, "another reconfig is in progress")
            return
        self._waiting = _Request(owner, client, pending)
        self._request_arrived.set()

    async def serve(self) -> None:
        """Carries out each reconfig request. Between requests, checks that /zookeeper/config is up to date."""
        while True:
            try:
                async with asyncio.timeout(CHECK_INTERVAL_S):
                    await self._request_arrived.wait()
            except TimeoutError:
                self._record.check()
                continue
            self._request_arrived.clear()
            request = self._waiting
            assert request is not None, "the event is set only with a request"
            await self._execute(request)
            self._waiting = None

    async def _execute(self, request: _Request) -> None:
        pending = request.pending
        try:
            asked = ReconfigRequest.decode(pending.frame, _BODY)
            await self._wait_for_current_record()
            config = self._replica.znodes[CONFIG_PATH]
            wanted = validate_reconfig(asked, config, pending.credentials, self._voters_min)
            named = leaving_lines(asked, config)
            shown = read_config(config.data).lines
            is_leaving = await _with_retries(lambda: self._change_members(wanted, named))
        except JuteError as error:
            self._refuse(request, MARSHALLING_ERROR, str(error))
        except ConfigRefused as refused:
            self._refuse(request, refused.code, str(refused))
        except MembershipRefused as refused:
            if refused.is_undecided:
                _disconnect(request.client, refused)
            else:
                self._refuse(request, NEW_CONFIG_NO_QUORUM if refused.is_retryable else BAD_ARGUMENTS, str(refused))
        else:
            _warn_of_client_ports(shown, wanted)
            if is_leaving:
                pending.hold()
            client = request.client
            if not client.is_closing:
                client.pipeline.end_barrier()
                client.pipeline.plan_later(pending)
                request.owner.resubmit(client)
                client.flush()
            if is_leaving:
                await self._leave(request)

    async def _wait_for_current_record(self) -> None:
        """Waits until /zookeeper/config matches the Raft membership. Raises ConfigRefused if that takes too long."""
        deadline_ms = monotonic_ms() + int(RETRY_TIMEOUT_S * 1000)
        while not self._record.is_current():
            if monotonic_ms() > deadline_ms:
                raise ConfigRefused(RECONFIG_IN_PROGRESS, f"{CONFIG_PATH} does not match `etcdctl member list` yet")
            await asyncio.sleep(CHECK_INTERVAL_S)
            self._record.check()

    async def _leave(self, request: _Request) -> None:
        """Removes this server from the cluster once the new /zookeeper/config is written, then answers the client."""
        client, pending = request.client, request.pending
        while not (pending.body or pending.kind == REFUSED or client.is_closing):  # noqa: ASYNC110  # rare
            await asyncio.sleep(LEAVE_PAUSE_S)
        if pending.kind == REFUSED or not pending.body:
            return
        try:
            await _with_retries(lambda: self._ensemble.remove_member(self._ensemble.member_id))
        except MembershipRefused as refused:
            if refused.is_undecided:
                _disconnect(client, refused)
                return
            _log.warning("reconfig_refused", peer=client.peer, reason=str(refused))
            pending.mark_refused(NEW_CONFIG_NO_QUORUM, b"", is_ready=True)
        else:
            pending.release()
        if not client.is_closing:
            request.owner.drain(client)
            client.flush()
            if pending.kind != REFUSED:
                client.half_close()  # Its next request has to go to a server that can answer it.

    def _refuse(self, request: _Request, code: int, reason: str) -> None:
        _log.warning("reconfig_refused", peer=request.client.peer, code=code, reason=reason)
        if not request.client.is_closing:
            request.client.pipeline.end_barrier()
            request.pending.mark_refused(code, b"", is_ready=True)
            request.owner.resubmit(request.client)
            request.client.flush()

    async def _change_members(self, wanted: Sequence[ServerLine], named: Sequence[ServerLine] | None) -> bool:
        """Changes the Raft membership to the servers in `wanted`. Adds members before removing any.

        If `named` is None, every member that is not in `wanted` is removed. Otherwise only the servers in `named` are
        removed, so a member that someone is adding with `etcdctl` at the same time stays.

        This server never removes itself here. The method returns True if the caller still has to do that.

        Raises ConfigRefused if the request is invalid, in which case nothing has changed. Raises MembershipRefused if
        one of the changes fails.
        """
        ensemble = self._ensemble
        members = ensemble.members()
        matches = [(line, self._member_of(line, members)) for line in wanted]
        await self._check_outcome(matches)
        staying = {member.member_id for _, member in matches if member is not None}
        leaving = [
            member
            for member in members
            if member.member_id not in staying and (named is None or line_of(member, named) is not None)
        ]
        others = [member for member in leaving if member.member_id != ensemble.member_id]
        is_leaving = len(others) < len(leaving)
        for line, member in matches:
            urls = [peer_url(host, port, self._scheme) for host, port, _ in line.addresses]
            if member is None:
                await self._add(line, urls, others)
                continue
            if member_of(line, members) is None or self._has_new_addresses(line):
                await ensemble.update_member(member.member_id, urls)
            if member.is_learner and not line.is_observer:
                await ensemble.promote_member(member.member_id)
        await self._remove(others)
        if is_leaving:
            # Any wait must come before the record is written, or the writer would add this server to it again.
            ensemble.check_removal(ensemble.member_id)
        return is_leaving

    async def _check_outcome(self, matches: Sequence[tuple[ServerLine, EnsembleMember | None]]) -> None:
        """Raises ConfigRefused if a voter would become an observer, or if no majority of the new voters is running."""
        for line, member in matches:
            if line.is_observer and member is not None and not member.is_learner:
                raise ConfigRefused(
                    BAD_ARGUMENTS,
                    f"server.{line.server_id} has a vote and can't become an observer: remove it, empty its data "
                    "directory, and let it join as one",
                )
        voters = [(line, member) for line, member in matches if not line.is_observer]
        is_connected = self._ensemble.is_connected
        absent = [line for line, member in voters if member is None or not is_connected(member.member_id)]
        if 2 * len(absent) < len(voters):
            return
        # A server that waits to be added has no connection to the members yet.
        missing = [line for line in absent if not await _is_listening(line)]
        if 2 * len(missing) >= len(voters):
            names = ", ".join(f"server.{line.server_id}" for line in missing)
            raise ConfigRefused(NEW_CONFIG_NO_QUORUM, f"the new participants have no majority: start {names}")

    def _member_of(self, line: ServerLine, members: Sequence[EnsembleMember]) -> EnsembleMember | None:
        """Returns the Raft member that a `server.N` line of a reconfig request refers to, or None.

        The member is found even if the line changes its addresses.
        """
        member = member_of(line, members)
        if member is not None:
            return member
        # The request may be changing server N's addresses, so try the addresses that /zookeeper/config has for N.
        before = self._shown_line(line.server_id)
        return None if before is None else member_of(before, members)

    def _has_new_addresses(self, line: ServerLine) -> bool:
        """Returns whether the line's hosts or quorum ports differ from that server's entry in /zookeeper/config."""
        before = self._shown_line(line.server_id)
        return before is not None and quorum_addresses(before) != quorum_addresses(line)

    def _shown_line(self, server_id: int) -> ServerLine | None:
        shown = read_config(self._replica.znodes[CONFIG_PATH].data).lines
        return next((one for one in shown if one.server_id == server_id), None)

    async def _add(self, line: ServerLine, urls: list[str], leaving: list[EnsembleMember]) -> None:
        try:
            await self._ensemble.add_member(urls, line.is_observer)
        except MembershipRefused as refused:
            # The store adds no member while another is down. If that one is to leave, removing it first unblocks the
            # addition. The store refuses to remove any other member at such a time.
            if refused.is_retryable and not refused.is_undecided:
                await self._remove(leaving)
            raise
        _log.info("member_added", server=line.server_id, peer_urls=urls, is_observer=line.is_observer)

    async def _remove(self, leaving: list[EnsembleMember]) -> None:
        while leaving:
            await self._ensemble.remove_member(leaving[0].member_id)
            gone = leaving.pop(0)
            _log.info("member_removed", name=gone.name, peer_urls=gone.peer_urls)


async def _is_listening(line: ServerLine) -> bool:
    """Returns whether one of the server's quorum ports accepts a connection."""
    for host, port, _ in line.addresses:
        with suppress(OSError, UnicodeError):  # A timeout is an OSError, an invalid host name a UnicodeError.
            async with asyncio.timeout(PROBE_TIMEOUT_S):
                _, writer = await asyncio.open_connection(host, port)
            writer.close()
            return True
    return False


def _warn_of_client_ports(shown: Sequence[ServerLine], wanted: Sequence[ServerLine]) -> None:
    before = {line.server_id: line.client for line in shown}
    for line in wanted:
        if before.get(line.server_id) not in (None, line.client):
            hint = "clients now see the new address; write it into that server's zoo.cfg, and restart the server"
            _log.warning("client_port_not_moved", server=line.server_id, cure=hint)


def _disconnect(client: Connection, refused: MembershipRefused) -> None:
    """Disconnects a client whose reconfig has an unknown outcome, as ZooKeeper does.

    An error code would mean that nothing has changed.
    """
    _log.warning("reconfig_left_undecided", peer=client.peer, reason=str(refused))
    client.abort()


async def _with_retries(change: Callable[[], Awaitable[_Result]]) -> _Result:
    """Returns the result of a membership change, retrying temporary refusals for up to `RETRY_TIMEOUT_S`.

    Raises MembershipRefused if no attempt succeeds. If an attempt may have taken effect anyway, the exception has
    `is_undecided` set.
    """
    deadline_ms = monotonic_ms() + int(RETRY_TIMEOUT_S * 1000)
    is_undecided = False
    while True:
        try:
            return await change()
        except MembershipRefused as refused:
            is_undecided = is_undecided or refused.is_undecided
            if not refused.is_retryable or monotonic_ms() > deadline_ms:
                raise MembershipRefused(
                    str(refused), is_retryable=refused.is_retryable, is_undecided=is_undecided
                ) from refused
            await asyncio.sleep(RETRY_PAUSE_S)


@final
class _Request:
    """A reconfig request and the connection that sent it."""

    __slots__ = ("client", "owner", "pending")

    def __init__(self, owner: PipelineOwner, client: Connection, pending: Pending) -> None:
        assert pending.opcode == opcodes.RECONFIG
        self.owner: Final = owner
        self.client: Final = client
        self.pending: Final = pending
