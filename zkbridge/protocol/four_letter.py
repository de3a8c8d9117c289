"""Formats the replies to four-letter words.

The server supplies its state by implementing `FourLetterStatus`. Each reply queries only the state that it prints, so
that `ruok` stays cheap. The formats are those of ZooKeeper 3.9.4, compared byte by byte with a running server.

Source: ZooKeeper command.FourLetterCommands and its commands; docs/zookeeper-protocol.md#four-letter-words.
"""

from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import islice
from typing import Final

from mypy_extensions import mypyc_attr

from zkbridge import __version__
from zkbridge.protocol.monitor import Metric, Value, gauge
from zkbridge.protocol.quorum import (
    LEADER,
    PEER_STATES,
    READ_ONLY,
    STANDALONE,
    QuorumStatus,
    proposal_line,
    quorum_gauges,
)
from zkbridge.types import hex_of

PIECE_LINES: Final = 1000
"""The number of lines in each piece of a long reply, such as `wchp`. The event loop runs between pieces."""

ZOOKEEPER_VERSION: Final = "3.9.4"
"""The ZooKeeper release that this server is compatible with. Clients parse it from the start of the version string.

They expect three numbers followed by a hyphen.
"""

FULL_VERSION: Final = f"{ZOOKEEPER_VERSION}-zkbridge-{__version__}, built on 2026-11-22 00:00 UTC"
"""The version string in ZooKeeper's format.

The zkbridge version takes the position of ZooKeeper's commit hash. The date is there because monitoring tools parse it.
"""

TRACE_MASK: Final = 306
NOT_SERVING: Final = "This ZooKeeper instance is not currently serving requests"

_MASK_BYTES: Final = 8
# These words are answered even while the server refuses clients.
_ALWAYS_ANSWERED: Final = frozenset({"ruok", "envi", "gtmk", "stmk", "isro"})


@dataclass(frozen=True, slots=True)
class ServerSummary:
    """The server's statistics for `srvr`, `mntr` and `/metrics`.

    `znode_count` counts the root once, whereas ZooKeeper counts it twice. The response sizes are -1 before the first
    response. `metrics` holds the metrics that have no field in this class.
    """

    zxid: int
    znode_count: int
    connection_count: int
    outstanding_count: int
    received_count: int
    sent_count: int
    latency_min_ms: int = 0
    latency_average_ms: float = 0.0
    latency_max_ms: int = 0
    uptime_ms: int = 0
    watch_count: int = 0
    ephemeral_count: int = 0
    data_bytes: int = 0
    session_count: int = 0
    open_file_count: int = 0
    open_file_max: int = 0
    auth_failed_count: int = 0
    plain_remote_count: int = 0
    """The number of plaintext connections from other hosts to a port that also accepts TLS.

    `plain_local_count` is the same number for connections from this host.
    """
    plain_local_count: int = 0
    handshakes_waiting_count: int = 0
    response_bytes_last: int = -1
    response_bytes_min: int = -1
    response_bytes_max: int = -1
    slow_sync_count: int = 0
    metrics: Sequence[Metric] = ()
    quorum: QuorumStatus | None = None
    """The state of the ensemble, or None if the server is not in an ensemble."""
    is_read_only: bool = False

    @property
    def mode(self) -> str:
        """The server's state as `srvr` prints it: standalone, leader, follower, observer or read-only."""
        if self.is_read_only:
            return READ_ONLY
        return STANDALONE if self.quorum is None else self.quorum.mode


@dataclass(frozen=True, slots=True)
class ConnectionStatus:
    """The statistics of one client connection, for `cons`, `stat` and `dump`.

    `address` is host:port. `session_id` is 0 if the connection has no session. `is_reading` is False while the
    connection is throttled. `expires_ms` is the wall-clock time at which the connection is closed if the client sends
    nothing more.
    """

    address: str
    outstanding_count: int
    received_count: int
    sent_count: int
    session_id: int = 0
    timeout_ms: int = 0
    last_operation: str = "NA"
    established_ms: int = 0
    last_xid: int = -1
    last_zxid: int = -1
    last_response_ms: int = 0
    last_latency_ms: int = 0
    latency_min_ms: int = 0
    latency_average_ms: int = 0
    latency_max_ms: int = 0
    is_reading: bool = True
    is_secure: bool = False
    """True for a connection to the TLS-only port, secureClientPort."""
    expires_ms: int = 0


@dataclass(frozen=True, slots=True)
class ConfigurationStatus:
    """The settings that the four-letter word `conf` prints."""

    client_port: int
    """The plaintext client port, or -1 if it is not open. `secure_client_port` uses -1 in the same way."""
    data_dir: str
    data_dir_bytes: int
    tick_time_ms: int
    max_client_cnxns: int
    min_session_timeout_ms: int
    max_session_timeout_ms: int
    client_port_backlog: int
    server_id: int
    secure_client_port: int = -1
    peer: tuple[tuple[str, int], ...] = ()
    """The additional keys and values that `conf` prints for an ensemble member. Empty for any other server."""
    membership: str = ""
    """The data of /zookeeper/config, which lists the servers. Empty if the server is not in an ensemble."""

    @property
    def shown_data_dir(self) -> str:
        """The data directory with `/version-2` appended, as ZooKeeper reports it."""
        return f"{self.data_dir}/version-2"


@mypyc_attr(allow_interpreted_subclasses=True)
class FourLetterStatus(ABC):
    """The interface through which the four-letter words read the server's state.

    All expiry times are wall-clock times in milliseconds.
    """

    @abstractmethod
    def is_serving(self) -> bool:
        """Returns True if the server accepts clients, even if only in read-only mode."""

    @abstractmethod
    def is_read_only(self) -> bool:
        """Returns True if the server accepts only clients that allow read-only mode."""

    @abstractmethod
    def summary(self) -> ServerSummary: ...

    @abstractmethod
    def configuration(self) -> ConfigurationStatus: ...

    @abstractmethod
    def connections(self) -> Sequence[ConnectionStatus]: ...

    @abstractmethod
    def environment(self) -> Sequence[tuple[str, str]]:
        """Returns the keys and values that `envi` prints after the version."""

    @abstractmethod
    def session_deadlines(self) -> Sequence[tuple[int, Sequence[int]]]:
        """Returns (expiry time, IDs of the sessions that expire then) pairs, earliest time first."""

    @abstractmethod
    def ephemeral_owners(self) -> Sequence[int]:
        """Returns the IDs of the sessions that have or had ephemeral znodes."""

    @abstractmethod
    def ephemerals_of(self, session_id: int) -> Sequence[str]:
        """Returns the paths of a session's ephemeral znodes. There are none if the session has ended."""

    @abstractmethod
    def data_watch_summary(self) -> tuple[int, int, int]:
        """Returns three counts for `wchs`: (connections with data watches, watched paths, data watches)."""

    @abstractmethod
    def watches_by_session(self) -> Iterator[tuple[int, Iterator[str]]]:
        """Yields each session's ID with the paths of its data watches."""

    @abstractmethod
    def watches_by_path(self) -> Iterator[tuple[str, list[int]]]:
        """Yields each path that has data watches with the IDs of the watching sessions."""

    @abstractmethod
    def trace_mask(self) -> int: ...

    @abstractmethod
    def set_trace_mask(self, mask: int) -> None:
        """Stores the trace mask so that `gtmk` can return it. It has no other effect."""

    @abstractmethod
    def reset_connections(self) -> None:
        """Resets the statistics of every connection, for `crst`."""

    @abstractmethod
    def reset_server(self) -> None:
        """Resets the server's statistics, for `srst`."""


def answer_four_letter_word(
    word: str, mask: bytes, status: FourLetterStatus, whitelist: frozenset[str], is_secure: bool = False
) -> bytes | Iterator[bytes]:
    """Returns the reply to a known four-letter word. The caller sends the reply and closes the connection.

    A listing, such as `wchp`, is returned as an iterator of pieces. The server's state may change between pieces.

    - `mask` is the argument of `stmk`.
    - `is_secure` is True if the word arrived on the TLS-only port. `stat` and `cons` list only the connections of the
      port on which the word arrived.
    """
    if word not in whitelist:
        return f"{word} is not executed because it is not in the whitelist.\n".encode()
    if word not in _ALWAYS_ANSWERED and not status.is_serving():
        return f"{NOT_SERVING}\n".encode()
    lines = _listing_of(word, status, is_secure)
    return _text_of(word, mask, status).encode() if lines is None else _in_pieces(lines)


def _listing_of(word: str, status: FourLetterStatus, is_secure: bool) -> Iterator[str] | None:
    """Returns the reply lines for a word that lists connections, ephemerals or watches, or None for other words."""
    match word:
        case "stat":
            return _status_lines(status, is_secure)
        case "cons":
            return _connection_lines(status, False, is_secure)
        case "dump":
            return _dump_lines(status)
        case "wchc":
            return _watches_by_session(status)
        case "wchp":
            return _watches_by_path(status)
    return None


def _in_pieces(lines: Iterator[str]) -> Iterator[bytes]:
    while piece := "".join(islice(lines, PIECE_LINES)):
        yield piece.encode()


def _text_of(word: str, mask: bytes, status: FourLetterStatus) -> str:
    match word:
        case "ruok":
            return "imok"
        case "isro":
            return "ro" if status.is_read_only() else "rw" if status.is_serving() else "null"
        case "srvr":
            return _version_line(status) + _summary_lines(status.summary())
        case "conf":
            return _configuration_lines(status.configuration())
        case "envi":
            lines = "".join(f"{key}={value}\n" for key, value in status.environment())
            return f"Environment:\nzookeeper.version={FULL_VERSION}\n{lines}"
        case "dirs":
            size = status.configuration().data_dir_bytes
            return f"datadir_size: {size}\nlogdir_size: {size}\n"
        case "wchs":
            connections, paths, watches = status.data_watch_summary()
            return f"{connections} connections watching {paths} paths\nTotal watches:{watches}\n"
        case "mntr":
            return _monitor_lines(status.summary())
        case "crst":
            status.reset_connections()
            return "Connection stats reset.\n"
        case "srst":
            status.reset_server()
            return "Server stats reset.\n"
        case "gtmk":
            return str(status.trace_mask())
        case "stmk":
            status.set_trace_mask(int.from_bytes(mask[:_MASK_BYTES], "big", signed=True))
            return str(status.trace_mask())
        case "hash":
            # ZooKeeper lists a digest of the tree for every 128th transaction. Maintaining it would cost two checksums
            # for each write, and computing it on demand would block the loop. A new ZooKeeper also has an empty list.
            return ""
    raise AssertionError(f"four-letter word {word!r}")


def _version_line(status: FourLetterStatus) -> str:
    read_only = "READ-ONLY mode; serving only read-only clients\n" if status.is_read_only() else ""
    return f"Zookeeper version: {FULL_VERSION}\n{read_only}"


def _summary_lines(summary: ServerSummary) -> str:
    average = _java_double(summary.latency_average_ms)
    return (
        f"Latency min/avg/max: {summary.latency_min_ms}/{average}/{summary.latency_max_ms}\n"
        f"Received: {summary.received_count}\n"
        f"Sent: {summary.sent_count}\n"
        f"Connections: {summary.connection_count}\n"
        f"Outstanding: {summary.outstanding_count}\n"
        f"Zxid: {hex_of(summary.zxid)}\n"
        f"Mode: {summary.mode}\n"
        f"Node count: {shown_znode_count(summary)}\n"
        + (proposal_line(summary.quorum) if summary.quorum is not None and summary.mode == LEADER else "")
    )


def shown_znode_count(summary: ServerSummary) -> int:
    """Returns the znode count as ZooKeeper reports it, which counts the root twice ("" and "/")."""
    return summary.znode_count + 1


def _status_lines(status: FourLetterStatus, is_secure: bool) -> Iterator[str]:
    yield f"{_version_line(status)}Clients:\n"
    yield from _connection_lines(status, True, is_secure)
    yield _summary_lines(status.summary())


def _connection_lines(status: FourLetterStatus, is_brief: bool, is_secure: bool) -> Iterator[str]:
    for connection in status.connections():
        if connection.is_secure == is_secure:
            yield f"{_connection_line(connection, is_brief)}\n"
    yield "\n"


def _connection_line(connection: ConnectionStatus, is_brief: bool) -> str:
    interest = 1 if connection.is_reading else 0
    text = (
        f" /{connection.address}[{interest}](queued={connection.outstanding_count},"
        f"recved={connection.received_count},sent={connection.sent_count}"
    )
    if not is_brief and connection.session_id:
        cxid = f",lcxid={hex_of(connection.last_xid)}" if connection.last_xid >= 0 else ""
        text += (
            f",sid={hex_of(connection.session_id)},lop={connection.last_operation},est={connection.established_ms}"
            f",to={connection.timeout_ms}{cxid},lzxid={hex_of(connection.last_zxid)}"
            f",lresp={connection.last_response_ms},llat={connection.last_latency_ms}"
            f",minlat={connection.latency_min_ms},avglat={connection.latency_average_ms}"
            f",maxlat={connection.latency_max_ms}"
        )
    return text + ")"


def _configuration_lines(configuration: ConfigurationStatus) -> str:
    lines: list[tuple[str, int | str]] = [
        ("clientPort", configuration.client_port),
        ("secureClientPort", configuration.secure_client_port),
        ("dataDir", configuration.shown_data_dir),
        ("dataDirSize", configuration.data_dir_bytes),
        ("dataLogDir", configuration.shown_data_dir),
        ("dataLogSize", configuration.data_dir_bytes),
        ("tickTime", configuration.tick_time_ms),
        ("maxClientCnxns", configuration.max_client_cnxns),
        ("minSessionTimeout", configuration.min_session_timeout_ms),
        ("maxSessionTimeout", configuration.max_session_timeout_ms),
        ("clientPortListenBacklog", configuration.client_port_backlog),
        ("serverId", configuration.server_id),
        *configuration.peer,
    ]
    text = "".join(f"{key}={value}\n" for key, value in lines)
    # ZooKeeper ends the membership without a newline.
    return f"{text}membership: \n{configuration.membership}" if configuration.peer else text


def _dump_lines(status: FourLetterStatus) -> Iterator[str]:
    deadlines = status.session_deadlines()
    session_count = sum(len(session_ids) for _, session_ids in deadlines)
    yield f"SessionTracker dump:\nSession Sets ({len(deadlines)})/({session_count}):\n"
    for deadline_ms, session_ids in deadlines:
        title = f"{len(session_ids)} expire at {_java_date(deadline_ms)}:"
        yield from _indented(title, [hex_of(session_id) for session_id in session_ids])
    owners = status.ephemeral_owners()
    yield f"ephemeral nodes dump:\nSessions with Ephemerals ({len(owners)}):\n"
    for session_id in owners:
        yield from _indented(f"{hex_of(session_id)}:", status.ephemerals_of(session_id))
    connections = status.connections()
    by_end: dict[int, list[str]] = {}
    for connection in connections:
        line = f"ip: /{connection.address} sessionId: {hex_of(connection.session_id)}"
        by_end.setdefault(connection.expires_ms, []).append(line)
    yield f"Connections dump:\nConnections Sets ({len(by_end)})/({len(connections)}):\n"
    for end_ms in sorted(by_end):
        yield from _indented(f"{len(by_end[end_ms])} expire at {_java_date(end_ms)}:", by_end[end_ms])


def _watches_by_session(status: FourLetterStatus) -> Iterator[str]:
    for session_id, paths in status.watches_by_session():
        yield from _indented(hex_of(session_id), paths)
    yield "\n"


def _watches_by_path(status: FourLetterStatus) -> Iterator[str]:
    for path, session_ids in status.watches_by_path():
        yield from _indented(path, [hex_of(session_id) for session_id in session_ids])
    yield "\n"


def gauges_of(summary: ServerSummary) -> list[Metric]:
    """Returns the gauges that `mntr` and `/metrics` derive from the fields of `summary`, in ZooKeeper's order.

    All other metrics are in `summary.metrics`.
    """
    gauges: list[Metric] = [
        gauge("ephemerals_count", summary.ephemeral_count, "Ephemeral znodes."),
        gauge("num_alive_connections", summary.connection_count, "Open connections."),
        gauge("avg_latency", summary.latency_average_ms, "Mean request latency in milliseconds, since srst."),
        gauge("outstanding_requests", summary.outstanding_count, "Requests not answered yet."),
        gauge("znode_count", shown_znode_count(summary), "Znodes, the root counted twice as ZooKeeper does."),
        gauge("global_sessions", summary.session_count, "Open sessions."),
        gauge("local_sessions", 0, "Always 0: there are no local sessions."),
        gauge(
            "non_mtls_remote_conn_count",
            summary.plain_remote_count,
            "Remote plaintext connections to a port that also accepts TLS.",
        ),
        gauge(
            "non_mtls_local_conn_count",
            summary.plain_local_count,
            "Local plaintext connections to a port that also accepts TLS.",
        ),
        gauge("last_client_response_size", summary.response_bytes_last, "Bytes of the last reply or event."),
        gauge(
            "max_client_response_size", summary.response_bytes_max, "Bytes of the largest reply or event, since srst."
        ),
        gauge(
            "min_client_response_size", summary.response_bytes_min, "Bytes of the smallest reply or event, since srst."
        ),
        gauge("packets_sent", summary.sent_count, "Packets sent since srst."),
        gauge("packets_received", summary.received_count, "Packets received since srst."),
        gauge("connection_drop_probability", 0.0, "Always 0: connections are never dropped at random."),
        gauge("watch_count", summary.watch_count, "Data watches and child watches."),
        gauge("auth_failed_count", summary.auth_failed_count, "TLS handshakes that failed."),
        gauge("min_latency", summary.latency_min_ms, "Milliseconds of the fastest request, since srst."),
        gauge("max_latency", summary.latency_max_ms, "Milliseconds of the slowest request, since srst."),
        gauge("max_file_descriptor_count", summary.open_file_max, "Limit on open files."),
        gauge("open_file_descriptor_count", summary.open_file_count, "Open files."),
        gauge("approximate_data_size", summary.data_bytes, "Bytes of all paths and data."),
        gauge("uptime", summary.uptime_ms, "Milliseconds since the start."),
        gauge("outstanding_tls_handshake", summary.handshakes_waiting_count, "TLS handshakes in progress."),
    ]
    if summary.quorum is not None:
        gauges += quorum_gauges(summary.quorum)
    return gauges


def monitor_values(summary: ServerSummary) -> list[tuple[str, Value | str]]:
    """Returns the keys and values that `mntr` prints, without the prefix `zk_`. Integer values stay integers."""
    values: list[tuple[str, Value | str]] = [("version", FULL_VERSION), ("server_state", summary.mode)]
    if summary.quorum is not None:
        values.append(("peer_state", PEER_STATES[summary.mode]))
    for metric in (*gauges_of(summary), *summary.metrics):
        for name, value in metric.monitor_values():
            values.append((name, round(value, 4) if isinstance(value, float) else value))
    return values


def _monitor_lines(summary: ServerSummary) -> str:
    return "".join(
        f"zk_{key}\t{_java_double(value) if isinstance(value, float) else value}\n"
        for key, value in monitor_values(summary)
    )


def _indented(title: str, lines: Iterable[str]) -> Iterator[str]:
    yield f"{title}\n"
    for line in lines:
        yield f"\t{line}\n"


def _java_double(number: float) -> str:
    """Formats a number as ZooKeeper prints a double, with one to four decimals."""
    return str(round(float(number), 4))


def _java_date(wall_ms: int) -> str:
    """Formats a wall-clock time as java.util.Date prints it in UTC."""
    return datetime.fromtimestamp(wall_ms // 1000, UTC).strftime("%a %b %d %H:%M:%S UTC %Y")
