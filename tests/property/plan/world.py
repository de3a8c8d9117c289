"""An in-memory store and the trees that follow it, for tests that translate ZooKeeper writes into etcd operations."""

from zkbridge.backend.interface import StoreEvent
from zkbridge.commit.decisions import Origin, decode_decision, encode_note_prefix, encode_plan_note
from zkbridge.keyspace.changes import ReplicaLoader, changes_from_events
from zkbridge.keyspace.keys import Keyspace
from zkbridge.plan.plan import Plan, encode_answer
from zkbridge.tree.overlay import Overlay
from zkbridge.tree.replica import Replica

KEYSPACE = Keyspace(b"/zk/")


class Store:
    """A minimal model of etcd's revisions, transactions and leases."""

    def __init__(self) -> None:
        self.revision = 100
        self.records: dict[bytes, StoreEvent] = {}

    def commit(self, plan: Plan) -> list[StoreEvent]:
        """Applies one write's deletes and then its puts as one transaction, and returns the events.

        No key may occur twice. Deleting a missing key produces no event.
        """
        keys = [*plan.deletes, *(key for key, _, _ in plan.puts)]
        assert len(set(keys)) == len(keys), f"a key twice in one transaction: {keys}"
        assert keys, "an empty plan has no transaction"
        self.revision += 1
        events = [StoreEvent(False, key, b"", 0, self.revision, 0) for key in plan.deletes if key in self.records]
        assert len(events) == len(plan.deletes), "a plan deletes a key that is not there"
        for event in events:
            del self.records[event.key]
        for key, value, lease in plan.puts:
            old = self.records.get(key)
            created = self.revision if old is None else old.create_revision
            self.records[key] = StoreEvent(True, key, value, created, self.revision, lease)
            events.append(self.records[key])
        return events

    def load(self, page: int = 3) -> Replica:
        """Returns a new in-memory tree, loaded from all of the store's keys in key order."""
        replica = Replica()
        loader = ReplicaLoader(replica, KEYSPACE)
        records = [self.records[key] for key in sorted(self.records)]
        for start in range(0, len(records), page):
            loader.add(records[start : start + page])
        loader.finish(self.revision)
        return replica


class Writer:
    """A store and three in-memory trees that must stay equal, although each is updated in another way.

    `replica` applies the plans (the etcd operations for one ZooKeeper write) directly. `foreign` applies the store's
    events. `follower` applies the metadata that the leader attaches to each transaction.
    """

    def __init__(self) -> None:
        self.store = Store()
        self.replica = Replica()
        self.foreign = Replica()
        self.follower = Replica()
        self.overlay = Overlay(self.replica)
        self.in_flight: list[tuple[Plan, int, list[StoreEvent]]] = []
        self.sequence = 0

    def submit(self, plan: Plan) -> None:
        """Commits one write to the store at once. The in-memory trees receive the write later, in `apply`."""
        if not plan.puts and not plan.deletes:
            assert not plan.changes
            return
        self.sequence += 1
        plan.seq = self.sequence
        self.overlay.record(plan)
        events = self.store.commit(plan)
        self.in_flight.append((plan, self.store.revision, events))

    def apply(self, count: int) -> None:
        """Applies the `count` oldest submitted writes to the in-memory trees."""
        for _ in range(min(count, len(self.in_flight))):
            plan, revision, events = self.in_flight.pop(0)
            self.replica.apply(revision, plan.changes)
            self.overlay.settle(plan)
            self.foreign.apply(revision, changes_from_events(events, self.foreign, KEYSPACE))
            self._apply_note(plan, revision, events)

    def _apply_note(self, plan: Plan, revision: int, events: list[StoreEvent]) -> None:
        origin = Origin(1, 2**64 - 1, revision)
        decision = decode_decision(encode_plan_note(origin, plan), events, KEYSPACE, encode_note_prefix(1))
        assert repr(decision.origin) == repr(origin)
        outcome = decision.outcome
        assert isinstance(outcome, Plan)
        self.follower.apply(revision, outcome.changes)
        if plan.opcode > 0:
            assert encode_answer(outcome) == encode_answer(plan), "the follower's reply differs"

    def apply_all(self) -> None:
        self.apply(len(self.in_flight))


def image(replica: Replica) -> dict[str, object]:
    """Returns everything that clients can see of the tree, and the tree's indexes, as a value that can be compared."""
    replica.check_invariants()
    return {
        "zxid": replica.zxid,
        "znodes": {path: (znode.stat(), znode.data, znode.acl, znode.owner) for path, znode in replica.znodes.items()},
        "children": {path: znode.children for path, znode in replica.znodes.items()},
        "ephemerals": {owner: set(paths.ordered()) for owner, paths in replica.ephemerals.items() if len(paths)},
        "containers": set(replica.containers),
        "ttl_znodes": set(replica.ttl_znodes),
        "reborn": set(replica.reborn),
        "data_bytes": replica.data_bytes,
        "sessions": {
            session_id: (record.timeout_ms, record.password, record.bridge)
            for session_id, record in replica.sessions.items()
        },
    }
