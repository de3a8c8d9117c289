"""Scripted request sequences whose replies are known in advance.

Each conversation uses znodes of its own and pipelines all its requests. Conversations cover what the random traffic
does not: ACLs, identities, all kinds of multis, containers, TTL nodes, persistent watches and errors. The expected
replies are ZooKeeper's (docs/zookeeper-protocol.md).
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from random import Random
from typing import Final, cast

from tests.simulation.harness.zookeeper.client import EPHEMERAL, OPEN, SEQUENTIAL, Connector, SimClient
from tests.simulation.harness.zookeeper.history import require
from zkbridge import opcodes
from zkbridge.errors import (
    BAD_ARGUMENTS,
    BAD_VERSION,
    INVALID_ACL,
    MARSHALLING_ERROR,
    NO_AUTH,
    NO_CHILDREN_FOR_EPHEMERALS,
    NO_NODE,
    NO_WATCHER,
    NODE_EXISTS,
    NOT_EMPTY,
    OK,
    RUNTIME_INCONSISTENCY,
    SESSION_EXPIRED,
    SESSION_MOVED,
    SYSTEM_ERROR,
    UNIMPLEMENTED,
)
from zkbridge.jute.multi import MultiReadRequest, MultiRequest, MultiResponse
from zkbridge.jute.records import (
    ACL,
    CheckVersionRequest,
    CheckWatchesRequest,
    CreateRequest,
    CreateTTLRequest,
    DeleteRequest,
    ErrorResponse,
    ExistsRequest,
    GetACLRequest,
    GetACLResponse,
    GetAllChildrenNumberRequest,
    GetAllChildrenNumberResponse,
    GetChildren2Request,
    GetChildren2Response,
    GetChildrenRequest,
    GetDataRequest,
    GetDataResponse,
    GetEphemeralsRequest,
    GetEphemeralsResponse,
    Id,
    SetACLRequest,
    SetDataRequest,
    WhoAmIResponse,
)
from zkbridge.protocol.connection import FOUR_LETTER_WORDS
from zkbridge.tree.znode import TTL_MS_MAX

SHARE: Final = 0.02
"""The probability that a client starts a scripted request sequence when it is due to send requests."""
READABLE: Final = [ACL(1, Id("world", "anyone"))]
OWN: Final = [ACL(31, Id("auth", ""))]
CONTAINER: Final = 4
TTL: Final = 5
ANY_WATCH: Final = 3
UNKNOWN_OPCODE: Final = 99
FORMS: Final = {
    b"ruok": (b"imok",),
    b"mntr": (b"zk_", b"This ZooKeeper instance is not currently serving"),
}
"""The allowed prefixes of each line in the answer to a four-letter word."""
UNDECIDED: Final = (SYSTEM_ERROR, SESSION_EXPIRED, SESSION_MOVED)
"""The error codes that a fault such as a full disk can cause.

After one of these errors, the remaining replies of the scripted sequence are not checked.
"""


class Conversation:
    """One scripted request sequence of one client, below a `path` that no other request uses."""

    def __init__(self, client: SimClient, path: str) -> None:
        self.client: Final = client
        self.path: Final = path
        self._is_undecided = False

    def ask(
        self, opcode: int, record: bytes, code: int = OK, shows: Callable[[bytes], object] = lambda body: True
    ) -> None:
        """Sends a request and expects the error code `code`. On success, `shows` must return a true value for the
        reply's body.
        """
        what = f"{self.client.name} asked for {opcodes.SHORT_NAMES[opcode]} with {record!r}"

        def check_reply(given: int, body: bytes) -> None:
            self._is_undecided = self._is_undecided or given in UNDECIDED
            if not self._is_undecided:
                require(given == code, f"{what}: the answer is {given}, expected {code}")
                require(given != OK or bool(shows(body)), f"{what}: the answer shows {body!r}")

        self.client.ask(opcode, self.path, record, check_reply)

    def create(self, name: str = "", code: int = OK, flags: int = 0) -> None:
        """Creates the znode at `path + name`, and expects `code`."""
        self.ask(opcodes.CREATE, CreateRequest(self.path + name, b"1", OPEN, flags).encode(), code)

    def delete(self, name: str = "", code: int = OK, version: int = -1) -> None:
        """Deletes the znode at `path + name`, and expects `code`."""
        self.ask(opcodes.DELETE, DeleteRequest(self.path + name, version).encode(), code)


def _use_acls(conversation: Conversation) -> None:
    path = conversation.path
    conversation.create()
    conversation.create("/kept")
    conversation.ask(opcodes.SET_ACL, SetACLRequest(path, [], -1).encode(), INVALID_ACL)
    conversation.ask(opcodes.SET_ACL, SetACLRequest("none", OPEN, -1).encode(), BAD_ARGUMENTS)
    conversation.ask(opcodes.SET_ACL, SetACLRequest(f"{path}/none", OPEN, -1).encode(), NO_NODE)
    conversation.ask(opcodes.SET_ACL, SetACLRequest(path, OPEN, 3).encode(), BAD_VERSION)
    conversation.ask(opcodes.SET_ACL, SetACLRequest(path, READABLE, 0).encode())
    conversation.ask(opcodes.SET_ACL, SetACLRequest(path, OPEN, -1).encode(), NO_AUTH)
    conversation.ask(opcodes.SET_DATA, SetDataRequest(path, b"2", -1).encode(), NO_AUTH)
    conversation.create("/child", NO_AUTH)
    conversation.ask(
        opcodes.GET_ACL, GetACLRequest(path).encode(), shows=lambda body: GetACLResponse.decode(body).acl == READABLE
    )
    conversation.delete("/kept", NO_AUTH)


def _use_an_identity(conversation: Conversation) -> None:
    path = conversation.path
    conversation.client.authenticate("digest", f"user:{path}".encode())
    conversation.ask(opcodes.CREATE, CreateRequest(path, b"1", OWN, 0).encode())
    conversation.ask(opcodes.SET_DATA, SetDataRequest(path, b"2", 0).encode())
    conversation.ask(
        opcodes.GET_DATA,
        GetDataRequest(path, False).encode(),
        shows=lambda body: GetDataResponse.decode(body).data == b"2",
    )
    conversation.ask(
        opcodes.WHO_AM_I,
        b"",
        shows=lambda body: "user" in [info.user for info in WhoAmIResponse.decode(body).client_info or ()],
    )
    conversation.delete()


def _fail_a_multi(conversation: Conversation) -> None:
    path = conversation.path
    request = MultiRequest(
        [
            (opcodes.CREATE, CreateRequest(f"{path}/a", b"", OPEN, 0)),
            (opcodes.SET_DATA, SetDataRequest(path, b"2", 0)),
            (opcodes.CHECK, CheckVersionRequest(path, 7)),
            (opcodes.DELETE, DeleteRequest(path, -1)),
        ]
    )

    def codes(body: bytes) -> list[int]:
        results = [result for _, result in MultiResponse.decode(body).results]
        return [result.err for result in results if isinstance(result, ErrorResponse)]

    conversation.create()
    conversation.ask(
        opcodes.MULTI, request.encode(), shows=lambda body: codes(body) == [OK, OK, BAD_VERSION, RUNTIME_INCONSISTENCY]
    )
    conversation.ask(opcodes.EXISTS, ExistsRequest(f"{path}/a", False).encode(), NO_NODE)
    conversation.delete(version=0)


def _use_a_multi(conversation: Conversation) -> None:
    path = conversation.path
    writes = MultiRequest(
        [
            (opcodes.CREATE, CreateRequest(path, b"1", OPEN, 0)),
            (opcodes.CREATE2, CreateRequest(f"{path}/a", b"", OPEN, 0)),
            (opcodes.CREATE_CONTAINER, CreateRequest(f"{path}/c", b"", OPEN, CONTAINER)),
            (opcodes.CREATE_TTL, CreateTTLRequest(f"{path}/t", b"", OPEN, TTL, TTL_MS_MAX)),
            (opcodes.SET_DATA, SetDataRequest(path, b"2", 0)),
            (opcodes.CHECK, CheckVersionRequest(path, 1)),
            (opcodes.DELETE, DeleteRequest(f"{path}/a", 0)),
            (opcodes.CREATE, CreateRequest(f"{path}/s-", b"", OPEN, SEQUENTIAL)),
        ]
    )
    checks = MultiRequest([(opcodes.CHECK, CheckVersionRequest(path, 1))])
    reads = MultiReadRequest(
        [(opcodes.GET_DATA, GetDataRequest(path, False)), (opcodes.GET_CHILDREN, GetChildrenRequest(path, False))]
    )

    def shows_data(body: bytes) -> bool:
        _, first = MultiResponse.decode(body).results[0]
        return isinstance(first, GetDataResponse) and first.data == b"2"

    def shows_children(body: bytes) -> bool:
        return sorted(GetChildren2Response.decode(body).children or (), key=str) == ["c", "s-0000000003", "t"]

    conversation.ask(opcodes.MULTI, writes.encode())
    conversation.ask(opcodes.MULTI, checks.encode())
    conversation.ask(opcodes.MULTI_READ, reads.encode(), shows=shows_data)
    conversation.ask(opcodes.GET_CHILDREN2, GetChildren2Request(path, False).encode(), shows=shows_children)


def _provoke_errors(conversation: Conversation) -> None:
    path = conversation.path
    conversation.create()
    conversation.create(code=NODE_EXISTS)
    conversation.create("/x/y", NO_NODE)
    conversation.create("/", BAD_ARGUMENTS)
    conversation.create("/flags", BAD_ARGUMENTS, flags=99)
    conversation.create("/e", flags=EPHEMERAL)
    conversation.create("/e/x", NO_CHILDREN_FOR_EPHEMERALS)
    conversation.delete(code=NOT_EMPTY)
    conversation.delete("/x", NO_NODE)
    conversation.ask(opcodes.CREATE, CreateRequest(None, b"", OPEN, 0).encode(), MARSHALLING_ERROR)
    conversation.ask(opcodes.DELETE, DeleteRequest(None, -1).encode(), MARSHALLING_ERROR)
    conversation.ask(opcodes.DELETE, DeleteRequest("none", -1).encode(), BAD_ARGUMENTS)
    conversation.ask(opcodes.DELETE, DeleteRequest(f"{path}/none/none", -1).encode(), NO_NODE)
    conversation.ask(opcodes.SET_DATA, SetDataRequest("none", b"2", -1).encode(), BAD_ARGUMENTS)
    conversation.ask(opcodes.CREATE_TTL, CreateTTLRequest(f"{path}/t", b"", OPEN, TTL, 0).encode(), BAD_ARGUMENTS)
    conversation.ask(opcodes.SET_DATA, SetDataRequest(path, b"2", 5).encode(), BAD_VERSION)
    conversation.ask(opcodes.SET_DATA, SetDataRequest(f"{path}/x", b"2", -1).encode(), NO_NODE)
    conversation.ask(
        opcodes.GET_EPHEMERALS,
        GetEphemeralsRequest(path).encode(),
        shows=lambda body: GetEphemeralsResponse.decode(body).ephemerals == [f"{path}/e"],
    )
    conversation.ask(
        opcodes.GET_ALL_CHILDREN_NUMBER,
        GetAllChildrenNumberRequest(path).encode(),
        shows=lambda body: GetAllChildrenNumberResponse.decode(body).total_number == 1,
    )
    conversation.delete("/e")
    conversation.delete()


def _leave_nodes_to_the_server(conversation: Conversation) -> None:
    """Creates an emptied container and a short-lived TTL znode, which the server must later delete by itself."""
    path = conversation.path
    conversation.ask(opcodes.CREATE_CONTAINER, CreateRequest(path, b"", OPEN, CONTAINER).encode())
    conversation.create("/a")
    conversation.delete("/a")
    conversation.ask(opcodes.CREATE_TTL, CreateTTLRequest(f"{path}-t", b"", OPEN, TTL, 1).encode())


def _watch_one_znode(conversation: Conversation) -> None:
    """Creates and deletes one znode that has exists, data, persistent and recursive watches."""
    client, path = conversation.client, conversation.path
    client.exists(path, True)
    client.add_watch(path, False)
    client.create_ephemeral(path, b"")
    client.get(path, True)
    client.add_watch(path, True)
    conversation.ask(opcodes.CHECK_WATCHES, CheckWatchesRequest(path, ANY_WATCH).encode())
    client.delete(path)
    client.remove_watches(path)
    conversation.ask(opcodes.CHECK_WATCHES, CheckWatchesRequest(path, ANY_WATCH).encode(), NO_WATCHER)


def _send_an_unknown_opcode(conversation: Conversation) -> None:
    """Sends an unknown opcode, after which the server closes the connection."""

    def check_reply(code: int, body: bytes) -> None:
        require(code in (UNIMPLEMENTED, *UNDECIDED), f"an unknown opcode was answered with {code}")

    conversation.client.ask(UNKNOWN_OPCODE, conversation.path, b"", check_reply)


class _FourLetterWord(asyncio.Protocol):
    """Sends a four-letter word on a new connection. The answer must be complete, or absent if the server stops."""

    def __init__(self, word: bytes) -> None:
        self._word: Final = word
        self._answer = b""

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        cast(asyncio.Transport, transport).write(self._word + bytes(8))

    def data_received(self, data: bytes) -> None:
        self._answer += data

    def connection_lost(self, exc: Exception | None) -> None:
        if exc is None and self._answer:
            lines = self._answer.splitlines()
            is_right = self._word not in FORMS or all(line.startswith(FORMS[self._word]) for line in lines)
            require(is_right, f"{self._word!r} was answered with {self._answer!r}")


class Conversations:
    """Starts scripted request sequences at random.

    It uses its own random generator, so that the other random choices of a seed stay the same.
    """

    def __init__(self, seed: int, network: Connector) -> None:
        self._rng: Final = Random(f"conversations of {seed}")
        self._network: Final = network
        self._number = 0
        self._kinds: Final[list[Callable[[Conversation], None]]] = [
            _use_acls,
            _use_an_identity,
            _fail_a_multi,
            _use_a_multi,
            _provoke_errors,
            _leave_nodes_to_the_server,
            _watch_one_znode,
            _watch_one_znode,
            _send_an_unknown_opcode,
            self._toggle_a_shared_watch,
            self._toggle_a_shared_watch,
            self._send_four_letter_words,
            self._send_four_letter_words,
        ]

    def create_znodes(self, client: SimClient) -> None:
        """Creates the znode below which all scripted request sequences work."""
        client.create("/own", b"")

    def maybe_begin(self, client: SimClient) -> None:
        """Starts a scripted request sequence on the client, with the probability `SHARE`."""
        if self._rng.random() < SHARE and client.session is not None:
            self._number += 1
            self._rng.choice(self._kinds)(Conversation(client, f"/own/{client.name}-{self._number}"))

    def _toggle_a_shared_watch(self, conversation: Conversation) -> None:
        client, path = conversation.client, self._rng.choice(("/e", "/q", "/r0"))
        if any(path in paths for paths in client.persistent_watches.values()):
            client.remove_watches(path)
        else:
            client.add_watch(path, self._rng.random() < 0.5)

    def _send_four_letter_words(self, conversation: Conversation) -> None:
        for word in (b"mntr", *self._rng.sample(sorted(FOUR_LETTER_WORDS), 4)):
            self._network.connect("monitoring", conversation.client.port, _FourLetterWord(word))
