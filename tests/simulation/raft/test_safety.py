"""The safety properties of the Raft paper (figure 3) and of its extensions hold under seeded faults.

A failure's message names the seed.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache

import pytest

from etcdcore.raft.replicator import Replicator
from tests.scale import scaled
from tests.simulation.harness.planted import is_caught, plant
from tests.simulation.harness.raft_checks import SafetyProperty
from tests.simulation.raft.chaos import Chaos, UnstableLeaders
from tests.simulation.raft.cluster import Cluster

REGRESSION_SEEDS = (1033, 1185, 2368)
"""Seeds that once exposed a bug.

With the first two, a cluster never elected a leader again after the leader had removed itself. With the third, a
candidate won an election although a membership change had removed the candidate meanwhile.
"""
SEEDS = (*range(1, 1 + scaled(12)), *REGRESSION_SEEDS)
STEPS = 2000
UNSTABLE_SEEDS = (5, 6, 8, 11)
"""The seeds for `UnstableLeaders`. The first seed catches the injected bug that commits entries of old terms."""
UNSTABLE_STEPS = 1500
CLUSTERS = ("three members", "five members", "changing members")


@cache
def run(kind: str, seed: int) -> Chaos:
    """Runs one seed. The result is cached, so that all tests share the run."""
    if kind == "changing members":
        chaos = Chaos(Cluster(seed, 5, voter_count=3), with_conf_changes=True)
    else:
        chaos = Chaos(Cluster(seed, 3 if kind == "three members" else 5))
    try:
        chaos.run(STEPS)
    except AssertionError as error:
        raise AssertionError(f"{kind}, seed {seed}, step {chaos.cluster.now}: {error}") from error
    return chaos


def check_property(kind: str, name: str, check_count_min: int) -> None:
    """Checks that the named safety property held in all runs, and was evaluated at least `check_count_min` times."""
    check_count = 0
    for seed in SEEDS:
        safety: SafetyProperty = getattr(run(kind, seed).cluster.checkers, name)
        assert not safety.violations, f"{kind}, seed {seed}: {safety.violations[:3]}"
        check_count += safety.check_count
    assert check_count >= check_count_min * len(SEEDS), f"only {check_count} checks of {name}"


@pytest.mark.parametrize("kind", CLUSTERS)
def test_a_term_has_one_leader_at_most(kind: str) -> None:
    """Election safety, Raft paper §5.2."""
    check_property(kind, "election_safety", 500)


@pytest.mark.parametrize("kind", CLUSTERS)
def test_a_leader_only_appends_to_its_log(kind: str) -> None:
    """Leader append-only, Raft paper §5.3."""
    check_property(kind, "leader_append_only", 500)


@pytest.mark.parametrize("kind", CLUSTERS)
def test_logs_with_one_entry_in_common_agree_up_to_it(kind: str) -> None:
    """Log matching, Raft paper §5.3."""
    check_property(kind, "log_matching", 300)


@pytest.mark.parametrize("kind", CLUSTERS)
def test_a_leader_has_every_entry_committed_in_earlier_terms(kind: str) -> None:
    """Leader completeness, Raft paper §5.4."""
    check_property(kind, "leader_completeness", 20)


@pytest.mark.parametrize("kind", CLUSTERS)
def test_no_two_members_apply_different_entries_at_one_index(kind: str) -> None:
    """State machine safety, Raft paper §5.4.3."""
    check_property(kind, "state_machine_safety", 300)


@pytest.mark.parametrize("kind", CLUSTERS)
def test_a_read_sees_all_that_was_committed_before_it_was_asked(kind: str) -> None:
    """ReadIndex, Raft thesis §6.4."""
    check_property(kind, "linearizable_reads", 10)


@pytest.mark.parametrize("kind", CLUSTERS)
def test_what_was_acknowledged_survives_crashes_and_the_cluster_recovers(kind: str) -> None:
    """Covers durability, and liveness after the faults end. `run` heals the cluster and checks for lost values."""
    runs = [run(kind, seed) for seed in SEEDS]
    assert sum(len(chaos.cluster.acknowledged) for chaos in runs) > 100 * len(runs)
    assert sum(chaos.crash_count for chaos in runs) > 2 * len(runs)
    assert sum(member.snapshots_installed for chaos in runs for member in chaos.cluster.members.values()) > len(runs)


def test_membership_changes_really_happen_under_faults() -> None:
    """Otherwise the tests above would not cover joint consensus."""
    runs = [run("changing members", seed) for seed in SEEDS]
    assert sum(chaos.conf_change_count for chaos in runs) > 5 * len(runs)
    assert sum(chaos.joint_count for chaos in runs) > 2 * len(runs)


def _run_unstable(seed: int) -> None:
    chaos = UnstableLeaders(Cluster(seed, 5))
    chaos.run(UNSTABLE_STEPS)
    chaos.cluster.checkers.check_no_violations()


def test_leaders_that_are_partitioned_one_after_another_lose_nothing() -> None:
    """Raft paper, figure 8."""
    for seed in UNSTABLE_SEEDS:
        _run_unstable(seed)


def test_a_commit_from_an_old_term_is_caught() -> None:
    """The planted bug commits any entry that a quorum has, whatever its term. A later leader may lack that entry."""

    def count_only(self: Replicator) -> bool:
        index = self.tracker.committed()
        if index <= self.log.committed:
            return False
        self.log.commit_to(index)
        self.is_append_due = True
        if self.reads.waiting:
            self._maybe_start_reads()
        return True

    @contextmanager
    def planted() -> Iterator[None]:
        with plant(Replicator, "_maybe_commit", count_only):
            yield

    assert is_caught(planted, _run_unstable, UNSTABLE_SEEDS[0])
