"""Tests `zkbridge serve --etcd-addr`, which makes a zkbridge server also serve etcd's API on the same data."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import ConnectionLoss, NoNodeError, SessionExpiredError

from etcdcore.client import Client, connect
from integration.conformance.client.raw_client import RawClient
from integration.peers.etcd import Etcdctl, OurEtcd
from integration.peers.process import free_port
from tests.waiting import wait_until
from zkbridge.keyspace.records import encode_children, encode_session, encode_znode
from zkbridge.testing import RunningServer, ServerDidNotStart
from zkbridge.tree.acl import AclEntry

TIMEOUT_S = 120.0


class Bridge:
    """A zkbridge server with a ZooKeeper port and an etcd port, and a connected kazoo client."""

    def __init__(self, folder: Path) -> None:
        self.etcd_addr = f"127.0.0.1:{free_port()}"
        # Ticks are short, but sessions are long enough to survive a pause of the machine.
        flags = {"etcd-addr": self.etcd_addr, "tick-time": "200", "max-session-timeout": "30000"}
        self.server = RunningServer(folder, flags)
        self.server.start()
        self.kazoo = self.new_kazoo()

    def new_kazoo(self) -> KazooClient:
        kazoo = KazooClient(self.server.hosts, timeout=20.0)
        kazoo.start(timeout=TIMEOUT_S)
        return kazoo

    def etcd(self, scenario: Callable[[Client], Awaitable[None]]) -> None:
        async def act() -> None:
            async with asyncio.timeout(TIMEOUT_S), connect(self.etcd_addr) as client:
                await scenario(client)

        asyncio.run(act())


@pytest.fixture
def bridge(tmp_path: Path) -> Iterator[Bridge]:
    bridge = Bridge(tmp_path)
    try:
        yield bridge
    finally:
        bridge.kazoo.stop()
        bridge.kazoo.close()
        bridge.server.stop()


def _still_serves(bridge: Bridge) -> None:
    """Checks that a new client can write and read."""
    kazoo = bridge.new_kazoo()
    try:
        path = f"/after-{time.monotonic_ns()}"
        kazoo.create(path, b"1")
        assert kazoo.get(path)[0] == b"1"
    finally:
        kazoo.stop()
        kazoo.close()


def test_etcd_clients_see_znodes_as_keys_and_their_changes_as_events(bridge: Bridge) -> None:
    bridge.kazoo.create("/app", b"hello")

    async def scenario(client: Client) -> None:
        found = await client.get("/zk/n/app")
        assert found.count == 1 and b"hello" in found.kvs[0].value
        stat = bridge.kazoo.get("/app")[1]
        assert (stat.czxid, stat.mzxid) == (found.kvs[0].create_revision, found.kvs[0].mod_revision)
        async with client.watch("/zk/n/app", prefix=True) as watch:
            bridge.kazoo.set("/app", b"again")
            events = (await anext(watch)).events
            assert b"again" in events[0].kv.value
            assert events[0].kv.mod_revision == bridge.kazoo.get("/app")[1].mzxid

    bridge.etcd(scenario)
    assert "/zk/n/app" in Etcdctl(bridge.etcd_addr)("get", "/zk/", "--prefix", "--keys-only")


def test_foreign_keys_move_the_zxid_and_nothing_else(bridge: Bridge) -> None:
    before = bridge.kazoo.create("/a", b"", include_data=True)[1].czxid

    async def scenario(client: Client) -> None:
        for number in range(50):
            await client.put(f"elsewhere/{number}", "x")
        assert (await client.delete("elsewhere/", prefix=True)).deleted == 50

    bridge.etcd(scenario)
    after = bridge.kazoo.create("/b", b"", include_data=True)[1].czxid
    assert after == before + 52
    assert set(bridge.kazoo.get_children("/")) == {"a", "b", "zookeeper"}


def test_a_foreign_delete_of_a_session_key_ends_only_that_session(bridge: Bridge) -> None:
    victim = bridge.new_kazoo()
    victim.create("/mine", b"", ephemeral=True)
    session = f"/zk/s{victim.client_id[0] & 0xFFFFFFFFFFFFFFFF:016x}"

    async def scenario(client: Client) -> None:
        assert (await client.delete(session)).deleted == 1

    bridge.etcd(scenario)
    bridge.kazoo.create("/goes-on", b"")
    with pytest.raises((SessionExpiredError, ConnectionLoss)):
        victim.create("/too-late", b"")
    victim.stop()
    victim.close()
    _still_serves(bridge)


def test_a_foreign_revocation_of_a_sessions_lease_deletes_its_ephemerals(bridge: Bridge) -> None:
    victim = bridge.new_kazoo()
    victim.create("/mine", b"", ephemeral=True)
    lease_id = victim.client_id[0]

    async def scenario(client: Client) -> None:
        await client.lease_revoke(lease_id)

    bridge.etcd(scenario)
    wait_until(lambda: bridge.kazoo.exists("/mine") is None)
    victim.stop()
    victim.close()
    _still_serves(bridge)


@pytest.mark.parametrize("key", ["/zk/w", "/zk/format", "/zk/n/parent", "/zk/c/parent", "/zk/n/parent/child"])
def test_the_server_survives_a_foreign_delete_of_a_tree_key(bridge: Bridge, key: str) -> None:
    bridge.kazoo.create("/parent", b"")
    bridge.kazoo.create("/parent/child", b"")

    async def scenario(client: Client) -> None:
        assert (await client.delete(key)).deleted == 1

    bridge.etcd(scenario)
    if key == "/zk/n/parent/child":
        with pytest.raises(NoNodeError):
            bridge.kazoo.get("/parent/child")
    _still_serves(bridge)


def test_invalid_foreign_writes_are_ignored_and_the_next_write_repairs_the_key(bridge: Bridge) -> None:
    bridge.kazoo.create("/a", b"good")
    bridge.kazoo.create("/a/b", b"")

    async def scenario(client: Client) -> None:
        for key in (
            "n/a",
            "n/x",
            "n/no/parent",
            "nonsense",
            "n",
            "c/a",
            "c/none",
            "s0",
            "s" + "0" * 15 + "g",
            "n/\x00",
        ):
            await client.put(f"/zk/{key}", b"\xff\xfe garbage")
        await client.put("/zk/n/no/other", b"")
        await client.put(b"/zk/n/\xff", b"")
        await client.delete("/zk/n/a")

    bridge.etcd(scenario)
    assert bridge.kazoo.get("/a")[0] == b"good"
    bridge.kazoo.set("/a", b"repaired")
    _still_serves(bridge)
    assert bridge.kazoo.get_children("/a") == ["b"]
    log = bridge.server.log_path.read_text()
    assert "foreign_write_ignored" in log and "no parent" in log


def test_a_start_fails_on_a_bad_key_and_succeeds_after_etcdcore_deletes_it(bridge: Bridge, tmp_path: Path) -> None:
    bridge.kazoo.create("/a", b"good")

    async def scenario(client: Client) -> None:
        await client.put("/zk/n/bad", b"\xff\xfe garbage")

    bridge.etcd(scenario)
    bridge.kazoo.stop()
    bridge.server.stop()
    with pytest.raises(ServerDidNotStart, match=r"/zk/n/bad.*etcdcore"):
        bridge.server.start()
    with OurEtcd(tmp_path / "etcd", data_dir=bridge.server.data_dir) as etcd:
        assert Etcdctl.of(etcd)("del", "/zk/n/bad").strip() == "1"
        etcd.stop()
    bridge.server.start()
    again = bridge.new_kazoo()
    assert again.get("/a")[0] == b"good"
    again.stop()
    again.close()


def test_etcd_clients_and_kazoo_work_side_by_side(bridge: Bridge) -> None:
    """Both clients write concurrently. Each sees all its own writes, and the zxids follow the order of creation."""

    async def scenario(client: Client) -> None:
        async def foreign() -> None:
            for number in range(200):
                await client.put(f"other/{number}", str(number))

        async def own() -> None:
            for number in range(200):
                await asyncio.to_thread(bridge.kazoo.create, f"/k{number}", b"")

        async with asyncio.TaskGroup() as group:
            group.create_task(foreign())
            group.create_task(own())
        assert (await client.get("other/", prefix=True)).count == 200

    bridge.etcd(scenario)
    stats = [bridge.kazoo.exists(f"/k{number}") for number in range(200)]
    zxids = [stat.czxid for stat in stats if stat is not None]
    assert len(zxids) == 200 and zxids == sorted(zxids)


def test_every_field_that_a_foreign_put_changes_is_the_same_before_and_after_a_restart(bridge: Bridge) -> None:
    """An etcd client overwrites the keys that store a znode's ACL, versions, times, owner and child counter.

    The client also overwrites a session's password.
    """
    bridge.kazoo.create("/a", b"data")
    bridge.kazoo.create("/a/child", b"")
    owner = RawClient(int(bridge.server.hosts.rpartition(":")[2]))
    session_id = owner.connect(30_000).session_id
    events: list[str] = []
    bridge.kazoo.get("/a", watch=lambda event: events.append(event.type))
    acl = (AclEntry(1, "digest", "user:hash"), AclEntry(17, "world", "anyone"))

    async def scenario(client: Client) -> None:
        await client.put("/zk/n/a", encode_znode(11, 12, 5, b"data", 7, 0, acl))
        await client.put("/zk/n/a/child", encode_znode(13, 14, 0, b"mine", 0, session_id))
        await client.put("/zk/c/a", encode_children(40))
        await client.put(f"/zk/s{session_id:016x}", encode_session(b"n" * 16, 4_000, ""))

    bridge.etcd(scenario)
    wait_until(lambda: bridge.kazoo.get_acls("/a")[1].cversion == 79)
    before = _image(bridge.kazoo)
    stat = bridge.kazoo.get_acls("/a")[1]
    assert (stat.ctime, stat.mtime, stat.version, stat.aversion) == (11, 12, 5, 7)
    assert bridge.kazoo.exists("/a/child").ephemeralOwner == session_id
    wait_until(lambda: events == ["CHANGED"])
    bridge.kazoo.stop()
    bridge.kazoo.close()
    bridge.server.stop()
    bridge.server.start()
    bridge.kazoo = bridge.new_kazoo()
    assert _image(bridge.kazoo) == before
    again = RawClient(owner.port)
    assert again.connect(4_000, session_id, b"n" * 16).session_id == session_id
    again.close_session()
    assert bridge.kazoo.exists("/a/child") is None
    owner.drop()
    again.drop()


def _image(kazoo: KazooClient) -> dict[str, tuple[object, object]]:
    found: dict[str, tuple[object, object]] = {}
    for path in ("/a", "/a/child"):
        if kazoo.exists(path) is not None:
            acls, stat = kazoo.get_acls(path)
            found[path] = ([(acl.perms, acl.id.scheme, acl.id.id) for acl in acls], stat)
    return found


def test_the_limit_on_responses_is_set_by_the_flag_that_the_refusal_names(tmp_path: Path) -> None:
    address = f"127.0.0.1:{free_port()}"
    server = RunningServer(tmp_path, {"etcd-addr": address, "max-response-bytes": str(1 << 20)})
    server.start()
    try:
        etcdctl = Etcdctl(address)
        for number in range(3):
            etcdctl("put", f"large/{number}", stdin="x" * 400_000)
        assert etcdctl("get", "large/0", "--print-value-only").strip() == "x" * 400_000
        assert "raise --max-response-bytes" in etcdctl.run("get", "large/", "--prefix").errors
    finally:
        server.stop()
