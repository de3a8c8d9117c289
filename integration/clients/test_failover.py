"""Tests that kazoo's recipes keep their guarantees when the leader of a three-server ensemble is killed."""

from __future__ import annotations

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kazoo.client import KazooClient
from kazoo.recipe.lock import Lock

from integration.faults.recipe_judge import QueueHistory, check_holder_order
from integration.peers.quorum import OurMember, Quorum
from tests.waiting import wait_until

ROUNDS_AFTER = 5
"""Each client completes this many rounds after the leader is killed."""


def test_locks_elections_and_queues_survive_a_killed_leader(tmp_path: Path) -> None:
    """The lock and the election have one holder at a time, in order, and each queue item is taken once, in order.

    The clients are connected to the surviving servers and notice only a delay.
    """
    with Quorum(OurMember, tmp_path) as quorum:
        leader = quorum.leader()
        others = [member.address for member in quorum.members if member is not leader]
        clients = [KazooClient(address, timeout=20) for address in [*others, others[0]]]
        states: list[str] = []
        for client in clients:
            client.add_listener(states.append)
            client.start(timeout=60)
        inside: list[str] = []
        history = QueueHistory()
        holders: dict[str, list[str]] = {"lock": [], "election": []}
        killed = threading.Event()

        def hold(what: str, lock: Lock) -> None:
            inside.append(what)
            time.sleep(0.002)
            assert inside.count(what) == 1, f"two at once: {what}"
            inside.remove(what)
            holders[what].append(lock.node)

        def work(client: KazooClient) -> None:
            queue = client.LockingQueue("/queue")
            history.put(queue.put)  # This extra item ensures that the queue has several to choose from.
            after = 0
            while after < ROUNDS_AFTER:
                after += killed.is_set()
                lock = client.Lock("/lock")
                with lock:
                    hold("lock", lock)
                election = client.Election("/election")
                election.run(hold, "election", election.lock)
                history.put(queue.put)
                history.take(queue.get)
                assert queue.consume()

        try:
            with ThreadPoolExecutor(len(clients)) as pool:
                working = [pool.submit(work, client) for client in clients]
                wait_until(lambda: len(holders["election"]) > 3 * len(clients), 120, "all work")
                leader.kill()
                killed.set()
                for one in working:
                    one.result()
            assert set(states) == {"CONNECTED"}
            clients[0].sync("/queue")
            entries = sorted(clients[0].get_children("/queue/entries"))
            history.check([clients[0].get(f"/queue/entries/{entry}")[0] for entry in entries])
        finally:
            killed.set()
            for client in clients:
                client.stop()
                client.close()
        for what, order in holders.items():
            check_holder_order(what, order)
            assert len(order) >= ROUNDS_AFTER * len(clients)
