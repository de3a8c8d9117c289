"""The commands of ZooKeeper's AdminServer. `/commands` lists them, and `/commands/<name>` runs one and returns JSON.

Every response has `command`, the command's primary name, and `error`, which is null or a text. As in ZooKeeper, an
unknown command gets status 200 and an error. Source: ZooKeeper admin.Commands, admin.JettyAdminServer (3.9).

Differences from ZooKeeper:
- A POST to a GET command gets 405, where ZooKeeper throws a NullPointerException.
- `snapshot` and `restore` are always disabled, and their error says what to use instead. Supporting them would need
  code for ZooKeeper's snapshot format, and a restore would have to bypass the write-ahead log.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final, final

from zkbridge.admin.json_text import Entries, Items, Value, json_pieces
from zkbridge.admin.pages import METHODS, PageAnswer, PageRequest, Pages, not_found, page, unserved_method
from zkbridge.admin.status import AdminStatus
from zkbridge.protocol.four_letter import (
    FULL_VERSION,
    NOT_SERVING,
    ConnectionStatus,
    ServerSummary,
    monitor_values,
    shown_znode_count,
)
from zkbridge.protocol.quorum import LEADER
from zkbridge.sessions.credentials import AuthRules, authenticate, initial_credentials
from zkbridge.tree.acl import ADMIN, CREATE, DELETE, READ, WRITE, check_acl

JSON: Final = "application/json"
JAVA_LONG_MAX: Final = 2**63 - 1
INSTEAD_OF_SNAPSHOTS: Final = (
    "snapshots in ZooKeeper's format are not supported; run etcdctl snapshot save on the etcd port to save the store"
)
INSTEAD_OF_RESTORING: Final = (
    "a running server cannot be restored; stop it, run etcdcore snapshot restore into an empty directory, "
    "and start the server on that directory"
)

Fields = dict[str, Value]
Run = Callable[[AdminStatus, Mapping[str, list[str]]], Fields]


@dataclass(frozen=True, slots=True)
class Command:
    """One AdminServer command. The first of `names` is its primary name, and the others are aliases.

    If `instead` is not empty, the command is disabled, and `instead` is an error message that suggests an alternative.
    Only a client with all permissions on the root znode sees that message.
    """

    names: tuple[str, ...]
    run: Run
    is_server_required: bool = True
    is_for_post: bool = False
    instead: str = ""


@final
class AdminPages(Pages):
    """Serves the AdminServer's index and commands below `command_url`."""

    def __init__(self, status: AdminStatus, command_url: str, auth_rules: AuthRules) -> None:
        self._status: Final = status
        self._command_url: Final = "/" + command_url.strip("/")
        self._auth_rules: Final = auth_rules

    def answer(self, request: PageRequest) -> PageAnswer:
        prefix = self._command_url
        if request.path != prefix and not request.path.startswith(prefix + "/"):
            return not_found()
        refusal = unserved_method(request.method)
        if refusal is not None:
            return refusal
        name = request.path[len(prefix) + 1 :]
        if not name:
            return self._index()
        command = _BY_NAME.get(name)
        if command is None:
            return _json({"command": name, "error": f"Unknown command: {name}"})
        if command.is_server_required and not self._status.is_serving():
            return _json({"command": name, "error": NOT_SERVING})
        if command.instead:
            return self._refused(command, name, request)
        if (request.method == "POST") != command.is_for_post:
            return _json(
                {"command": command.names[0], "error": f"{request.method} is not allowed for this command"}, 405
            )
        fields = command.run(self._status, request.query)
        # As in ZooKeeper, an error that the command itself set comes before the command's name.
        fields["command"] = command.names[0]
        fields.setdefault("error", None)
        return _json(fields)

    def _index(self) -> PageAnswer:
        links = "".join(f'<a href="{self._command_url}/{name}">{name}</a>\n<br/>\n' for name in _PRIMARY_NAMES)
        # ZooKeeper sends no Content-Type here, and browsers guess this one.
        return page(200, "text/html;charset=utf-8", links.encode())

    def _refused(self, command: Command, name: str, request: PageRequest) -> PageAnswer:
        """Returns the error response for a disabled command.

        As in ZooKeeper, the header `Authorization: digest user:password` is checked first, which can give 401 or 403.
        """
        auth_info = request.headers.get("authorization")
        if auth_info is None:
            return _json({"command": name, "error": "Auth info is missing for the command"}, 401)
        parts = auth_info.split(" ")
        credentials = None
        if len(parts) in (1, 2):
            secret = parts[1].encode() if len(parts) == 2 else None
            anonymous = initial_credentials(request.peer_host, self._auth_rules)
            credentials = authenticate(anonymous, parts[0], secret, request.peer_host, self._auth_rules)
        if credentials is None:
            return _json({"command": name, "error": "Not authenticated"}, 401)
        acl = self._status.root_acl()
        if not all(check_acl(acl, right, credentials) for right in (READ, WRITE, CREATE, DELETE, ADMIN)):
            return _json({"command": name, "error": "Not authorized"}, 403)
        return _json({"command": command.names[0], "error": command.instead}, 503)


def _json(fields: Fields, status: int = 200) -> PageAnswer:
    headers = {"Content-Type": JSON}
    if status == 405:
        headers["Allow"] = METHODS
    return PageAnswer(status, headers, json_pieces(fields))


# The commands


def _configuration(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    configuration = status.configuration()
    return {
        "client_port": configuration.client_port,
        "data_dir": configuration.shown_data_dir,
        "data_log_dir": configuration.shown_data_dir,
        "tick_time": configuration.tick_time_ms,
        "max_client_cnxns": configuration.max_client_cnxns,
        "min_session_timeout": configuration.min_session_timeout_ms,
        "max_session_timeout": configuration.max_session_timeout_ms,
        "server_id": configuration.server_id,
        "client_port_listen_backlog": configuration.client_port_backlog,
    }


def _connection(connection: ConnectionStatus, is_brief: bool) -> Value:
    fields: dict[str, Value] = {
        "remote_socket_address": connection.address,
        "interest_ops": 1 if connection.is_reading else 0,
        "outstanding_requests": connection.outstanding_count,
        "packets_received": connection.received_count,
        "packets_sent": connection.sent_count,
    }
    if not is_brief:
        fields |= {
            "session_id": connection.session_id,
            "last_operation": connection.last_operation,
            "established": connection.established_ms,
            "session_timeout": connection.timeout_ms,
            "last_cxid": connection.last_xid,
            "last_zxid": connection.last_zxid,
            "last_response_time": connection.last_response_ms,
            "last_latency": connection.last_latency_ms,
            "min_latency": connection.latency_min_ms,
            "avg_latency": connection.latency_average_ms,
            "max_latency": connection.latency_max_ms,
        }
    return fields


def _connection_lists(status: AdminStatus, is_brief: bool) -> Fields:
    found = status.connections()
    return {
        "connections": Items(_connection(one, is_brief) for one in found if not one.is_secure),
        "secure_connections": Items(_connection(one, is_brief) for one in found if one.is_secure),
    }


def _connections(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    return _connection_lists(status, False)


def _connection_stat_reset(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    status.reset_connections()
    return {}


def _dirs(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    size = status.configuration().data_dir_bytes
    return {"datadir_size": size, "logdir_size": size}


def _dump(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    deadlines = status.session_deadlines()
    return {
        "expiry_time_to_session_ids": Entries((str(at_ms), Items(ids)) for at_ms, ids in deadlines),
        "session_id_to_ephemeral_paths": Entries(
            (str(owner), Items(status.ephemerals_of(owner))) for owner in status.ephemeral_owners()
        ),
    }


def _environment(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    return {"zookeeper.version": FULL_VERSION, **dict(status.environment())}


def _get_trace_mask(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    return {"tracemask": status.trace_mask()}


def _set_trace_mask(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    given = query.get("traceMask")
    if not given:
        return {"error": "setTraceMask requires long traceMask argument"}
    try:
        mask = int(given[0])
    except ValueError:
        mask = JAVA_LONG_MAX + 1
    if not -JAVA_LONG_MAX - 1 <= mask <= JAVA_LONG_MAX:
        return {"error": f"setTraceMask requires long traceMask argument, got {given[0]}"}
    status.set_trace_mask(mask)
    return {"tracemask": mask}


def _hash(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    return {"digests": []}  # No digests are kept; see the four-letter word `hash`.


def _initial_configuration(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    return {"initial_configuration": status.initial_configuration()}


def _is_read_only(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    return {"read_only": status.is_read_only()}


def _last_snapshot(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    zxid, at_s = status.last_snapshot()
    return {"zxid": f"{zxid & 0xFFFF_FFFF_FFFF_FFFF:x}", "timestamp": at_s}


def _leader(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    quorum = status.quorum()
    if quorum is None:
        return {"error": "server is not initialized"}
    leader = quorum.line_of(quorum.leader_id)
    if leader is None:
        return {"is_leader": False, "leader_id": -1, "leader_ip": ""}
    return {"is_leader": quorum.mode == LEADER, "leader_id": leader.server_id, "leader_ip": leader.addresses[0][0]}


def _monitor(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    return dict(monitor_values(status.summary()))


def _nothing(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    return {}


def _observers(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    quorum = status.quorum()
    if quorum is None or quorum.mode != LEADER:
        return {"synced_observers": 0, "observers": []}
    observers: list[Value] = [
        {"sid": line.server_id, "quorum_address": f"{line.addresses[0][0]}:{line.addresses[0][1]}"}
        for line in quorum.observers
    ]
    synced = sum(line.server_id in quorum.synced_ids for line in quorum.observers)
    return {"synced_observers": synced, "observers": observers}


def _server_stats(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    summary = status.summary()
    sizes: dict[str, Value] = {
        "last_buffer_size": summary.response_bytes_last,
        "min_buffer_size": summary.response_bytes_min,
        "max_buffer_size": summary.response_bytes_max,
    }
    proposals: dict[str, Value] = {}
    if summary.quorum is not None and summary.mode == LEADER:
        last, lowest, highest = summary.quorum.proposal_bytes
        proposals["proposal_stats"] = {"last_buffer_size": last, "min_buffer_size": lowest, "max_buffer_size": highest}
    return {
        "version": FULL_VERSION,
        "read_only": status.is_read_only(),
        "server_stats": _stats(summary, sizes, status.configuration().data_dir_bytes),
        "client_response": sizes,
        **proposals,
        "node_count": shown_znode_count(summary),
    }


def _stats(summary: ServerSummary, sizes: Value, data_dir_bytes: int) -> dict[str, Value]:
    return {
        "packets_sent": summary.sent_count,
        "packets_received": summary.received_count,
        "fsync_threshold_exceed_count": summary.slow_sync_count,
        "client_response_stats": sizes,
        "uptime": summary.uptime_ms,
        "data_dir_size": data_dir_bytes,
        "log_dir_size": data_dir_bytes,
        "provider_null": False,
        "last_processed_zxid": summary.zxid,
        "outstanding_requests": summary.outstanding_count,
        "server_state": summary.mode,
        "avg_latency": round(float(summary.latency_average_ms), 4),
        "max_latency": summary.latency_max_ms,
        "min_latency": summary.latency_min_ms,
        "num_alive_client_connections": summary.connection_count,
        "auth_failed_count": summary.auth_failed_count,
        "non_mtlsremote_conn_count": summary.plain_remote_count,
        "non_mtlslocal_conn_count": summary.plain_local_count,
    }


def _server_stats_with_connections(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    return {**_server_stats(status, query), **_connection_lists(status, True)}


def _stat_reset(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    status.reset_server()
    return {}


def _system_properties(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    """Answers the command `system_properties` with the runtime environment, under the names of Java's properties."""
    return dict(sorted(status.environment()))


def _voting_view(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    quorum = status.quorum()
    if quorum is None:
        return {"current_config": {}}
    view: dict[str, Value] = {}
    for line in quorum.voters:
        client = "" if line.client is None else f"{line.client[0]}:{line.client[1]}"
        view[str(line.server_id)] = {
            "server_addresses": [f"{host}:{port}" for host, port, _ in line.addresses],
            "election_addresses": [f"{host}:{port}" for host, _, port in line.addresses],
            "client_address": quorum.client_address if line is quorum.own else client,
            "learner_type": "participant",
        }
    return {"current_config": view}


def _watch_summary(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    connections, paths, watches = status.data_watch_summary()
    return {"num_connections": connections, "num_paths": paths, "num_total_watches": watches}


def _watches(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    return {
        "session_id_to_watched_paths": Entries(
            (str(session_id), Items(paths)) for session_id, paths in status.watches_by_session()
        )
    }


def _watches_by_path(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    return {"path_to_session_ids": Entries(_session_lists(status))}


def _session_lists(status: AdminStatus) -> Iterator[tuple[str, Value]]:
    for path, session_ids in status.watches_by_path():
        yield path, Items(session_ids)


def _zabstate(status: AdminStatus, query: Mapping[str, list[str]]) -> Fields:
    quorum = status.quorum()
    if quorum is None:
        return {"voting": False, "zabstate": ""}
    own = quorum.own
    zxid = status.summary().zxid
    return {
        "myid": own.server_id,
        "is_leader": quorum.mode == LEADER,
        "quorum_address": _addresses([(host, port) for host, port, _ in own.addresses]),
        "election_address": _addresses([(host, port) for host, _, port in own.addresses]),
        "client_address": quorum.client_address,
        "voting": not own.is_observer,
        "last_zxid": f"0x{zxid:x}",
        "zab_epoch": zxid >> 32,
        "zab_counter": zxid & 0xFFFF_FFFF,
        "zabstate": "broadcast" if quorum.leader_id >= 0 else "election",
    }


def _addresses(addresses: list[tuple[str, int]]) -> Value:
    """Returns a member's addresses as the JSON object that ZooKeeper writes for its class MultipleAddresses."""
    texts = [f"{host}:{port}" for host, port in addresses]
    return {
        "empty": False,
        "all_addresses": texts,
        "wildcard_addresses": [f"0.0.0.0:{port}" for _, port in addresses],
        "all_ports": [port for _, port in addresses],
        "all_host_strings": [host for host, _ in addresses],
        "reachable_address": texts[0],
        "all_reachable_addresses": texts,
        "all_reachable_addresses_or_all": texts,
        "reachable_or_one": texts[0],
        "one": texts[0],
    }


COMMANDS: Final = (
    Command(("configuration", "conf", "config"), _configuration),
    Command(("connection_stat_reset", "crst"), _connection_stat_reset),
    Command(("connections", "cons"), _connections),
    Command(("dirs",), _dirs),
    Command(("dump",), _dump),
    Command(("environment", "env", "envi"), _environment, is_server_required=False),
    Command(("get_trace_mask", "gtmk"), _get_trace_mask, is_server_required=False),
    Command(("hash",), _hash),
    Command(("initial_configuration", "icfg"), _initial_configuration),
    Command(("is_read_only", "isro"), _is_read_only),
    Command(("last_snapshot", "lsnp"), _last_snapshot),
    Command(("leader", "lead"), _leader),
    Command(("monitor", "mntr"), _monitor),
    Command(("observer_connection_stat_reset", "orst"), _nothing),
    Command(("observers", "obsr"), _observers),
    Command(("restore", "rest"), _nothing, is_for_post=True, instead=INSTEAD_OF_RESTORING),
    Command(("ruok",), _nothing),
    Command(("server_stats", "srvr"), _server_stats),
    Command(("set_trace_mask", "stmk"), _set_trace_mask, is_server_required=False),
    Command(("snapshot", "snap"), _nothing, instead=INSTEAD_OF_SNAPSHOTS),
    Command(("stat_reset", "srst"), _stat_reset),
    Command(("stats", "stat"), _server_stats_with_connections),
    Command(("system_properties", "sysp"), _system_properties, is_server_required=False),
    Command(("voting_view",), _voting_view),
    Command(("watch_summary", "wchs"), _watch_summary),
    Command(("watches", "wchc"), _watches),
    Command(("watches_by_path", "wchp"), _watches_by_path),
    Command(("zabstate",), _zabstate, is_server_required=False),
)
_BY_NAME: Final = {name: command for command in COMMANDS for name in command.names}
_PRIMARY_NAMES: Final = sorted(command.names[0] for command in COMMANDS)
