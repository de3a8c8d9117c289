"""Plans reconfig: the record of the members in /zookeeper/config.

The members themselves are the store's own and change first (`server.reconfiguration`); the record says where clients
find them and under which numbers. Its last line, the version, is the revision that put it, and is added by the replica.

Source: ZooKeeper PrepRequestProcessor (case reconfig), whose order of checks is `judge_reconfig`'s.

Differs: a server that joins with a port of another's is refused. ZooKeeper 3.9.4 means to, and takes it.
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
    """`code` is the answer."""

    def __init__(self, code: int, reason: str) -> None:
        super().__init__(reason)
        self.code: Final = code


def read_config(data: bytes | None) -> Membership:
    """The lines of /zookeeper/config; none if a client has written something else there."""
    try:
        return members_of(_properties((data or b"").decode("utf-8", "replace")), is_multi_address=True)
    except (MembershipError, ValueError):
        return Membership()


def wanted_lines(request: ReconfigRequest, shown: Sequence[ServerLine]) -> tuple[ServerLine, ...]:
    """The members as the request wants them. Raises ConfigRefused."""
    try:
        if request.new_members is not None:
            return members_of(_properties(request.new_members.replace(",", "\n")), is_multi_address=True).lines
        lines = {line.server_id: line for line in shown}
        for leaving in _parts(request.leaving_servers, ","):
            lines.pop(int(leaving), None)
        for joining in _parts(request.joining_servers, ","):
            line = _joining_line(joining)
            for server_id, other in list(lines.items()):
                if server_id != line.server_id and _places(line) & _places(other):
                    raise ConfigRefused(BAD_ARGUMENTS, f"{joining}: server.{server_id} has one of these ports")
            lines[line.server_id] = line
        return tuple([lines[server_id] for server_id in sorted(lines)])
    except MembershipError as error:
        raise ConfigRefused(BAD_ARGUMENTS, str(error)) from error
    except ValueError as error:
        # ZooKeeper has no answer of its own for a number that is none.
        raise ConfigRefused(MARSHALLING_ERROR, str(error)) from error


def named_to_leave(request: ReconfigRequest, config: Znode) -> list[ServerLine] | None:
    """The lines that a judged request takes away; None: it names those who stay."""
    if request.new_members is not None:
        return None
    numbers = {int(part) for part in _parts(request.leaving_servers, ",")}
    return [line for line in read_config(config.data).lines if line.server_id in numbers]


def judge_reconfig(
    request: ReconfigRequest, config: Znode, credentials: Credentials, voters_min: int
) -> tuple[ServerLine, ...]:
    """What the members shall be, for a request that may be obeyed. Raises ConfigRefused."""
    shown = read_config(config.data)
    if request.cur_config_id not in (ANY_CONFIG, shown.version):
        raise ConfigRefused(BAD_VERSION, f"the configuration's version is {shown.version:x}")
    lines = wanted_lines(request, shown.lines)
    voter_count = sum([not line.is_observer for line in lines])
    if voter_count < voters_min:
        raise ConfigRefused(BAD_ARGUMENTS, f"{voter_count} participants, expected {voters_min} at least")
    if not check_acl(config.acl, WRITE, credentials):
        raise ConfigRefused(NO_AUTH, "no right to write /zookeeper/config")
    return lines


def plan_reconfig(request: ReconfigRequest, overlay: Overlay, context: PlanContext) -> Plan | int:
    """The record after the members have changed. What was judged before is not judged again but for the rights."""
    znode = overlay.get(CONFIG_PATH)
    assert znode is not None, "the system's znodes are always there"
    if not check_acl(znode.acl, WRITE, context.credentials):
        return NO_AUTH
    try:
        lines = wanted_lines(request, _without(request, read_config(znode.data).lines))
    except ConfigRefused as refused:
        return refused.code
    return plan_config(lines, overlay, context)


def plan_config(lines: Sequence[ServerLine], overlay: Overlay, context: PlanContext) -> Plan:
    """These lines are shown from now on."""
    znode = overlay.get(CONFIG_PATH)
    assert znode is not None, "the system's znodes are always there"
    znode.data = encode_lines(lines)
    znode.version = CONFIG_VERSION
    znode.mtime = context.now_ms
    znode.mzxid = IN_FLIGHT
    overlay.touch(znode)
    change = DataSet(CONFIG_PATH, znode.data, CONFIG_VERSION, context.now_ms)
    key = context.keyspace.znode_key(CONFIG_PATH)
    puts = [(key, encode_pending(znode), 0)]
    return Plan(opcodes.RECONFIG, context.session_id, context.session_key, [change], puts, [], [znode])


def encode_lines(lines: Sequence[ServerLine]) -> bytes:
    """The record without its version."""
    return "".join([f"server.{line.server_id}={line.text()}\n" for line in lines]).encode()


def _without(request: ReconfigRequest, shown: Sequence[ServerLine]) -> list[ServerLine]:
    """A member that joins may have got a line of its own meanwhile, since the store had it already."""
    joining: set[tuple[str, int]] = set()
    for text in _parts(request.joining_servers, ","):
        joining |= _places(_joining_line(text))
    return [line for line in shown if not joining & _places(line)]


def _joining_line(text: str) -> ServerLine:
    """`server.N=host:port:port[:role];[host:]port`. Raises ConfigRefused, MembershipError."""
    name, *rest = _parts(text, "=")
    if len(rest) != 1:
        raise ConfigRefused(BAD_ARGUMENTS, f"{text!r}, expected server.N=HOST:PORT:PORT;PORT")
    line = parse_server_line(name, rest[0], is_multi_address=True)
    if line.client is None:
        raise ConfigRefused(BAD_ARGUMENTS, f"{text!r} has no port for clients")
    return line


def _places(line: ServerLine) -> set[tuple[str, int]]:
    return {(host.lower(), port) for host, quorum, election in line.addresses for port in (quorum, election)}


def _parts(text: str | None, separator: str) -> list[str]:
    """ZooKeeper's StringUtils.split: without blanks around and empty parts."""
    return [part.strip() for part in (text or "").split(separator) if part.strip()]


def _properties(text: str) -> Mapping[str, str]:
    return {one.key: one.value for one in parse_properties(text)}
