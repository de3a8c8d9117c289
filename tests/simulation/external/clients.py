"""Scripted clients for the tests of several servers."""

from pathlib import Path

from tests.simulation.external.world import ExternalWorld
from tests.simulation.harness.zookeeper.client import OPEN
from tests.simulation.harness.zookeeper.peer import Peer
from zkbridge import opcodes
from zkbridge.jute.multi import MultiOperation, MultiRequest
from zkbridge.jute.records import CheckVersionRequest, CreateRequest, DeleteRequest, SetACLRequest, SetDataRequest

EPHEMERAL = 1
SEQUENTIAL = 2
EPHEMERAL_SEQUENTIAL = 3
CONTAINER = 4
PATHS = ("/a", "/b", "/p/a", "/a/child")
COUNTED = "/counted"
WRITES = 250


class Clients:
    """Four clients for each server.

    `done` counts the successful setData requests on the `COUNTED` znode, and `unknown` those with an unknown outcome.
    """

    def __init__(self, world: ExternalWorld) -> None:
        self._world = world
        self._random = world.random
        self._peers = [(bridge, world.open_session(bridge)) for bridge in world.bridges for _ in range(4)]
        self._waiting: dict[tuple[Peer, int], None] = {}
        self.done = 0
        self.unknown = 0

    def write(self) -> None:
        """Makes a random client send a random write."""
        random = self._random
        _, peer = random.choice(self._peers)
        path = random.choice(PATHS)
        act = random.randrange(21)
        if act < 6:
            peer.create(path, random.choice((0, 1, 1)))
        elif act < 8:
            peer.send(opcodes.DELETE, DeleteRequest(path, -1).encode())
        elif act < 13:
            peer.set_data(path)
        elif act < 16:
            self._waiting[peer, peer.set_data(COUNTED)] = None
        elif act < 17:
            peer.send(opcodes.SET_ACL, SetACLRequest(random.choice((path, COUNTED)), OPEN, -1).encode())
        elif act < 18:
            create = CreateRequest(path, b"", OPEN, random.choice((0, 1)))
            replacement = MultiRequest([(opcodes.DELETE, DeleteRequest(path, -1)), (opcodes.CREATE, create)])
            peer.send(opcodes.MULTI, replacement.encode())
        elif act < 20:
            operations = [self._operation() for _ in range(random.randrange(1, 4))]
            peer.send(opcodes.MULTI, MultiRequest(operations).encode())
        else:
            peer.send(opcodes.CLOSE_SESSION)

    def _operation(self) -> tuple[int, MultiOperation]:
        path = self._random.choice(PATHS)
        operations: tuple[tuple[int, MultiOperation], ...] = (
            (opcodes.CREATE, CreateRequest(path, b"", OPEN, 0)),
            (opcodes.DELETE, DeleteRequest(path, -1)),
            (opcodes.SET_DATA, SetDataRequest(path, b"m", -1)),
            (opcodes.CHECK, CheckVersionRequest(path, -1)),
        )
        return self._random.choice(operations)

    def read(self) -> None:
        """Collects all replies, and replaces each client whose connection is closed with a new one."""
        for index, (bridge, peer) in enumerate(self._peers):
            for reply in peer.take():
                if (peer, reply.xid) in self._waiting:
                    del self._waiting[peer, reply.xid]
                    self.done += reply.code == 0
            if peer.transport.is_closed:
                for key in [key for key in self._waiting if key[0] is peer]:
                    del self._waiting[key]
                    self.unknown += 1
                replacement = Peer(bridge)
                replacement.connect()
                self._peers[index] = bridge, replacement

    def all_answered(self) -> bool:
        return not self._waiting


async def start_two_bridges(world: ExternalWorld, folder: Path) -> Clients:
    """Starts two servers, creates the znodes that `Clients` needs, and returns the clients."""
    for _ in range(2):
        await world.start_bridge(folder)
    clients = Clients(world)
    first = world.open_session(world.bridges[0])
    for path in ("/p", COUNTED):
        first.create(path)
    world.settle()
    return clients


def make_due_container(peer: Peer, path: str) -> None:
    peer.send(opcodes.CREATE_CONTAINER, CreateRequest(path, b"", OPEN, CONTAINER).encode())
    peer.create(f"{path}/x")
    peer.delete(f"{path}/x")
