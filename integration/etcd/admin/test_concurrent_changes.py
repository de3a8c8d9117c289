"""Revokes permissions during writes, which must then be refused (etcd's V3AuthOldRevConcurrent)."""

from __future__ import annotations

import threading
import time

import grpc

from etcdcore.pb import auth_pb2 as auth
from etcdcore.pb import rpc_pb2 as pb
from integration.etcd.admin.recorder import PATHS, Recorder
from integration.peers.etcd import EtcdServer

WRITERS = 6
ROUNDS = 15
READ_WRITE = 2
EXPECTED_ERRORS = {"etcdserver: permission denied", "etcdserver: revision of auth store is old"}


class Writer(threading.Thread):
    """Puts in a loop, and records the start and end time of each accepted put."""

    def __init__(self, server: EtcdServer, token: str, number: int) -> None:
        super().__init__(name=f"writer {number}", daemon=True)
        self.accepted: list[tuple[float, float]] = []
        self.errors: list[str] = []
        self.stop = threading.Event()
        self._key = b"a%d" % number
        self._channel = server.channel()
        self._put = self._channel.unary_unary(PATHS["Put"])
        self._metadata = (("token", token),)

    def run(self) -> None:
        request = pb.PutRequest(key=self._key).SerializeToString()
        while not self.stop.is_set():
            begun = time.monotonic()
            try:
                self._put(request, metadata=self._metadata, timeout=60)
                self.accepted.append((begun, time.monotonic()))
            except grpc.RpcError as error:
                self.errors.append(error.details())
        self._channel.close()


def test_a_write_that_starts_after_its_permission_was_revoked_is_refused(etcd: EtcdServer) -> None:
    to = Recorder(etcd)
    to.role("r", (READ_WRITE, b"a", b"b"))
    to.user("u", "secret", "r")
    to.enable_auth()
    root = to.token
    to.login("u", "secret")
    writers = [Writer(etcd, to.token, number) for number in range(WRITERS)]
    to.token = root
    for writer in writers:
        writer.start()
    forbidden: list[tuple[float, float]] = []
    for _ in range(ROUNDS):
        time.sleep(0.05)
        revoke = pb.AuthRoleRevokePermissionRequest(role="r", key=b"a", range_end=b"b")
        to.ask("RoleRevokePermission", revoke, pb.AuthRoleRevokePermissionResponse)
        revoked = time.monotonic()
        time.sleep(0.05)
        begun = time.monotonic()
        to.permit("r", READ_WRITE, b"a", b"b")
        forbidden.append((revoked, begun))
    for writer in writers:
        writer.stop.set()
    for writer in writers:
        writer.join(60)
    assert all(" -> header" in line for line in to.lines[-2 * ROUNDS :]), to.lines[-2 * ROUNDS :]
    to.close()
    accepted = [put for writer in writers for put in writer.accepted]
    assert len(accepted) > ROUNDS
    wrong = [put for put in accepted if any(revoked < put[0] and put[1] < until for revoked, until in forbidden)]
    assert wrong == []
    assert {error for writer in writers for error in writer.errors} <= EXPECTED_ERRORS
    assert any(writer.errors for writer in writers)


def test_an_unknown_permission_type_is_stored_and_allows_nothing(etcd: EtcdServer) -> None:
    to = Recorder(etcd)
    to.role("r")
    permission = auth.Permission(key=b"a")
    permission.permType = 7
    grant = pb.AuthRoleGrantPermissionRequest(name="r", perm=permission)
    to.ask("RoleGrantPermission", grant, pb.AuthRoleGrantPermissionResponse)
    assert " -> header" in to.lines[-1]
    to.user("u", "secret", "r")
    to.enable_auth()
    to.login("u", "secret")
    to.get(b"a")
    to.put(b"a")
    assert [line.split(" -> ")[1] for line in to.lines[-2:]] == ["PERMISSION_DENIED etcdserver: permission denied"] * 2
    to.close()
