"""Plays seeded random scripts on zkbridge and on ZooKeeper 3.9, and expects equal replies.

A failure prints its seed. `pytest integration/conformance/differential --seed N` replays it on fresh servers.
"""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

import pytest

from integration.conformance.differential.player import Entry, Player
from integration.conformance.differential.script import SUPER_DIGEST, ScriptMaker, Step
from integration.peers.quorum import OurMember, Quorum, RealMember
from integration.peers.servers import RealZooKeeper, ZooKeeperServer
from integration.peers.target import target_class
from tests.scale import scaled

OPERATIONS = scaled(50_000)
OPERATIONS_PER_SCRIPT = 500
OPERATIONS_OF_MEMBERS = scaled(3_000)
DIFFERING_SCRIPTS_MAX = 5
SETTINGS = {"DigestAuthenticationProvider.superDigest": SUPER_DIGEST, "znode.container.checkIntervalMs": "3600000"}


@dataclass(frozen=True, slots=True)
class Variant:
    """A configuration for both servers, and the share of the test's operations that run with that configuration."""

    name: str
    settings: dict[str, str]
    first_seed: int
    share: float


VARIANTS = [
    Variant("extended-types", {"extendedTypesEnabled": "true"}, 1000, 0.9),
    Variant("no-extended-types", {"extendedTypesEnabled": "false"}, 9000, 0.1),
]


def first_difference(script: Sequence[Step], real: Sequence[Entry], ours: Sequence[Entry]) -> str | None:
    """Describes the first entry that differs, with its request and the entries before it. Returns None if none does."""
    for number in range(max(len(real), len(ours))):
        expected = real[number] if number < len(real) else None
        found = ours[number] if number < len(ours) else None
        if expected == found:
            continue
        at = expected or found
        assert at is not None
        step = script[at.step].describe() if at.step < len(script) else "the end of the script"
        asked = request_of(script, at)
        before = "\n".join(
            f"    {entry.step} {entry.client_name} {entry.text}" for entry in real[max(0, number - 8) : number]
        )
        answers = f"  asked:     {asked}\n  ZooKeeper: {expected}\n  ours:      {found}"
        return f"step {at.step}, {step}\n  before:\n{before}\n{answers}"
    return None


def request_of(script: Sequence[Step], entry: Entry) -> str:
    """Returns the text of the request whose reply is this transcript entry. A watch event has no request."""
    number = entry.text.split(" ", 1)[0]
    if entry.step >= len(script) or not number.isdigit() or int(number) >= len(script[entry.step].requests):
        return "nothing in particular"
    return script[entry.step].requests[int(number)].text


def play_both(real: Player, ours: Player, seed: int, operation_count: int, is_well_formed: bool = False) -> str | None:
    """Plays one script on both servers and describes the first difference, if any."""
    script = ScriptMaker(seed, is_well_formed=is_well_formed).script(operation_count)
    with ThreadPoolExecutor(2) as pool:
        answers = [pool.submit(player.play, script) for player in (real, ours)]
        difference = first_difference(script, answers[0].result(), answers[1].result())
    if difference is None and real.labels.order_of_zxids() != ours.labels.order_of_zxids():
        pairs = zip(real.labels.order_of_zxids(), ours.labels.order_of_zxids(), strict=False)
        return f"zxids are in another order, first at {next(pair for pair in pairs if pair[0] != pair[1])}"
    return difference


@pytest.mark.timeout(900)
@pytest.mark.parametrize("variant", VARIANTS, ids=lambda variant: variant.name)
def test_the_same_script_gets_the_same_answers_from_both_servers(
    variant: Variant, tmp_path: Path, pytestconfig: pytest.Config
) -> None:
    """Compares error codes, data, Stat fields, the order of events and the relative order of zxids."""
    seed_asked: int | None = pytestconfig.getoption("--seed", None)
    operations: int = pytestconfig.getoption("--operations", None) or OPERATIONS
    script_count = max(1, int(operations * variant.share) // OPERATIONS_PER_SCRIPT)
    seeds = [seed_asked] if seed_asked is not None else [variant.first_seed + n for n in range(script_count)]
    settings = {**SETTINGS, **variant.settings}
    real: ZooKeeperServer = RealZooKeeper(tmp_path / "zookeeper", settings)
    ours = target_class()(tmp_path / "target", settings)
    differences: list[str] = []
    with real, ours:
        real_player, our_player = Player(real.port), Player(ours.port)
        for seed in seeds:
            difference = play_both(real_player, our_player, seed, OPERATIONS_PER_SCRIPT)
            if difference is not None:
                differences.append(f"--seed {seed} ({variant.name}): {difference}")
                # The two players' labels no longer match. Fresh players can still find other differences.
                real_player, our_player = Player(real.port), Player(ours.port)
            if len(differences) >= (pytestconfig.getoption("--differences", None) or DIFFERING_SCRIPTS_MAX):
                break
    assert not differences, "\n\n".join(differences)


@pytest.mark.timeout(900)
def test_an_ensemble_of_three_replies_like_a_zookeeper_ensemble(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    """The script's clients are spread over the members."""
    operations: int = pytestconfig.getoption("--operations", None) or OPERATIONS_OF_MEMBERS
    seed_asked: int | None = pytestconfig.getoption("--seed", None)
    seeds = [seed_asked] if seed_asked is not None else range(5000, 5000 + max(1, operations // OPERATIONS_PER_SCRIPT))
    real = Quorum(RealMember, tmp_path / "zookeeper", settings=SETTINGS)
    with Quorum(OurMember, tmp_path / "ours", settings=SETTINGS) as ours, real:
        players = [Player(*(member.port for member in quorum.members)) for quorum in (real, ours)]
        for seed in seeds:
            difference = play_both(players[0], players[1], seed, OPERATIONS_PER_SCRIPT, is_well_formed=True)
            assert difference is None, f"--seed {seed}: {difference}"
