"""Tests the replicated alarms (docs/etcd-api.md#maintenance)."""

from etcdcore.apply.alarms import ALARM_CORRUPT, ALARM_NONE, ALARM_NOSPACE, ALARMS_MAX, Alarm, Alarms
from etcdcore.errors import ClusterCorrupt, NoSpace
from etcdcore.mvcc.engine import ALARM
from etcdcore.pb import rpc_pb2
from etcdcore.storage.memory_engine import MemoryEngine


def test_an_alarm_is_stored_in_etcds_format_and_survives_a_restart() -> None:
    engine = MemoryEngine()
    alarms = Alarms(engine)
    alarms.activate(1 << 63, ALARM_NOSPACE)
    alarms.activate(0, ALARM_CORRUPT)
    stored = [rpc_pb2.AlarmMember.FromString(key) for key, _ in engine.scan(ALARM, b"", b"")]
    assert {(alarm.memberID, int(alarm.alarm)) for alarm in stored} == {(1 << 63, 1), (0, 2)}
    assert Alarms(engine).listed() == [Alarm(1 << 63, ALARM_NOSPACE), Alarm(0, ALARM_CORRUPT)]


def test_activation_is_idempotent_and_ignores_the_alarm_type_none() -> None:
    alarms = Alarms(MemoryEngine())
    assert alarms.activate(5, ALARM_NOSPACE) == alarms.activate(5, ALARM_NOSPACE) == [Alarm(5, ALARM_NOSPACE)]
    assert alarms.activate(5, ALARM_NONE) == []
    assert len(alarms.listed()) == 1
    alarms.check_invariants()


def test_deactivation_requires_the_exact_member_and_type() -> None:
    """Member id 0 is not a wildcard."""
    alarms = Alarms(MemoryEngine())
    alarms.activate(5, ALARM_NOSPACE)
    for member_id, kind in ((0, ALARM_NOSPACE), (5, ALARM_NONE), (5, ALARM_CORRUPT), (6, ALARM_NOSPACE)):
        assert alarms.deactivate(member_id, kind) == []
    assert len(alarms.listed()) == 1
    assert alarms.deactivate(5, ALARM_NOSPACE) == [Alarm(5, ALARM_NOSPACE)]
    assert not alarms.is_active
    alarms.check_invariants()


def test_nospace_refuses_commands_that_grow_the_store_and_corrupt_refuses_all() -> None:
    alarms = Alarms(MemoryEngine())
    assert alarms.refusal(True) is None
    alarms.activate(5, ALARM_NOSPACE)
    assert (alarms.refusal(True), alarms.refusal(False)) == (NoSpace(), None)
    alarms.activate(5, ALARM_CORRUPT)
    assert (alarms.refusal(True), alarms.refusal(False)) == (ClusterCorrupt(), ClusterCorrupt())
    alarms.deactivate(5, ALARM_CORRUPT)
    assert alarms.refusal(True) == NoSpace()


def test_alarms_can_be_listed_by_type_or_by_member() -> None:
    alarms = Alarms(MemoryEngine())
    for member_id in (7, 5):
        alarms.activate(member_id, ALARM_NOSPACE)
    alarms.activate(5, ALARM_CORRUPT)
    assert [alarm.member_id for alarm in alarms.listed(ALARM_NOSPACE)] == [5, 7]
    assert [alarm.kind for alarm in alarms.listed(member_id=5)] == [ALARM_NOSPACE, ALARM_CORRUPT]


def test_the_number_of_alarms_is_bounded() -> None:
    alarms = Alarms(MemoryEngine())
    for member_id in range(ALARMS_MAX):
        assert len(alarms.activate(member_id, ALARM_NOSPACE)) == 1
    assert alarms.activate(ALARMS_MAX, ALARM_NOSPACE) == []
    assert len(alarms.activate(1, ALARM_NOSPACE)) == 1


def test_an_alarm_is_formatted_as_in_etcds_status() -> None:
    assert repr(Alarm(13803658152347727308, ALARM_NOSPACE)) == "memberID:13803658152347727308 alarm:NOSPACE "
    assert repr(Alarm(1, 9)) == "memberID:1 alarm:9 "
