"""Code that outlives its timeout keeps its slots, and nothing starts beside it."""

from __future__ import annotations

import asyncio
import threading
from typing import Any

import pytest

from penstock import Context, Worker, errors
from penstock._outcome import Outcome
from penstock._workflows.runtime import Runtime
from penstock.testing import TestBroker
from test_worker_core import frame, make, outcomes, start
from worker_support import PATIENCE, until


def test_a_stuck_handler_keeps_the_slot_of_its_type() -> None:
    core = make(concurrency=4, type_limits={"t": 2})
    frame(core)
    run = start(core, "a", timeout=1)
    for now in (1.0, 2.0):
        core.on_time(now)
    assert (core.slots, core.too_many_stuck) == (5, False)
    assert not frame(core, 2.0).type_credits
    core.on_finish(run, Outcome("done"), 3.0)
    assert [each.credit for each in frame(core, 3.0).type_credits] == [1]


@pytest.mark.parametrize("overdue", [False, True])
def test_code_that_outlives_its_handler_is_stuck_after_its_timeout(overdue: bool) -> None:
    core = make(type_limits={"t": 1})
    frame(core)
    core.on_left_running(start(core, "a", timeout=60), Outcome("retry"), 1.0, overdue=overdue)
    told = frame(core, 1.0)
    assert (outcomes(told), list(told.stuck_task_ids), list(told.type_credits)) == ({"a": "failed"}, ["a"], [])
    core.on_time(2.0)
    assert core.too_many_stuck == overdue
    core.on_time(61.0)
    assert core.too_many_stuck


def test_a_stuck_step_of_a_limited_type_ends_the_worker(penstock_broker: TestBroker) -> None:
    worker, release = Worker(queues=["q"], drain_grace=0), threading.Event()

    @worker.task(max_concurrency=1, max_attempts=1)
    def charge(context: Context) -> None:
        context.step.options(timeout=0.01, max_attempts=1).run("charge", release.wait, PATIENCE)

    charge.enqueue()
    with worker:
        with pytest.raises(errors.WorkerStuck, match="max_concurrency"):
            worker.wait()
        release.set()
        until(lambda: not worker.health().stuck)


@pytest.mark.parametrize("style", ["thread", "to_thread"])
def test_the_next_attempt_of_a_step_waits_for_its_stuck_body(
    style: str, penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    worker, release, events = Worker(queues=["q"]), threading.Event(), list[str]()
    options: dict[str, Any] = {"timeout": 0.2, "max_attempts": 100, "initial_backoff": 0.001, "backoff": "fixed"}
    mark_stuck = Runtime._mark_stuck

    def release_when_awaited(self: Runtime, work: Any) -> Any:
        ended = mark_stuck(self, work)
        add = ended.add_done_callback

        def add_and_release(callback: Any) -> None:
            add(callback)
            release.set()

        monkeypatch.setattr(ended, "add_done_callback", add_and_release)
        return ended

    monkeypatch.setattr(Runtime, "_mark_stuck", release_when_awaited)

    def charge() -> None:
        events.append("start")
        if len(events) == 1:
            release.wait(PATIENCE)
        events.append("end")

    @worker.task("thread")
    def blocking(context: Context) -> None:
        context.step.options(**options).run("charge", charge)

    @worker.task("to_thread")
    async def awaiting(context: Context) -> None:
        await context.astep.options(**options).run("charge", asyncio.to_thread, charge)

    with worker:
        penstock_broker.client().enqueue("q", style).wait(PATIENCE)
    assert events[:4] == ["start", "end"] * 2
