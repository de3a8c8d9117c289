"""Tests the member list that a reconfig requests, and how /zookeeper/config shows that list on every server."""

import pytest

from zkbridge.backend.interface import StoreEvent
from zkbridge.errors import BAD_ARGUMENTS, BAD_VERSION, MARSHALLING_ERROR, NO_AUTH
from zkbridge.jute.records import ReconfigRequest
from zkbridge.keyspace.changes import changes_from_events
from zkbridge.keyspace.keys import Keyspace
from zkbridge.keyspace.replacement import Replacement
from zkbridge.plan.plan import Plan, PlanContext, encode_answer
from zkbridge.plan.reconfig import ConfigRefused, plan_reconfig, read_config, validate_reconfig
from zkbridge.protocol.server_lines import Membership
from zkbridge.tree.acl import Credentials
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.paths import CONFIG_PATH
from zkbridge.tree.replica import Replica

THREE = "".join(f"server.{number}=h{number}:2888:3888:participant;0.0.0.0:2181\n" for number in (1, 2, 3))
SUPER = Credentials(is_super=True)


def replica_of_three(version: int = 5) -> Replica:
    replica = Replica()
    replica.show_config(f"{THREE}version={version:x}".encode(), version, 0)
    return replica


def validate(request: ReconfigRequest, credentials: Credentials = SUPER) -> list[int]:
    config = replica_of_three().znodes[CONFIG_PATH]
    return [line.server_id for line in validate_reconfig(request, config, credentials, 2)]


def test_servers_join_and_leave_or_are_replaced_by_a_full_list() -> None:
    assert validate(ReconfigRequest("server.4=h4:1:2:observer;3", "1", None, 5)) == [2, 3, 4]
    assert validate(ReconfigRequest("server.3=h3:2888:3888;9", None, None, -1)) == [1, 2, 3], (
        "another line for server 3"
    )
    assert validate(ReconfigRequest(None, None, "server.7=a:1:2;3,server.8=b:1:2;3", -1)) == [7, 8]


@pytest.mark.parametrize(
    ("request_", "credentials", "code"),
    [
        (ReconfigRequest("garbage", None, None, 4), Credentials(), BAD_VERSION),
        (ReconfigRequest("garbage", None, None, -1), Credentials(), BAD_ARGUMENTS),
        (ReconfigRequest("server.4=h4:1:2", None, None, -1), SUPER, BAD_ARGUMENTS),
        (ReconfigRequest("server.4=h3:3888:9;1", None, None, -1), SUPER, BAD_ARGUMENTS),
        (ReconfigRequest(None, "1,2", None, -1), SUPER, BAD_ARGUMENTS),
        (ReconfigRequest(None, "one", None, -1), SUPER, MARSHALLING_ERROR),
        (ReconfigRequest(None, "1", None, -1), Credentials(), NO_AUTH),
    ],
)
def test_refusals_come_in_zookeeper_s_order(request_: ReconfigRequest, credentials: Credentials, code: int) -> None:
    with pytest.raises(ConfigRefused) as caught:
        validate(request_, credentials)
    assert caught.value.code == code


def test_the_record_ends_with_the_revision_that_put_it() -> None:
    replica = replica_of_three()
    context = PlanContext(Keyspace(), 0, SUPER, 77)
    plan = plan_reconfig(ReconfigRequest(None, "3", None, -1), Overlay(replica), context)
    assert isinstance(plan, Plan)
    replica.apply(0x1A, plan.changes)
    config = replica.znodes[CONFIG_PATH]
    assert config.data == THREE[: THREE.index("server.3")].encode() + b"version=1a"
    assert (config.version, config.mzxid, config.mtime) == (-1, 0x1A, 77)
    assert config.data in encode_answer(plan)
    assert read_config(config.data).version == 0x1A
    assert read_config(b"\xff nothing of ours") == Membership()


def test_a_snapshot_brings_the_record_with_the_revision_that_put_it() -> None:
    replica, keyspace = replica_of_three(), Keyspace()
    plan = plan_reconfig(ReconfigRequest(None, "3", None, -1), Overlay(replica), PlanContext(keyspace, 0, SUPER, 77))
    assert isinstance(plan, Plan)
    ((key, value, _),) = plan.puts
    snapshot = Replacement(replica, keyspace)
    snapshot.add([StoreEvent(True, key, value, 0x1A, 0x1A, 0)])
    replica.apply(0x30, changes_from_events(snapshot.finish(0x30), replica, keyspace))
    config = replica.znodes[CONFIG_PATH]
    assert (read_config(config.data).version, config.mzxid) == (0x1A, 0x1A)
