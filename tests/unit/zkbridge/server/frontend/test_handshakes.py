"""Connect requests are rate-limited during a reconnect storm."""

from pathlib import Path

from tests.simulation.bridge.world import World, run_world
from tests.simulation.harness.zookeeper.peer import Peer
from tests.waiting import until
from zkbridge.server.frontend.handshakes import BURST_MAX, SLICE_MAX


def storm(world: World, count: int) -> list[Peer]:
    """Sends `count` connect requests in one event-loop iteration, each from another host."""
    peers = [Peer(world.bridge, f"127.0.1.{number}") for number in range(count)]
    for peer in peers:
        peer.connect()
    return peers


async def wait_for_session(world: World, peer: Peer) -> None:
    def has_session() -> bool:
        world.backend.apply_all()
        return peer.client.session is not None

    await until(has_session)


def test_a_connected_client_writes_during_the_storm_and_all_others_connect(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        connected = world.open_session()
        peers = storm(world, BURST_MAX + 3 * SLICE_MAX)
        xid = connected.create("/a")
        world.backend.apply_all()
        assert connected.codes() == [(xid, 0)]
        assert len(world.bridge.replica.sessions) == BURST_MAX
        await wait_for_session(world, peers[-1])
        assert list(world.bridge.replica.sessions)[1:] == [peer.client.session_id for peer in peers]

    run_world(script, tmp_path)


def test_a_waiting_client_may_disconnect_be_refused_or_send_requests(tmp_path: Path) -> None:
    async def script(world: World) -> None:
        *_, gone, aborted = storm(world, BURST_MAX + 2)
        gone.client.connection_lost(None)
        aborted.client.abort()
        refused, eager = Peer(world.bridge), Peer(world.bridge)
        refused.connect(last_zxid=1 << 40)
        eager.connect()
        xid = eager.get_data("/")
        await wait_for_session(world, eager)
        assert eager.codes() == [(xid, 0)]
        assert refused.transport.is_closed and not refused.transport.written
        assert len(world.bridge.replica.sessions) == BURST_MAX + 1

    run_world(script, tmp_path)
