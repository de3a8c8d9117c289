"""Writes, reads and checks the znodes and sessions in the data directories archived from zkbridge releases."""

import base64
import hashlib

from integration.conformance.client import wire
from integration.conformance.client.raw_client import (
    CONTAINER,
    EPHEMERAL,
    EPHEMERAL_SEQUENTIAL,
    SEQUENTIAL,
    RawClient,
    create_body,
    path_watch,
    set_data_body,
    text,
    ttl_body,
    wait_gone,
)

SESSION_TIMEOUT_MS = 600_000
TTL_MAX_MS = (1 << 40) - 1
NO_AUTH = -102
SUPER, OWNER = b"super:test", b"bob:secret"


def digest(secret):
    return secret.partition(b":")[0] + b":" + base64.b64encode(hashlib.sha1(secret).digest())


SUPER_DIGEST = digest(SUPER).decode()


def connected(port, secret=None):
    client = RawClient(port)
    client.connect(SESSION_TIMEOUT_MS)
    if secret:
        client.add_auth("digest", secret)
    client.ok(wire.SYNC, text("/"))
    return client


def write_tree(port):
    """Writes every kind of znode. Returns the ids and passwords of an open session and of a closed one."""
    client = connected(port, OWNER)
    for path in ("/data", "/acl", "/sequence", "/ephemeral", "/held"):
        client.create(path)
    for name, data in (("null", None), ("empty", b""), ("bytes", bytes(range(256))), ("größe 日本", b"x" * 20_000)):
        client.create(f"/data/{name}", data)
    client.create("/data/again", b"1")
    client.delete("/data/again")
    client.create("/data/again", b"2")
    client.set_data("/data/again", b"3")
    client.multi(
        (wire.CREATE, create_body("/data/multi", b"a")),
        (wire.CREATE, create_body("/data/multi/child", b"b")),
        (wire.SET_DATA, set_data_body("/data/multi", b"c")),
    )
    client.create("/acl/digest", b"private", acl=[(31, b"auth", b"")])
    client.create("/acl/changed")
    client.set_acl("/acl/changed", [(1, b"ip", b"127.0.0.0/8"), (31, b"digest", digest(OWNER))])
    for path in [client.create("/sequence/s-", flags=SEQUENTIAL) for _ in range(4)][2:]:
        client.delete(path)
    client.ok(wire.CREATE_CONTAINER, create_body("/held/container", flags=CONTAINER))
    client.create("/held/container/child")
    client.ok(wire.CREATE_TTL, ttl_body("/held/ttl", 3000))
    client.create("/held/ttl/child")
    client.ok(wire.CREATE_TTL, ttl_body("/data/ttl", TTL_MAX_MS))
    client.create("/ephemeral/closed", flags=EPHEMERAL)
    client.close_session()
    client.drop()
    holder = connected(port)
    holder.create("/ephemeral/open", b"e", EPHEMERAL)
    holder.create("/ephemeral/q-", b"e", EPHEMERAL_SEQUENTIAL)
    holder.drop()
    return {name: [one.session_id, one.password.hex()] for name, one in (("open", holder), ("closed", client))}


def read_tree(port):
    """Returns the data, Stat and ACL of every znode by path, in the types of JSON."""
    client = connected(port, SUPER)
    found, paths = {}, ["/"]
    while paths:
        path = paths.pop()
        data, stat = client.get_data(path)
        acl = [[permissions, scheme.decode(), name.decode()] for permissions, scheme, name in client.get_acl(path)[0]]
        found[path] = {"data": None if data is None else data.hex(), "stat": stat._asdict(), "acl": acl}
        paths += [f"{path.rstrip('/')}/{name}" for name in client.children(path)]
    client.close_session()
    client.drop()
    return found


def resumed(port, session):
    """Returns a client of the stored session, or None if the server says that it has expired."""
    client = RawClient(port)
    if client.connect(SESSION_TIMEOUT_MS, session[0], bytes.fromhex(session[1])).timeout_ms > 0:
        return client
    client.drop()
    return None


def exercise_tree(port, tree, sessions):
    """Checks the parts of the restored state that reads alone cannot show. The checks modify the znodes."""
    client, owner = connected(port), connected(port, OWNER)
    assert client.error(wire.GET_DATA, path_watch("/acl/digest")) == NO_AUTH
    assert owner.get_data("/acl/digest")[0] == b"private"

    path, stat = client.create2("/sequence/s-", flags=SEQUENTIAL)
    assert path == "/sequence/s-0000000004"
    assert stat.czxid > max(znode["stat"]["mzxid"] for znode in tree.values())

    assert client.session_id not in (sessions["open"][0], sessions["closed"][0])
    assert resumed(port, sessions["closed"]) is None
    assert resumed(port, [sessions["open"][0], "00" * 16]) is None
    holder = resumed(port, sessions["open"])
    assert len(holder.children("/ephemeral")) == 2
    holder.close_session()
    assert client.children("/ephemeral") == []

    for path in ("/held/container", "/held/ttl"):
        client.delete(f"{path}/child")
        wait_gone(client, path)
    assert client.exists("/data/ttl")
    for one in (client, owner, holder):
        one.drop()
