"""The members of the store's cluster as ZooKeeper's `server.N` lines.

A member is found in a line by host and quorum port, which its peer URL has, or else by its number. What the store does
not know, the election port and the clients' address, stays as the line has it; a member that came by another door, say
`etcdctl member add`, gets a line of its own.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final
from urllib.parse import urlsplit

from zkbridge.backend.interface import EnsembleMember
from zkbridge.protocol.server_lines import ServerLine

ELECTION_PORT_OFFSET: Final = 1000
"""Nobody listens on an election port here. ZooKeeper's lines have one, by custom 3888 beside 2888."""


def lines_of(
    members: Sequence[EnsembleMember], known: Sequence[ServerLine], numbers: Mapping[int, int] | None = None
) -> tuple[ServerLine, ...]:
    """Returns one line a member, in the order of their numbers. Of two known lines that fit, the first counts.

    `numbers` has the number that each member id had before, for members whose names don't tell it.
    """
    lines: dict[int, ServerLine] = {}
    strangers: list[EnsembleMember] = []
    for member in members:
        line = line_of(member, [one for one in known if one.server_id not in lines])
        if line is None:
            strangers.append(member)
        else:
            lines[line.server_id] = replace(line, is_observer=member.is_learner)
    for member in sorted(strangers, key=lambda one: (one.name, one.peer_urls)):
        numbered = re.fullmatch(r"server\.(\d+)", member.name)
        server_id = (numbers or {}).get(member.member_id, int(numbered[1]) if numbered else None)
        if server_id is None or server_id in lines:
            server_id = max([*lines, *(line.server_id for line in known), 0]) + 1
        before = next((line for line in known if line.server_id == server_id), None)
        lines[server_id] = _new_line(server_id, member, before)
    return tuple(lines[server_id] for server_id in sorted(lines))


def line_of(member: EnsembleMember, lines: Sequence[ServerLine]) -> ServerLine | None:
    """The member's line, if it has one."""
    places = {(host.lower(), port) for host, port, _ in _places(member)}
    return next((line for line in lines if places & quorum_places(line)), None)


def quorum_places(line: ServerLine) -> set[tuple[str, int]]:
    """Its hosts and quorum ports. The case of a host's name means nothing."""
    return {(host.lower(), port) for host, port, _ in line.addresses}


def member_of(line: ServerLine, members: Sequence[EnsembleMember]) -> EnsembleMember | None:
    """The member that the line is of, if there is one."""
    return next((member for member in members if line_of(member, [line]) is not None), None)


def _new_line(server_id: int, member: EnsembleMember, before: ServerLine | None) -> ServerLine:
    """A member that has moved keeps its clients' address, and its election port unless that is its quorum port now."""
    if before is None:
        return ServerLine(server_id, tuple(_places(member)), member.is_learner, None)
    kept = before.addresses[0][2]
    places = tuple((host, port, election if port == kept else kept) for host, port, election in _places(member))
    return ServerLine(server_id, places, member.is_learner, before.client)


def _places(member: EnsembleMember) -> list[tuple[str, int, int]]:
    places = []
    for url in member.peer_urls:
        parts = urlsplit(url)
        port = parts.port or 0
        election = port + ELECTION_PORT_OFFSET if port + ELECTION_PORT_OFFSET < 65536 else port - ELECTION_PORT_OFFSET
        places.append((parts.hostname or parts.path, port, election))
    return places
