"""Tests that reloading all keys brings a stale in-memory tree up to the store's state in one step."""

from hypothesis import given, settings
from hypothesis import strategies as st

from tests.property.plan.test_replicas_agree import run_script, scripts
from tests.property.plan.world import KEYSPACE, image
from tests.scale import scaled
from zkbridge.keyspace.changes import changes_from_events
from zkbridge.keyspace.replacement import Replacement


@settings(max_examples=scaled(200), deadline=None)
@given(scripts, st.integers(0, 40))
def test_reloading_the_store_leaves_the_replica_that_a_restart_would_load(
    script: list[tuple[int, tuple[str, object], int]], known_count: int
) -> None:
    """The in-memory tree receives only the first `known_count` writes of the script, and the store receives all."""
    replica = run_script(script[:known_count], False)[0].store.load()
    store = run_script(script, False)[0].store
    replacement = Replacement(replica, KEYSPACE)
    replacement.add(list(store.records.values()))
    problems: list[str] = []
    changes = changes_from_events(replacement.finish(store.revision), replica, KEYSPACE, problems)
    assert not problems
    replica.apply(store.revision, changes)
    assert image(replica) == image(store.load())
