"""Validates a reconfig request, and builds the write that updates the member list in /zookeeper/config.

The server changes the Raft membership first, and then writes the members' server ids and client addresses to the znode.
The znode's last line is the configuration's version, which is the revision of that write. This line is not stored: it
is added in memory.

Unlike ZooKeeper 3.9.4, whose check has no effect, this module rejects a joining server that uses another member's port.

Source: ZooKeeper PrepRequestProcessor (case reconfig). `validate_reconfig` makes its checks in the same order.
"""

from collections.abc import Mapping, Sequence
from typing import Final, final

from zkbridge import opcodes
from zkbridge.errors import BAD_ARGUMENTS, BAD_VERSION, MARSHALLING_ERROR, NO_AUTH
from zkbridge.jute.records import ReconfigRequest
from zkbridge.plan.plan import Plan, PlanContext
from zkbridge.plan.puts import encode_pending
from zkbridge.protocol.properties import parse_properties
from zkbridge.protocol.server_lines import Membership, MembershipError, ServerLine, members_of, parse_server_line
from zkbridge.tree.acl import WRITE, Credentials, check_acl
from zkbridge.tree.changes import DataSet
from zkbridge.tree.overlay import IN_FLIGHT, Overlay
from zkbridge.tree.paths import CONFIG_PATH
from zkbridge.tree.replica import CONFIG_VERSION
from zkbridge.tree.znode import Znode

ANY_CONFIG: Final = -1


@final
class ConfigRefused(Exception):
    """A reconfig request is rejected. `code` is the ZooKeeper error code for the reply."""

    def __init__(self, code: int, reason: str) -> None:
        super().__init__(reason)
        self.code: Final = code


def read_config(data: bytes | None) -> Membership:
    """Parses the data of /zookeeper/config. Returns no members if a client has written something else there."""
    try:
        return members_of(_properties((data or b"").decode("utf-8", "replace")), is_multi_address=True)
    except (MembershipError, ValueError):
        return Membership()


def requested_lines(request: ReconfigRequest, shown: Sequence[ServerLine]) -> tuple[ServerLine, ...]:
    """Returns the member list that results from applying the request to the current list `shown`.

    Raises ConfigRefused if the request is invalid.
    """
    try:
        if request.new_members is not None:
            return members_of(_properties(request.new_members.replace(",", "\n")), is_multi_address=True).lines
        lines = {line.server_id: line for line in shown}
        for leaving in _parts(request.leaving_servers, ","):
            lines.pop(int(leaving), None)
        for joining in _parts(request.joining_servers, ","):
            line = _joining_line(joining)
            for server_id, other in list(lines.items()):
                if server_id != line.server_id and _peer_addresses(line) & _peer_addresses(other):
                    raise ConfigRefused(BAD_ARGUMENTS, f"{joining}: server.{server_id} already uses one of these ports")
            lines[line.server_id] = line
        return tuple([lines[server_id] for server_id in sorted(lines)])
    except MembershipError as error:
        raise ConfigRefused(BAD_ARGUMENTS, str(error)) from error
    except ValueError as error:
        # ZooKeeper has no specific error code for a malformed number.
        raise ConfigRefused(MARSHALLING_ERROR, str(error)) from error


def leaving_lines(request: ReconfigRequest, config: Znode) -> list[ServerLine] | None:
    """Returns the members that a validated incremental reconfig removes, or None if the request gives a full list."""
    if request.new_members is not None:
        return None
    numbers = {int(part) for part in _parts(request.leaving_servers, ",")}
    return [line for line in read_config(config.data).lines if line.server_id in numbers]


def validate_reconfig(
    request: ReconfigRequest, config: Znode, credentials: Credentials, voters_min: int
) -> tuple[ServerLine, ...]:
    """Checks a reconfig's version, member list and permission, and returns the new members. Raises ConfigRefused."""
    shown = read_config(config.data)
    if request.cur_config_id not in (ANY_CONFIG, shown.version):
        raise ConfigRefused(BAD_VERSION, f"the configuration's version is {shown.version:x}")
    lines = requested_lines(request, shown.lines)
    voter_count = sum([not line.is_observer for line in lines])
    if voter_count < voters_min:
        raise ConfigRefused(BAD_ARGUMENTS, f"{voter_count} participants, expected at least {voters_min}")
    if not check_acl(config.acl, WRITE, credentials):
        raise ConfigRefused(NO_AUTH, "no permission to write /zookeeper/config")
    return lines


def plan_reconfig(request: ReconfigRequest, overlay: Overlay, context: PlanContext) -> Plan | int:
    """Returns the write that updates /zookeeper/config after the Raft membership has changed, or an error code.

    `validate_reconfig` has accepted the request before, so the version and the number of voters are not checked again.
    """
    znode = overlay.get(CONFIG_PATH)
    assert znode is not None, "system znodes always exist"
    if not check_acl(znode.acl, WRITE, context.credentials):
        return NO_AUTH
    try:
        lines = requested_lines(request, _without_joining(request, read_config(znode.data).lines))
    except ConfigRefused as refused:
        return refused.code
    return plan_config(lines, overlay, context)


def plan_config(lines: Sequence[ServerLine], overlay: Overlay, context: PlanContext) -> Plan:
    """Returns the write that sets the member list in /zookeeper/config to `lines`."""
    znode = overlay.get(CONFIG_PATH)
    assert znode is not None, "system znodes always exist"
    znode.data = encode_lines(lines)
    znode.version = CONFIG_VERSION
    znode.mtime = context.now_ms
    znode.mzxid = IN_FLIGHT
    overlay.put_znode(znode)
    change = DataSet(CONFIG_PATH, znode.data, CONFIG_VERSION, context.now_ms)
    key = context.keyspace.znode_key(CONFIG_PATH)
    puts = [(key, encode_pending(znode), 0)]
    return Plan(opcodes.RECONFIG, context.session_id, context.session_key, [change], puts, [], [znode])


def encode_lines(lines: Sequence[ServerLine]) -> bytes:
    """Encodes the member lines of /zookeeper/config, without the version line."""
    return "".join([f"server.{line.server_id}={line.text()}\n" for line in lines]).encode()


def _without_joining(request: ReconfigRequest, shown: Sequence[ServerLine]) -> list[ServerLine]:
    """Returns the member list `shown` without the servers that the request adds, which are matched by peer address.

    These servers may be listed already, because they join Raft first and the leader lists every Raft member in
    /zookeeper/config. Adding them a second time would fail as a port conflict.
    """
    joining: set[tuple[str, int]] = set()
    for text in _parts(request.joining_servers, ","):
        joining |= _peer_addresses(_joining_line(text))
    return [line for line in shown if not joining & _peer_addresses(line)]


def _joining_line(text: str) -> ServerLine:
    """Parses a joining server, `server.N=host:port:port[:role];[host:]port`. Raises ConfigRefused, MembershipError."""
    name, *rest = _parts(text, "=")
    if len(rest) != 1:
        raise ConfigRefused(BAD_ARGUMENTS, f"{text!r}, expected server.N=HOST:PORT:PORT;PORT")
    line = parse_server_line(name, rest[0], is_multi_address=True)
    if line.client is None:
        raise ConfigRefused(BAD_ARGUMENTS, f"{text!r} has no client port")
    return line


def _peer_addresses(line: ServerLine) -> set[tuple[str, int]]:
    return {(host.lower(), port) for host, quorum, election in line.addresses for port in (quorum, election)}


def _parts(text: str | None, separator: str) -> list[str]:
    """Splits like ZooKeeper's StringUtils.split, which strips each part and drops empty ones."""
    return [part.strip() for part in (text or "").split(separator) if part.strip()]


def _properties(text: str) -> Mapping[str, str]:
    return {one.key: one.value for one in parse_properties(text)}
