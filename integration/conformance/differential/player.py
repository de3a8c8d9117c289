"""Plays a script on one server or ensemble, and records what each connection receives.

After each step the other connections send a ping. All events of that step must arrive before the ping's reply, which
gives the transcript a well-defined order. In an ensemble a sync precedes the ping, because a member may lag.
"""

from __future__ import annotations

import re
import time
from collections.abc import Sequence
from dataclasses import dataclass

from integration.conformance.client import wire
from integration.conformance.client.frame_socket import REPLY_TIMEOUT_S, Closed, FrameSocket
from integration.conformance.client.wire import Cursor, ShortReply, buffer, connect_request, frame, i32, i64
from integration.conformance.differential.replies import Labels, show_header_zxid, show_notification, show_reply
from integration.conformance.differential.script import CONNECTION_COUNT, Request, Step, StepKind, ZxidSource

HUGE_ZXID = 2**62
SYNC_XID = 2**30
"""An xid that no client of a script reaches."""
MEMBERS = re.compile(r"'server\.1=[^(]*\((\d+) bytes, crc [0-9a-f]+\)")
"""Matches the data of /zookeeper/config. That data is masked, because the two ensembles use different ports."""
UNIMPLEMENTED, AUTH_FAILED = -6, -115
SYSTEM_PATHS = (b"/", b"/zookeeper", b"/zookeeper/config", b"/zookeeper/quota")


@dataclass(frozen=True, slots=True)
class Entry:
    """One line of a transcript: a reply, event or close that a connection received during a step."""

    step: int
    client_name: str
    text: str


class Client:
    """One client of a script, with its socket, its session and the zxids that it has seen."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.socket: FrameSocket | None = None
        self.session_id = 0
        self.password = bytes(16)
        self.last_zxid = 0
        self.highest_zxid = 0
        self.next_xid = 0

    def open(self) -> None:
        """Opens a new TCP connection without closing the old one."""
        self.socket = FrameSocket(self.port)
        self.highest_zxid = 0

    def drop(self) -> None:
        """Closes the socket without closing the session."""
        if self.socket is not None:
            self.socket.drop()
            self.socket = None

    def forget_session(self) -> None:
        """Clears the session, so that the next handshake opens a new one."""
        self.session_id = 0
        self.password = bytes(16)
        self.last_zxid = 0

    def send(self, data: bytes) -> None:
        assert self.socket is not None
        self.socket.send_bytes(data)

    def read_frame(self) -> bytes:
        assert self.socket is not None
        return self.socket.read_frame()


class Player:
    """Sends scripted requests to one server, or to an ensemble with the clients spread over its members.

    The transcript shows session ids and zxids as labels, such as S0 and z1. The labels stay the same across scripts.
    """

    def __init__(self, *ports: int) -> None:
        self.port = ports[0]
        self.has_members = len(ports) > 1
        self.labels = Labels()
        self.clients = [Client(ports[number % len(ports)]) for number in range(CONNECTION_COUNT)]
        self.seen_zxids = [0]
        self.entries: list[Entry] = []
        self.step_number = 0

    def play(self, script: Sequence[Step]) -> list[Entry]:
        """Sends a script's requests, deletes the znodes that it created, and returns the transcript of what clients
        received.

        The order of the transcript depends only on the replies, not on timing.
        """
        self.entries = []
        for number, step in enumerate(script):
            self.step_number = number
            self._play_step(step)
        self.step_number = len(script)
        self._finish()
        return self.entries

    def _record(self, client_name: str, text: str) -> None:
        self.entries.append(Entry(self.step_number, client_name, MEMBERS.sub(r"members (\1 bytes)", text)))

    def _play_step(self, step: Step) -> None:
        client, client_name = self.clients[step.connection], f"c{step.connection}"
        if client.socket is None:
            self._handshake(client, client_name, step)
        match step.kind:
            case StepKind.BATCH:
                self._exchange(client, client_name, step.requests)
            case StepKind.REATTACH:
                client.drop()
                self._handshake(client, client_name, step)
            case StepKind.STEAL:
                self._steal(client, client_name, step)
            case StepKind.BAD_PASSWORD:
                self._steal(client, client_name, step, b"\x55" * 16)
            case StepKind.FUTURE:
                self._future(client_name, step)
            case StepKind.CLOSE:
                self._close(client, client_name)
        if client.socket is not None and client.last_zxid > 0:
            self.seen_zxids.append(client.last_zxid)
        others = [(f"c{number}", other) for number, other in enumerate(self.clients) if other is not client]
        self._settle([(name, other) for name, other in others if other.socket is not None])

    def _settle(self, clients: Sequence[tuple[str, Client]]) -> None:
        """Waits until these clients have received the events of all writes so far."""
        awaited = [(wire.XID_PING, wire.PING)]
        asked = frame(i32(wire.XID_PING) + i32(wire.PING))
        if self.has_members:
            awaited.insert(0, (SYNC_XID, wire.SYNC))
            asked = frame(i32(SYNC_XID) + i32(wire.SYNC) + buffer(b"/")) + asked
        for _, client in clients:
            client.send(asked)
        newest_zxid = max(client.highest_zxid for client in self.clients) if self.has_members else 0
        deadline_s = time.monotonic() + REPLY_TIMEOUT_S
        for client_name, client in clients:
            # ZooKeeper's leader answers a sync by itself, possibly before it applies what a follower has acknowledged.
            while self._read_replies(client, client_name, awaited, quiet=True) and client.highest_zxid < newest_zxid:
                assert time.monotonic() < deadline_s, (
                    f"the member of {client_name} does not reach zxid {newest_zxid:#x}"
                )
                client.send(asked)

    def _handshake(self, client: Client, client_name: str, step: Step, password: bytes | None = None) -> bool:
        """Connects and opens or resumes the client's session. Returns True if the client has a session afterwards."""
        client.open()
        read_only = b"" if step.short_handshake else b"\x00"
        asked = client.session_id
        secret = client.password if password is None else password
        client.send(connect_request(client.last_zxid, step.timeout_ms, asked, secret, read_only))
        try:
            body = client.read_frame()
        except Closed:
            self._record(client_name, "handshake: closed without an answer")
            client.drop()
            return False
        cursor = Cursor(body)
        version, timeout_ms, session_id = cursor.i32(), cursor.i32(), cursor.i64()
        secret_back = cursor.buffer() or b""
        name = self.labels.add_session(session_id)
        rest = cursor.rest().hex()
        same = "same" if secret_back == client.password else "zero" if secret_back == bytes(16) else "new"
        self._record(
            client_name,
            f"handshake: v{version} {timeout_ms} ms {name} password {len(secret_back)} bytes {same} rest {rest!r}",
        )
        if session_id == 0:
            self._expect_close(client, client_name)
            return False
        client.session_id, client.password = session_id, secret_back
        return True

    def _expect_close(self, client: Client, client_name: str) -> None:
        try:
            self._record(client_name, f"frame instead of a close: {client.read_frame().hex()}")
        except Closed:
            self._record(client_name, "closed")
        except TimeoutError:
            self._record(client_name, "not closed")
        client.drop()

    def _steal(self, client: Client, client_name: str, step: Step, password: bytes | None = None) -> None:
        """Resumes the session on a second connection while the first is still open.

        The transcript omits whether the server closes the first connection, because ZooKeeper leaves both open if it
        processes the close of an older connection late. The protocol tests check that behaviour instead.
        """
        old = client.socket
        attached = self._handshake(client, client_name, step, password)
        if old is not None:
            old.drop()
        if not attached:
            client.drop()

    def _future(self, client_name: str, step: Step) -> None:
        """Sends a handshake whose last zxid is ahead of the server's. The server must disconnect without a reply."""
        visitor = Client(self.port)
        visitor.last_zxid = HUGE_ZXID
        self._handshake(visitor, f"{client_name}-future", step)
        visitor.drop()

    def _close(self, client: Client, client_name: str) -> None:
        if client.socket is None:
            return
        client.send(frame(i32(client.next_xid) + i32(wire.CLOSE_SESSION)))
        if self._read_replies(client, client_name, [(client.next_xid, wire.CLOSE_SESSION)]):
            self._expect_close(client, client_name)
        client.forget_session()

    def _exchange(self, client: Client, client_name: str, requests: Sequence[Request]) -> None:
        """Sends all requests at once, then reads all replies."""
        if client.socket is None:
            return
        out: list[bytes] = []
        awaited: list[tuple[int, int]] = []
        for request in requests:
            client.next_xid += 1
            xid = client.next_xid if request.xid is None else request.xid
            body = self._zxid_prefix(client, request) + request.body
            out.append(frame(i32(xid) + i32(request.opcode) + body))
            awaited.append((wire.XID_PING if request.opcode == wire.PING else xid, request.opcode))
        client.send(b"".join(out))
        self._read_replies(client, client_name, awaited)

    def _zxid_prefix(self, client: Client, request: Request) -> bytes:
        match request.zxid_source:
            case ZxidSource.NONE:
                return b""
            case ZxidSource.ZERO:
                return i64(0)
            case ZxidSource.LAST:
                return i64(client.last_zxid)
            case ZxidSource.EARLIER:
                return i64(self.seen_zxids[int(request.fraction * len(self.seen_zxids))])
            case ZxidSource.HUGE:
                return i64(2**63 - 1)

    def _read_replies(
        self, client: Client, client_name: str, awaited: Sequence[tuple[int, int]], quiet: bool = False
    ) -> bool:
        """Reads and records frames until all awaited replies have arrived. Returns True if still connected."""
        error = 0
        for number, (expected_xid, opcode) in enumerate(awaited):
            while True:
                try:
                    body = client.read_frame()
                except (Closed, TimeoutError) as end:
                    ended = "closed" if isinstance(end, Closed) else "no answer"
                    self._record(client_name, f"{ended} with {len(awaited) - number} requests unanswered")
                    client.drop()
                    return False
                try:
                    cursor = Cursor(body)
                    xid, zxid, error = cursor.i32(), cursor.i64(), cursor.i32()
                    if xid == wire.XID_NOTIFICATION:
                        self._record(client_name, show_notification(zxid, error, cursor, self.labels))
                        continue
                    text = show_reply(opcode, error, cursor, self.labels)
                except ShortReply as short:
                    self._record(client_name, f"undecodable {body.hex()}: {short}")
                    break
                self._record_reply(client, client_name, f"{number} xid {xid - expected_xid:+d}", zxid, text, quiet)
                break
        if awaited and self._may_close_after(awaited[-1][1]):
            # After a refusal ZooKeeper closes a moment later and may or may not answer a ping, so none is sent.
            if error in (UNIMPLEMENTED, AUTH_FAILED):
                self._expect_close(client, client_name)
            else:
                client.send(frame(i32(wire.XID_PING) + i32(wire.PING)))
                self._read_replies(client, client_name, [(wire.XID_PING, wire.PING)], quiet=True)
        return client.socket is not None

    def _may_close_after(self, opcode: int) -> bool:
        """Returns True if the server may close the connection after its reply to this opcode."""
        return opcode in (wire.AUTH, wire.SASL, wire.CHECK) or opcode not in wire.OPCODE_NAMES

    def _record_reply(self, client: Client, client_name: str, which: str, zxid: int, text: str, quiet: bool) -> None:
        back = ""
        if zxid > 0:
            back = " ZXID WENT BACK" if zxid < client.highest_zxid else ""
            client.last_zxid = client.highest_zxid = zxid
        if not quiet or back or not text.startswith("ok"):
            self._record(client_name, f"{which} zxid {show_header_zxid(zxid)} {text}{back}")

    # Cleanup after a script: close all sessions and empty the tree. Only the system znodes' counters remain.

    def _finish(self) -> None:
        for number, client in enumerate(self.clients):
            if client.session_id and client.socket is None:
                self._handshake(client, f"c{number}", Step(number, StepKind.REATTACH))
            self._close(client, f"c{number}")
            self._settle([(f"c{index}", other) for index, other in enumerate(self.clients) if other.socket is not None])
            client.drop()
        cleaner = Client(self.port)
        self._handshake(cleaner, "cleaner", Step(0, StepKind.REATTACH))
        if cleaner.socket is None:
            return
        self._call(cleaner, wire.AUTH, i32(0) + buffer(b"digest") + buffer(b"super:test"))
        descendants = self._below(cleaner, b"/")
        for path in reversed(descendants):
            if path not in SYSTEM_PATHS:
                self._record(
                    "cleaner", f"delete {path!r} {self._call(cleaner, wire.DELETE, buffer(path) + i32(-1))[0]}"
                )
        for path in SYSTEM_PATHS:
            perms = 1 if path == b"/zookeeper/config" else 31
            acl = wire.acl_vector([(perms, b"world", b"anyone")])
            self._record(
                "cleaner", f"open {path!r} {self._call(cleaner, wire.SET_ACL, buffer(path) + acl + i32(-1))[0]}"
            )
        self._close(cleaner, "cleaner")

    def _below(self, client: Client, path: bytes) -> list[bytes]:
        """Returns the paths of all descendants, parents first and siblings sorted."""
        error, cursor = self._call(client, wire.GET_CHILDREN, buffer(path) + b"\x00")
        if error:
            return []
        names = sorted(cursor.buffer() or b"" for _ in range(cursor.i32()))
        found: list[bytes] = []
        for name in names:
            child = path.rstrip(b"/") + b"/" + name
            found += [child, *self._below(client, child)]
        return found

    def _call(self, client: Client, opcode: int, body: bytes) -> tuple[int, Cursor]:
        """Sends one request, and returns its error code and a cursor on the reply's body."""
        client.send(frame(i32(1) + i32(opcode) + body))
        cursor = Cursor(client.read_frame())
        cursor.i32()
        cursor.i64()
        return cursor.i32(), cursor
