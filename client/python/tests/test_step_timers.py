"""A replay sees the native timers of a handler and its outcomes in the same order as the first run."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable
from typing import Any

import pytest
import uvloop

from penstock import Context, Handlers, Worker, default_client
from penstock._proto import workflow_service_pb2 as pb
from penstock._workflows.journal import Journal
from penstock._workflows.races import Races
from penstock._workflows.scheduler import Scheduler
from penstock.testing import TestBroker, TestQueue
from test_step_replay import blocked_at, resume, start, states, tasks
from worker_support import PATIENCE, death_of

# As any short timeout can be on a busy machine.
PASSED_AT_ONCE = 1e-9


@pytest.fixture
def worker(penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch) -> Worker:
    monkeypatch.setattr("penstock._workflows.waits._DOUBT", 0)
    return Worker(tasks, queues=["q"])


async def shielded(task: asyncio.Task[Any], seconds: float) -> None:
    try:
        await asyncio.wait_for(asyncio.shield(task), seconds)
    except TimeoutError:
        return


async def against_sleep(task: asyncio.Task[Any], seconds: float) -> None:
    timer = asyncio.create_task(asyncio.sleep(seconds))
    await asyncio.wait([task, timer], return_when="FIRST_COMPLETED")
    timer.cancel()


RACES: dict[str, Callable[[asyncio.Task[Any], float], Any]] = {
    "wait": lambda task, seconds: asyncio.wait([task], timeout=seconds),
    "shield": shielded,
    "race": against_sleep,
}


async def count_timeouts(context: Context, form: str, limit: int, seconds: float) -> int:
    """The timer wins `limit` times, and then the step does."""
    release, count = asyncio.Event(), 0
    slow = asyncio.create_task(context.astep.run("slow", release.wait))
    while True:
        if count == limit:
            release.set()
        await RACES[form](slow, seconds if count < limit else 3600)
        if slow.done():
            return count
        count += 1


@pytest.mark.parametrize("seconds", [0.001, PASSED_AT_ONCE])
@pytest.mark.parametrize("loop", [asyncio, uvloop])
@pytest.mark.parametrize("form", RACES)
def test_a_timer_that_has_beaten_a_step_wins_again_at_once(
    form: str, loop: Any, seconds: float, worker: Worker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(asyncio, "new_event_loop", loop.new_event_loop)
    counts: list[int] = []

    @worker.task("t")
    async def handler(context: Context) -> None:
        counts.append(await count_timeouts(context, form, 3, 3600 if counts else seconds))
        await context.astep.wait_for_signal("go")

    with worker:
        resume(start("t"))
    assert counts == [3, 3]


def test_a_long_record_of_timers_is_read_separately(worker: Worker) -> None:
    turns: list[int] = []

    @worker.task("t")
    async def handler(context: Context) -> None:
        release, count = asyncio.Event(), 0
        slow = asyncio.create_task(context.astep.run("slow", release.wait))
        while count < 40 and not slow.done():
            await asyncio.wait([slow], timeout=0.001)
            await asyncio.sleep(0.001)
            count += 1
        release.set()
        await slow
        turns.append(count)
        await context.astep.wait_for_signal("go")

    with worker:
        resume(start("t"))
    assert turns == [40, 40]


@pytest.mark.parametrize("in_replay", [0.001, PASSED_AT_ONCE])
@pytest.mark.parametrize("form", [*RACES, "timeout"])
def test_a_timer_that_has_lost_cannot_win_in_a_slow_replay(
    form: str, in_replay: float, worker: Worker, monkeypatch: pytest.MonkeyPatch
) -> None:
    transmit, on_timer, in_time = Journal._transmit, Scheduler.on_timer, list[bool]()
    delayed: list[Callable[[], None]] = []

    def read_late(self: Journal, method: str, *rest: Any) -> None:
        if method == "ReadSteps" and in_time:
            delayed.append(lambda: transmit(self, method, *rest))
        else:
            transmit(self, method, *rest)

    def read_after_timer(self: Scheduler, timer: Any) -> None:
        on_timer(self, timer)
        asyncio.get_running_loop().call_soon(delayed.pop())

    @worker.task("t")
    async def handler(context: Context) -> None:
        fast, seconds = asyncio.create_task(context.astep.run("fast", int)), in_replay if in_time else 3600
        await (asyncio.wait_for(fast, seconds) if form == "timeout" else RACES[form](fast, seconds))
        in_time.append(fast.done())
        await context.astep.wait_for_signal("go")

    monkeypatch.setattr(Journal, "_transmit", read_late)
    monkeypatch.setattr(Scheduler, "on_timer", read_after_timer)
    with worker:
        task = start("t")
        blocked_at(task, "go")
        assert list(states(task)) == ["fast", "go"]
        resume(task)
    assert in_time == [True, True]


def test_a_timer_that_has_beaten_a_wait_wins_again_after_the_suspension(worker: Worker) -> None:
    runs = itertools.count()

    @worker.task("t")
    async def handler(context: Context) -> bool:
        approval = asyncio.create_task(context.astep.wait_for_signal("go"))
        await against_sleep(approval, 3600 if next(runs) else 0.001)
        is_late = not approval.done()
        await approval
        return is_late

    with worker:
        assert resume(start("t")) is True


def test_timers_that_lead_to_a_step_or_run_in_the_background_need_no_marker(worker: Worker) -> None:
    @worker.task("t")
    async def handler(context: Context) -> None:
        release, beaten = asyncio.Event(), asyncio.Event()

        async def beat() -> None:
            await asyncio.sleep(0.001)
            beaten.set()

        slow = asyncio.create_task(context.astep.run("slow", release.wait))
        await asyncio.wait([slow], timeout=0.001)
        await context.astep.run("fallback", release.set)
        await slow
        _background = asyncio.create_task(beat())  # noqa: RUF006
        await context.astep.run("beaten", beaten.wait)
        await context.astep.wait_for_signal("go")

    with worker:
        blocked_at(task := start("t"), "go")
        assert set(states(task)) == {"slow", "fallback", "beaten", "go"}


def test_a_failing_step_that_a_timer_beats_uses_up_the_attempts(worker: Worker) -> None:
    @worker.task("t")
    async def handler(context: Context) -> None:
        release = asyncio.Event()

        async def fail() -> None:
            await release.wait()
            raise KeyError

        slow = asyncio.create_task(context.astep.run("slow", fail))
        await asyncio.wait([slow], timeout=0.001)
        release.set()
        await slow

    with worker:
        assert death_of(task := start("t", max_attempts=2))[0] == 2
    assert not states(task)


def test_the_marker_of_an_older_library_lets_its_timer_win_again(worker: Worker, monkeypatch: Any) -> None:
    counts: list[int] = []

    @worker.task("t")
    async def handler(context: Context) -> None:
        release = asyncio.Event()
        slow = asyncio.create_task(context.astep.run("slow", release.wait))
        await asyncio.wait([slow], timeout=0.2)
        counts.append(slow.done())
        release.set()
        await slow
        if len(counts) == 1:  # it follows the outcome that it delays
            marker = pb.ApplyStepRequest(name="(lost race after 0)", run=pb.ApplyStepRequest.Run())
            marker.origin.delay.FromSeconds(PATIENCE)
            assert context._scheduler is not None
            await asyncio.wrap_future(context._scheduler.journal.apply(marker))
        await context.astep.wait_for_signal("go")

    monkeypatch.setattr(Races, "_record", lambda *_: None)
    with worker:
        resume(task := start("t"))
    assert counts == [False, False]
    assert len(default_client().get_workflow(task).steps) == 3


def test_the_test_queue_replays_a_lost_race() -> None:
    handlers, counts = Handlers("q"), list[int]()

    @handlers.task(max_attempts=2)
    async def poll(context: Context) -> None:
        counts.append(await count_timeouts(context, "wait", 2, 0.001))
        await context.astep.run("next", int)
        if len(counts) == 1:
            raise RuntimeError("again")

    with TestQueue(handlers):
        poll.enqueue().wait()
    assert counts == [2, 2]
