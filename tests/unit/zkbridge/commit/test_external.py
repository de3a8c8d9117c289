"""Tests how writes are committed to an external etcd: the compares that each write gets, and which writes must wait."""

from tests.simulation.external.store import SimulatedEtcd, StepBackend
from zkbridge import opcodes
from zkbridge.backend.external.interface import REFUSED_RACE, GuardedWrite
from zkbridge.commit.external import ExternalCommitter
from zkbridge.jute.records import ACL, CreateRequest, DeleteRequest, Id, SetACLRequest, SetDataRequest
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.create import plan_create
from zkbridge.plan.delete import plan_delete
from zkbridge.plan.plan import PendingWrite, Plan, PlanContext
from zkbridge.plan.session import plan_close_session, plan_open_session
from zkbridge.plan.set_acl import plan_set_acl
from zkbridge.plan.set_data import plan_set_data
from zkbridge.tree.acl import Credentials
from zkbridge.tree.changes import ZnodeDeleted
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.replica import Replica

KEYSPACE = Keyspace(b"/zk/")
SERVER = PlanContext(KEYSPACE, 0, Credentials())
OPEN = [ACL(31, Id("world", "anyone"))]


class Write(PendingWrite):
    """A pending write that records the notifications that it receives."""

    def __init__(self, calls: list[str], name: str) -> None:
        self._calls = calls
        self._name = name

    def applied(self, plan: Plan) -> None:
        self._calls.append(f"{self._name} applied")

    def refused(self, plan: Plan) -> None:
        self._calls.append(f"{self._name} refused")

    def plan_again(self) -> None:
        self._calls.append(f"{self._name} again")

    def dropped(self, plan: Plan, reason: str, had_no_effect: bool) -> None:
        self._calls.append(f"{self._name} dropped")


class Recorder(StepBackend):
    """A backend that only records the submitted writes."""

    def __init__(self) -> None:
        super().__init__(SimulatedEtcd())
        self.writes: list[GuardedWrite] = []

    def reload(self, reason: str) -> None:
        self.reload_count += 1

    def submit(self, write: GuardedWrite) -> None:
        self.writes.append(write)


class Submitted:
    """The component that commits writes to an external etcd, together with a record of the writes that it has sent."""

    def __init__(self) -> None:
        self.replica = Replica()
        self.overlay = Overlay(self.replica, records_reads=True)
        backend = Recorder()
        self.writes = backend.writes
        self.committer = ExternalCommitter(backend, self.overlay, KEYSPACE)
        self.committer.open()
        self.calls: list[str] = []

    def submit(self, name: str, plan: Plan | int) -> Plan:
        assert isinstance(plan, Plan)
        self.committer.submit(plan, Write(self.calls, name))
        return plan

    def create(self, path: str) -> Plan:
        return self.submit(path, plan_create(CreateRequest(path, b"", OPEN, 0), opcodes.CREATE, self.overlay, SERVER))

    def apply(self, plan: Plan) -> None:
        self.replica.apply(self.replica.zxid + 1, plan.changes)
        self.committer.plan_applied(plan)
        self.committer.notify_applied(plan)

    def guards(self) -> dict[str, int]:
        return {key.decode().removeprefix("/zk/"): kind for key, kind in self.writes[-1].guards}


def test_a_write_guards_all_that_was_read_for_it() -> None:
    store = Submitted()
    store.apply(store.create("/a"))
    store.apply(store.create("/a/b"))
    assert store.guards() == {"n/a": 1, "c/a": 0, "n/a/b": 0}
    store.submit("set", plan_set_data(SetDataRequest("/a/b", b"x", -1), store.overlay, SERVER))
    assert store.guards() == {"n/a/b": 2}


def test_a_guard_is_the_revision_of_the_last_put_though_mzxid_is_older() -> None:
    store = Submitted()
    store.apply(store.create("/a"))
    store.apply(store.submit("acl", plan_set_acl(SetACLRequest("/a", OPEN, -1), store.overlay, SERVER)))
    store.create("/a/c")
    assert store.replica.znodes["/a"].mzxid == 1
    assert store.guards() == {"n/a": 2, "c/a": 0, "n/a/c": 0}


def test_a_delete_guards_against_children_that_come_meanwhile() -> None:
    store = Submitted()
    store.apply(store.create("/a"))
    store.submit("delete", plan_delete(DeleteRequest("/a", -1), store.overlay, SERVER))
    assert store.guards() == {"n/": 0, "n/a": 1, "c/": 1, "c/a": 0}


def test_creates_under_one_parent_are_serialized_and_others_are_sent_at_once() -> None:
    store = Submitted()
    for path in ("/a", "/b"):
        store.apply(store.create(path))
    store.calls.clear()
    count = len(store.writes)
    first = store.create("/a/1")
    for path in ("/a/2", "/a/3", "/b/1"):
        store.create(path)
    assert len(store.writes) == count + 2
    store.apply(first)
    # No new plan writes the key, so all waiting requests are planned again.
    assert store.calls == ["/a/1 applied", "/a/2 refused", "/a/2 again", "/a/3 refused", "/a/3 again"]


def test_requests_that_wait_for_a_key_keep_their_order() -> None:
    class Eager(Write):
        """A pending write that submits its create again as soon as it may retry."""

        def plan_again(self) -> None:
            create(self._name)

    def create(path: str) -> None:
        plan = plan_create(CreateRequest(path, b"", OPEN, 0), opcodes.CREATE, store.overlay, SERVER)
        assert isinstance(plan, Plan)
        store.committer.submit(plan, Eager(store.calls, path))

    store = Submitted()
    for path in ("/1", "/2", "/3"):
        create(path)
    for number in range(4):
        create(f"/late{number}")
        plan = store.writes[-1].token
        assert isinstance(plan, Plan)
        store.apply(plan)
    applied = [line for line in store.calls if line.endswith("applied")]
    assert applied == ["/1 applied", "/2 applied", "/3 applied", "/late0 applied"]


def test_a_lost_race_concerns_one_plan() -> None:
    store = Submitted()
    for path in ("/a", "/b"):
        store.apply(store.create(path))
    store.calls.clear()
    lost, other = store.create("/a/1"), store.create("/b/1")
    store.committer.plan_refused(lost, REFUSED_RACE, 9)
    store.apply(other)
    assert store.calls == ["/a/1 refused", "/a/1 again", "/b/1 applied"]
    assert store.committer.in_flight_count == 0


def test_a_znode_is_not_recreated_while_a_write_to_its_predecessor_is_undecided() -> None:
    """Another server has deleted the znode while this server's setData is in flight.

    The in-memory tree shows the deletion before etcd has rejected the setData.
    """
    store = Submitted()
    store.apply(store.create("/a"))
    store.apply(store.create("/a/b"))
    lost = store.submit("set", plan_set_data(SetDataRequest("/a/b", b"x", -1), store.overlay, SERVER))
    store.replica.apply(3, [ZnodeDeleted("/a/b")])
    count = len(store.writes)
    store.create("/a/b")
    assert len(store.writes) == count
    store.committer.plan_refused(lost, REFUSED_RACE, 3)
    store.apply(store.create("/a/b"))
    assert store.committer.in_flight_count == 0


def test_a_session_is_not_closed_while_another_plan_writes_its_ephemerals() -> None:
    session_id = 0x55
    session = PlanContext(KEYSPACE, session_id, Credentials())
    store = Submitted()
    store.apply(store.submit("open", plan_open_session(session_id, 4000, b"", store.overlay, SERVER)))
    request = CreateRequest("/e", b"", OPEN, 1)
    store.apply(store.submit("/e", plan_create(request, opcodes.CREATE, store.overlay, session)))
    other = store.submit("set", plan_set_data(SetDataRequest("/e", b"x", -1), store.overlay, SERVER))
    count = len(store.writes)
    store.submit("close", plan_close_session(session_id, store.overlay, session))
    assert len(store.writes) == count
    store.apply(other)
    store.apply(store.submit("close", plan_close_session(session_id, store.overlay, session)))
    assert store.committer.in_flight_count == 0 and "/e" not in store.replica.znodes
