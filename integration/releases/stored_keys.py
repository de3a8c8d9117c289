"""Writes, reads and checks the etcd keys, history, leases and users in the data directories archived from releases.

The client uses JSON over HTTP, so that the build under test never decodes its own responses.
"""

import base64
import http.client
import json
from contextlib import closing

import pytest

LEASE_IDS = (4711, 4712)
ALL_KEYS = {"key": base64.b64encode(b"k/").decode(), "range_end": base64.b64encode(b"k0").decode()}


class Refused(Exception):
    """The server answered with an error."""


def b64(data):
    return base64.b64encode(data).decode()


def request(port, method, path, body=None, token=""):
    with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        connection.request(method, path, body, {"Authorization": token} if token else {})
        response = connection.getresponse()
        return response.status, response.read().decode()


def is_healthy(port):
    try:
        return request(port, "GET", "/health")[0] == 200
    except OSError:
        return False


class Gateway:
    """A client of etcd's JSON gateway. If it is given a user name, it logs in with the password `NAME-secret`."""

    def __init__(self, port, user=""):
        self.port = port
        self.token = ""
        self.header = {}
        if user:
            self.token = self.call("auth/authenticate", name=user, password=f"{user}-secret")["token"]

    def call(self, path, **fields):
        """Sends a request. Saves the response's header in `self.header`, and returns the rest. Raises Refused."""
        status, text = request(self.port, "POST", f"/v3/{path}", json.dumps(fields), self.token)
        if status != 200:
            raise Refused(text)
        response = json.loads(text)
        self.header = response.pop("header", {})
        return response

    def put(self, key, value, lease_id=0):
        """Returns the revision of the write."""
        self.call("kv/put", key=b64(key), value=b64(value), lease=lease_id)
        return int(self.header["revision"])


def write_keys(port):
    """Writes keys, leases and users, and enables authentication.

    Returns revisions at which the keys can be read. The history before the first of these revisions is compacted.
    """
    etcd = Gateway(port)
    etcd.put(b"k/compacted", b"0")
    revisions = [etcd.put(b"k/history", b"%d" % number) for number in range(3)]
    etcd.call("kv/compaction", revision=revisions[0], physical=True)
    for lease_id in LEASE_IDS:
        etcd.call("lease/grant", ID=lease_id, TTL=3600)
    revisions.append(etcd.put(b"k/\x00\xff\n", b""))
    revisions.append(etcd.put(b"k/deleted", b"x"))
    etcd.call("kv/deleterange", key=b64(b"k/deleted"))
    revisions.append(etcd.put(b"k/leased", bytes(range(256)), LEASE_IDS[0]))
    for name in ("root", "ann"):
        etcd.call("auth/user/add", name=name, password=f"{name}-secret")
        etcd.call("auth/role/add", name=name)
        etcd.call("auth/user/grant", user=name, role=name)
    etcd.call("auth/role/grant", name="ann", perm={"permType": "READ", **ALL_KEYS})
    etcd.call("auth/enable")
    return revisions


def read_keys(port, revisions):
    """Returns the keys, leases, users, roles and members as one member reports them."""
    etcd = Gateway(port, "root")
    found = {
        f"revision {revision}": etcd.call("kv/range", revision=revision, **ALL_KEYS) for revision in (0, *revisions)
    }
    found["ids"] = [etcd.header["cluster_id"], etcd.header["member_id"]]
    for lease_id in LEASE_IDS:
        lease = etcd.call("lease/timetolive", ID=lease_id, keys=True)
        found[f"lease {lease_id}"] = lease | {"TTL": int(lease["TTL"]) > 0}
    found["auth"] = etcd.call("auth/status")
    for name in etcd.call("auth/user/list")["users"]:
        found[f"user {name}"] = etcd.call("auth/user/get", name=name)
    for name in etcd.call("auth/role/list")["roles"]:
        found[f"role {name}"] = etcd.call("auth/role/get", role=name)
    found["members"] = {one["ID"]: one["peerURLs"] for one in etcd.call("cluster/member/list")["members"]}
    return found


def exercise_keys(port, revisions):
    """Checks the parts of the restored state that reads alone cannot show. The checks modify the keys."""
    root, ann = Gateway(port, "root"), Gateway(port, "ann")
    with pytest.raises(Refused, match="compacted"):
        root.call("kv/range", revision=revisions[0] - 1, **ALL_KEYS)
    with pytest.raises(Refused, match="user name is empty"):
        Gateway(port).call("kv/range", **ALL_KEYS)
    with pytest.raises(Refused, match="permission denied"):
        ann.put(b"k/new", b"")
    assert root.put(b"k/new", b"") > revisions[-1]
    assert ann.call("kv/range", key=b64(b"k/leased"))["count"] == "1"
    root.call("lease/revoke", ID=LEASE_IDS[0])
    assert ann.call("kv/range", key=b64(b"k/leased")) == {}
