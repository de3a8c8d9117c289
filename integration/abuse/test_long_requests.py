"""Tests that expensive requests complete under a memory limit, and do not cost an ensemble its leader.

tests/simulation/bridge/test_long_work.py checks that the server splits such work into short steps.
integration/bench/stalls.py measures how long other clients wait.
"""

import psutil
import pytest

from integration.abuse import long_requests
from integration.abuse.memory import MIB
from integration.abuse.probe import probing, watch_over
from integration.peers.quorum import OurMember, Quorum
from integration.peers.servers import Bridge
from tests.scale import scaled

CHILDREN = scaled(200_000, minimum=4000)
MEMORY_MAX = 384 * MIB + 6000 * CHILDREN


@pytest.fixture(scope="module")
def capped(tmp_path_factory):
    with Bridge(tmp_path_factory.mktemp("long") / "server", long_requests.SETTINGS) as server:
        psutil.Process(server.child.pid).rlimit(psutil.RLIMIT_DATA, (MEMORY_MAX, MEMORY_MAX))
        long_requests.fill(server.port, CHILDREN)
        yield server


@pytest.mark.parametrize("load", long_requests.LOADS)
def test_long_requests_complete_under_a_cap_on_memory_beside_another_client(capped, load):
    with watch_over(capped):
        long_requests.LOADS[load](capped.port, CHILDREN)


def test_counting_a_wide_subtree_does_not_depose_the_leader(tmp_path):
    with Quorum(OurMember, tmp_path, settings=long_requests.SETTINGS) as quorum:
        long_requests.fill(quorum.leader().port, CHILDREN)
        leader = quorum.leader()
        with probing(leader.port) as reports:
            long_requests.count_descendants(leader.port, CHILDREN)
            long_requests.create_quota_statistics(leader.port, CHILDREN)
        assert quorum.leader() is leader
        assert not reports[0].errors
