"""Clients of two bridges write the same few znodes and close their sessions, while some etcd responses are lost."""

from pathlib import Path

import pytest

from tests.scale import scaled
from tests.simulation.bridge.world import OPEN, Peer
from tests.simulation.external.world import SharedWorld, run_shared
from zkbridge import opcodes
from zkbridge.jute.multi import MultiOperation, MultiRequest
from zkbridge.jute.records import CheckVersionRequest, CreateRequest, DeleteRequest, SetACLRequest, SetDataRequest

SEEDS = range(scaled(20))
PATHS = ("/a", "/b", "/p/a", "/a/child")
COUNTED = "/counted"
WRITES = 250


class Clients:
    """Four clients for each bridge. `done` and `unknown` count the sets of the `COUNTED` znode by their outcome."""

    def __init__(self, world: SharedWorld) -> None:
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
                newcomer = Peer(bridge)
                newcomer.connect()
                self._peers[index] = bridge, newcomer

    def all_answered(self) -> bool:
        return not self._waiting


@pytest.mark.parametrize("loses_answers", [False, True])
@pytest.mark.parametrize("seed", SEEDS)
def test_every_write_is_answered_and_takes_effect_once(tmp_path: Path, seed: int, loses_answers: bool) -> None:
    async def script(world: SharedWorld) -> None:
        for _ in range(2):
            await world.start_bridge(tmp_path)
        clients = Clients(world)
        first = world.open_session(world.bridges[0])
        for path in ("/p", COUNTED):
            first.create(path)
        world.settle()
        for _ in range(WRITES):
            clients.write()
            for _ in range(world.random.randrange(4)):
                world.step()
            if loses_answers and world.random.random() < 0.05:
                world.random.choice(world.backends).lose_answer()
            clients.read()
        world.settle()
        clients.read()
        world.settle()
        assert clients.all_answered()
        version = world.bridges[0].replica.znodes[COUNTED].version
        assert clients.done <= version <= clients.done + clients.unknown
        assert clients.done > 0
        assert not any(backend.reload_count for backend in world.backends)

    run_shared(script, seed)
