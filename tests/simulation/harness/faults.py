"""The process and disk faults that several simulators inject. Each one ends by itself after a random time."""

from collections.abc import Callable

from tests.simulation.harness.disk import LATENCY_S
from tests.simulation.harness.server import Machine, Process


def pause(process: Process, duration_s_max: float) -> None:
    """Suspends the process, as SIGSTOP does, for at most `duration_s_max`."""
    world = process.loop.world
    world.fault(f"{process.name} is paused")
    process.loop.pause()
    world.after(world.rng.uniform(0.05, duration_s_max), process.loop.resume)


def slow_disk(machine: Machine) -> None:
    """Makes the machine's disk about forty times slower."""
    world, disk = machine.world, machine.disk
    disk.latency_s = (0.005, 0.08)
    world.lasting_fault(
        f"{machine.name}'s disk was slow",
        world.rng.uniform(0.2, 1.5),
        lambda: setattr(disk, "latency_s", LATENCY_S),
        lambda: disk.delayed_count,
    )


def stall_disk(machine: Machine) -> None:
    """Blocks all operations of the machine's disk."""
    world, disk = machine.world, machine.disk
    duration_s = world.rng.uniform(0.1, 2.0)
    disk.stalled_until_s = world.now_s + duration_s
    world.lasting_fault(f"{machine.name}'s disk stalled", duration_s, lambda: None, lambda: disk.delayed_count)


def fill_disk(machine: Machine, range_s: tuple[float, float], then: Callable[[], None] = lambda: None) -> None:
    """Makes the machine's disk full for a time within `range_s`, and calls `then` once it has space again."""
    world, disk = machine.world, machine.disk
    disk.is_full = True

    def heal() -> None:
        disk.is_full = False
        then()

    world.lasting_fault(
        f"{machine.name}'s disk was full", world.rng.uniform(*range_s), heal, lambda: disk.refused_count
    )
