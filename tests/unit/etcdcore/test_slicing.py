"""Tests the slicer with a fake clock that only the jobs' steps advance."""

import asyncio

import pytest

from etcdcore import slicing
from etcdcore.slicing import SLICE_S, current_slicer


class Clock:
    def __init__(self):
        self.now_s = 0.0

    def __call__(self):
        return self.now_s


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(slicing, "monotonic", clock)
    return clock


class Job:
    def __init__(self, name, clock, steps, step_count, step_s):
        self.name, self.clock, self.steps, self.left, self.step_s = name, clock, steps, step_count, step_s

    def serve(self):
        slicer = current_slicer()
        while self.left:
            if not slicer.has_time():
                slicer.defer(self.serve)
                return
            self.left -= 1
            self.clock.now_s += self.step_s
            self.steps.append(self.name)


async def longest_iteration_s(clock, is_done):
    longest_s = 0.0
    while not is_done():
        before_s = clock.now_s
        await asyncio.sleep(0)
        longest_s = max(longest_s, clock.now_s - before_s)
    return longest_s


@pytest.mark.parametrize("step_s", [SLICE_S / 10, SLICE_S * 3])
def test_many_jobs_together_use_at_most_one_slice_plus_one_step_per_iteration(clock, step_s):
    async def main():
        steps = []
        for number in range(20):
            asyncio.get_running_loop().call_soon(Job(number, clock, steps, 3, step_s).serve)
        return await longest_iteration_s(clock, lambda: len(steps) == 60)

    assert 0 < asyncio.run(main()) <= SLICE_S + step_s * 1.01


def test_jobs_run_round_robin_and_new_work_queues_behind_them(clock):
    async def main():
        steps = []
        for name in "ab":
            Job(name, clock, steps, 3, SLICE_S * 1.1).serve()
        await asyncio.sleep(0)
        Job("c", clock, steps, 1, 0).serve()
        await longest_iteration_s(clock, lambda: len(steps) == 7)
        return "".join(steps)

    assert asyncio.run(main()) == "aabacbb"


def test_the_loop_iterates_several_times_after_a_step_that_overran(clock):
    async def main():
        steps = []
        Job("a", clock, steps, 3, 2.0).serve()
        await longest_iteration_s(clock, lambda: len(steps) == 2)
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        return len(steps)

    assert asyncio.run(main()) == 2


def test_coroutines_share_the_slice_and_get_results_and_errors(clock):
    def step(number):
        clock.now_s += SLICE_S
        return 10 // number

    async def main():
        tasks = [
            asyncio.get_running_loop().create_task(current_slicer().run(lambda n=n: step(n))) for n in (1, 2, 0, 5)
        ]
        longest_s = await longest_iteration_s(clock, lambda: all(task.done() for task in tasks))
        assert longest_s <= 2.01 * SLICE_S
        return await asyncio.gather(*tasks, return_exceptions=True)

    first, second, failed, last = asyncio.run(main())
    assert (first, second, type(failed), last) == (10, 5, ZeroDivisionError, 2)


def test_the_step_of_a_cancelled_task_does_not_run(clock):
    async def main():
        steps = []
        Job("a", clock, steps, 4, SLICE_S).serve()
        task = asyncio.get_running_loop().create_task(current_slicer().run(lambda: steps.append("cancelled")))
        await asyncio.sleep(0)
        task.cancel()
        await current_slicer().run(lambda: steps.append("last"))
        return steps

    steps = asyncio.run(main())
    assert "last" in steps
    assert "cancelled" not in steps


def test_a_job_that_raises_does_not_stop_the_others(clock):
    async def main():
        errors, steps = [], []
        asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context["exception"]))
        current_slicer().defer(lambda: 1 // 0)
        current_slicer().defer(lambda: steps.append("next"))
        await longest_iteration_s(clock, lambda: steps)
        return errors

    assert [type(error) for error in asyncio.run(main())] == [ZeroDivisionError]
