"""A server without a leader refuses and disconnects clients."""

from pathlib import Path

from tests.unit.etcdcore.member.fakes import on_loop
from tests.unit.zkbridge.server.ensemble.harness import Client, three_bridges
from tests.waiting import until
from zkbridge import opcodes
from zkbridge.errors import NOT_READ_ONLY


@on_loop
async def test_without_a_leader_new_connections_are_refused_before_old_ones_are_closed(tmp_path: Path) -> None:
    """Source: go-zookeeper TestIntegration_NoQuorum, which hung at its first request to the last server of three."""
    async with three_bridges(tmp_path, has_quorum=True, election_ms=1000) as three:
        bridge = three.bridges[three.others()[0]]
        client = Client(bridge)
        await client.open()
        three.members.isolated.update(three.bridges)
        quorum = bridge.mode
        await until(lambda: quorum.ensemble.leader_id == 0)
        waiting, reader = Client(bridge), Client(bridge)
        waiting.connect()
        await until(lambda: waiting.transport.is_closed)
        assert not client.transport.is_closed and not waiting.transport.written
        reader.connect()
        assert reader.transport.is_closed, "a later connect request is refused at once"
        three.members.isolated.clear()
        await until(lambda: not bridge.mode.state.availability.new_connections_reason)
        await Client(bridge).open()
        assert not client.transport.is_closed


@on_loop
async def test_without_a_leader_only_read_only_clients_are_served(tmp_path: Path) -> None:
    async with three_bridges(tmp_path, has_quorum=True) as three:
        name, other = three.others()
        bridge = three.bridges[name]
        elsewhere, client = Client(three.bridges[other]), Client(bridge)
        await elsewhere.open()
        await client.open()
        client.create("/x")
        await client.answers(1)
        three.members.isolated.add(name)
        await until(lambda: client.transport.is_closed)
        refused = Client(bridge)
        refused.connect()
        assert refused.transport.is_closed and not refused.transport.written
        for session_id, password in ((0, bytes(16)), (client.session_id, client.password)):
            reader = Client(bridge)
            reader.is_read_only = True
            await reader.open(session_id, password)
            reader.get_data("/x")
            reader.set_data("/x")
            reader.send(opcodes.SYNC, bytes(4))
            assert [reply.code for reply in await reader.answers(3)] == [0, NOT_READ_ONLY, NOT_READ_ONLY]
        assert reader.session_id == client.session_id
        elsewhere.set_data("/x", b"", 0)
        assert [reply.code for reply in await elsewhere.answers(1)] == [0], "the majority keeps serving its clients"
        three.members.isolated.clear()
        await until(lambda: reader.transport.is_closed)
        again = Client(bridge)
        await again.open(client.session_id, client.password)
        again.set_data("/x", b"", 1)
        assert [reply.code for reply in await again.answers(1)] == [0]
