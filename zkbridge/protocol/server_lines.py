"""Parses and formats the `server.N` lines of a zoo.cfg or /zookeeper/config.

These lines list the ensemble's members and their addresses. `config.quorum` derives a server's settings from them.

Source: ZooKeeper QuorumPeerConfig.parseDynamicConfig; QuorumPeer.QuorumServer; QuorumMaj, QuorumHierarchical.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from zkbridge.types import bracketed

__all__ = ["Membership", "MembershipError", "ServerLine", "members_of", "parse_server_line"]

_FORM: Final = "expected HOST:PORT:PORT[:participant][;[HOST:]CLIENT_PORT], as in localhost:2888:3888;2181"
_EVERY_HOST: Final = "0.0.0.0"


class MembershipError(ValueError):
    """An ensemble setting such as `server.1=...` is invalid.

    The error message is one line that starts with the setting's name.
    """


@dataclass(frozen=True, slots=True)
class ServerLine:
    """One member's `server.N` line. Each of `addresses` is a host, a quorum port and an election port."""

    server_id: int
    addresses: tuple[tuple[str, int, int], ...]
    is_observer: bool
    client: tuple[str, int] | None

    def text(self) -> str:
        """Formats the line's value as ZooKeeper writes it to /zookeeper/config."""
        addresses = "|".join(
            f"{bracketed(host)}:{quorum}:{election}" for host, quorum, election in sorted(self.addresses)
        )
        role = "observer" if self.is_observer else "participant"
        client = "" if self.client is None else f";{bracketed(self.client[0])}:{self.client[1]}"
        return f"{addresses}:{role}{client}"


@dataclass(frozen=True, slots=True)
class Membership:
    """An ensemble's configuration: its server.N lines in id order, its group and weight lines, and its version."""

    lines: tuple[ServerLine, ...] = ()
    groups: tuple[str, ...] = ()
    version: int = 0

    def config_text(self) -> str:
        """Formats the membership as the data of /zookeeper/config."""
        servers = [f"server.{line.server_id}={line.text()}\n" for line in self.lines]
        return "".join([*servers, *(f"{group}\n" for group in self.groups), f"version={self.version:x}"])


def members_of(properties: Mapping[str, str], is_multi_address: bool, version: int = 0) -> Membership:
    """Parses the `server.N`, `group.N` and `weight.N` settings in `properties`. Raises MembershipError.

    `version` is the config version to use if `properties` has none. As in ZooKeeper, any setting whose name starts with
    `group` or `weight` makes the quorum hierarchical.
    """
    lines: dict[int, ServerLine] = {}
    group_of: dict[int, int] = {}
    weights: dict[int, int] = {}
    is_hierarchical = False
    for key, value in properties.items():
        if key.startswith("server."):
            line = parse_server_line(key, value, is_multi_address)
            lines[line.server_id] = line
        elif key.startswith("group"):
            is_hierarchical = True
            for server_id in [_number(key, part) for part in value.split(":")]:
                if server_id in group_of:
                    raise MembershipError(f"{key}: server {server_id} is in more than one group")
                group_of[server_id] = _id_of(key)
        elif key.startswith("weight"):
            is_hierarchical = True
            weights[_id_of(key)] = _number(key, value)
        elif key == "version":
            version = _number(key, value, 16)
    groups: list[str] = []
    if is_hierarchical:
        voters = [line.server_id for line in lines.values() if not line.is_observer]
        for server_id in voters:
            if server_id not in group_of:
                raise MembershipError(f"server.{server_id}: groups are used and this server is in none; add group.N")
            weights.setdefault(server_id, 1)
        for group in sorted(set(group_of.values())):
            groups.append(f"group.{group}=" + ":".join(str(one) for one, its in group_of.items() if its == group))
        groups += [f"weight.{server_id}={weight}" for server_id, weight in sorted(weights.items())]
    return Membership(tuple(lines[server_id] for server_id in sorted(lines)), tuple(groups), version)


def parse_server_line(key: str, value: str, is_multi_address: bool = False) -> ServerLine:
    """Parses a `server.N` value, `host:port:port[:role][|…][;[host:]port]`. Raises MembershipError."""
    server_id = _id_of(key)
    parts = value.rstrip(";").split(";")
    addresses: list[tuple[str, int, int]] = []
    roles: set[str] = set()
    texts = parts[0].split("|")
    if len(parts) > 2:
        raise MembershipError(f"{key}: {value!r}, {_FORM}")
    if len(texts) > 1 and not is_multi_address:
        raise MembershipError(f"{key}: several addresses need multiAddress.enabled=true")
    for text in texts:
        fields = _host_and_ports(key, text)
        if not 3 <= len(fields) <= 4:
            raise MembershipError(f"{key}: {value!r}, {_FORM}")
        quorum, election = _port(key, fields[1]), _port(key, fields[2])
        if quorum == election:
            raise MembershipError(f"{key}: quorum port and election port are both {quorum}; they must differ")
        addresses.append((fields[0], quorum, election))
        if len(fields) == 4:
            role = fields[3].strip().lower()
            if role not in ("participant", "observer"):
                raise MembershipError(f"{key}: {fields[3]!r}, expected participant or observer")
            roles.add(role)
    if len(roles) > 1:
        raise MembershipError(f"{key}: its addresses have different roles")
    client = None
    if len(parts) == 2:
        fields = _host_and_ports(key, parts[1])
        if len(fields) > 2:
            raise MembershipError(f"{key}: {value!r}, {_FORM}")
        client = (fields[0] if len(fields) == 2 else _EVERY_HOST, _port(key, fields[-1]))
    return ServerLine(server_id, tuple(addresses), roles == {"observer"}, client)


def _host_and_ports(key: str, text: str) -> list[str]:
    """Splits an address at its colons, keeping a bracketed IPv6 host intact. Source: ConfigUtils.getHostAndPort."""
    if not text.startswith("["):
        return text.rstrip(":").split(":")
    match = re.fullmatch(r"\[([^\]]*)\](?::(.*))?", text)
    if match is None or match[2] == "":
        raise MembershipError(f"{key}: {text!r}, expected [ADDRESS]:PORT")
    return [match[1], *(match[2].split(":") if match[2] is not None else ())]


def _port(key: str, text: str) -> int:
    port = _number(key, text)
    if not 0 <= port <= 65535:
        raise MembershipError(f"{key}: port {port}, expected 0 to 65535")
    return port


def _id_of(key: str) -> int:
    return _number(key, key.partition(".")[2])


def _number(key: str, text: str, base: int = 10) -> int:
    """Parses an integer like Java's Long.parseLong, which allows no spaces or underscores."""
    digits = "[0-9a-fA-F]" if base == 16 else "[0-9]"
    if re.fullmatch(rf"[+-]?{digits}{{1,64}}", text) is None:
        raise MembershipError(f"{key}: {text!r}, expected a whole number")
    return int(text, base)
