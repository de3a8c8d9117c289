"""Converts the members of the Raft cluster to ZooKeeper's `server.N` lines.

A member matches a line by the host and quorum port in its peer URL, or else by its server id. Raft knows neither the
election port nor the client address, so both are copied from the matching line. A member that was added through etcd's
API (`etcdctl member add`) gets a new line.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from zkbridge.backend.ensemble_interface import EnsembleMember
from zkbridge.protocol.server_lines import ServerLine

ELECTION_PORT_OFFSET: Final = 1000
"""The election port minus the quorum port in a generated `server.N` line, as in the usual 2888:3888.

zkbridge never listens on the election port.
"""


def lines_of(
    members: Sequence[EnsembleMember], known: Sequence[ServerLine], numbers: Mapping[int, int] | None = None
) -> tuple[ServerLine, ...]:
    """Returns a `server.N` line for each Raft member, ordered by server id.

    `known` holds existing lines, such as those in /zookeeper/config. If one of them has the member's peer address, that
    line is reused. Any other member gets a new line. `numbers` maps a Raft member id to the N that the member had
    before, so that a member whose address has changed keeps its N.
    """
    lines: dict[int, ServerLine] = {}
    unmatched: list[EnsembleMember] = []
    for member in members:
        line = line_of(member, [one for one in known if one.server_id not in lines])
        if line is None:
            unmatched.append(member)
        else:
            lines[line.server_id] = replace(line, is_observer=member.is_learner)
    for member in sorted(unmatched, key=lambda one: (one.name, one.peer_urls)):
        # The member keeps its previous N, or else takes the N in its name. If it has neither, or another member
        # already has that N, it gets an unused one.
        numbered = re.fullmatch(r"server\.(\d+)", member.name)
        server_id = (numbers or {}).get(member.member_id, int(numbered[1]) if numbered else None)
        if server_id is None or server_id in lines:
            server_id = max([*lines, *(line.server_id for line in known), 0]) + 1
        before = next((line for line in known if line.server_id == server_id), None)
        lines[server_id] = _new_line(server_id, member, before)
    return tuple(lines[server_id] for server_id in sorted(lines))


def line_of(member: EnsembleMember, lines: Sequence[ServerLine]) -> ServerLine | None:
    """Returns the `server.N` line that has one of the Raft member's peer addresses, or None."""
    addresses = {(host.lower(), port) for host, port, _ in _addresses(member)}
    return next((line for line in lines if addresses & quorum_addresses(line)), None)


def quorum_addresses(line: ServerLine) -> set[tuple[str, int]]:
    """Returns the (host, quorum port) pairs of a `server.N` line, with the hosts in lower case."""
    return {(host.lower(), port) for host, port, _ in line.addresses}


def member_of(line: ServerLine, members: Sequence[EnsembleMember]) -> EnsembleMember | None:
    """Returns the Raft member that has one of the addresses in a `server.N` line, or None."""
    return next((member for member in members if line_of(member, [line]) is not None), None)


def _new_line(server_id: int, member: EnsembleMember, before: ServerLine | None) -> ServerLine:
    """Builds the `server.N` line of a Raft member that is new or whose peer address has changed.

    Raft knows neither the client address nor the election port. So both are copied from `before`, the previous line of
    server N, if there is one.
    """
    if before is None:
        return ServerLine(server_id, tuple(_addresses(member)), member.is_learner, None)
    # The previous election port is kept, unless it equals the new quorum port.
    kept = before.addresses[0][2]
    addresses = tuple((host, port, election if port == kept else kept) for host, port, election in _addresses(member))
    return ServerLine(server_id, addresses, member.is_learner, before.client)


def _addresses(member: EnsembleMember) -> list[tuple[str, int, int]]:
    addresses = []
    for url in member.peer_urls:
        parts = urlsplit(url)
        port = parts.port or 0
        election = port + ELECTION_PORT_OFFSET if port + ELECTION_PORT_OFFSET < 65536 else port - ELECTION_PORT_OFFSET
        addresses.append((parts.hostname or parts.path, port, election))
    return addresses
