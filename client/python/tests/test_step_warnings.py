"""Durable handlers either replay exactly or say that they may not."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import threading
from collections.abc import Iterator
from concurrent import futures
from contextvars import ContextVar
from typing import Any

import pytest
import uvloop
from django.utils import timezone
from prometheus_client import Summary

import penstock
from penstock import Context, Worker
from penstock._workflows.history import History
from penstock._workflows.races import Race
from penstock._workflows.scheduler import Scheduler
from penstock.testing import TestBroker
from test_step_replay import blocked_at, in_both_styles, log_of, resume, start
from worker_support import PATIENCE, warnings_in

Log = pytest.LogCaptureFixture


@pytest.fixture
def worker(penstock_broker: TestBroker) -> Worker:
    return Worker(queues=["q"])


def race_timers(worker: Worker, style: str, timeout: float, width: int) -> list[tuple[bool, bool]]:
    """Two timers in a row beat `width` steps. Returns what each run saw."""
    seen = []

    @worker.task("threads")
    def threads(context: Context) -> None:
        release = threading.Event()
        with futures.ThreadPoolExecutor(width) as pool:
            slow = [pool.submit(context.step.run, f"slow-{index}", release.wait) for index in range(width)]
            first = futures.wait(slow, timeout=timeout).done
            second = futures.wait(slow, timeout=timeout).done
            release.set()
        seen.append((bool(first), bool(second)))
        context.step.wait_for_signal("go")

    @worker.task("coroutines")
    async def coroutines(context: Context) -> None:
        release = asyncio.Event()
        slow = [asyncio.create_task(context.astep.run(f"slow-{index}", release.wait)) for index in range(width)]
        first, _ = await asyncio.wait(slow, timeout=timeout)
        second, _ = await asyncio.wait(slow, timeout=timeout)
        release.set()
        await asyncio.gather(*slow)
        seen.append((bool(first), bool(second)))
        await context.astep.wait_for_signal("go")

    with worker:
        resume(start(style))
    return seen


@in_both_styles
@pytest.mark.parametrize(("timeout", "width"), [(0.002, 1), (0.2, 1), pytest.param(0.5, 70, marks=pytest.mark.full)])
def test_timers_never_lose_a_replay_silently(
    style: str, timeout: float, width: int, worker: Worker, caplog: Log
) -> None:
    seen = race_timers(worker, style, timeout, width)
    assert seen == [(False, False)] * 2 or warnings_in(caplog) == ["native-timer"]


@in_both_styles
def test_a_replay_reports_a_loss_that_left_no_marker(style: str, worker: Worker, caplog: Log, monkeypatch: Any) -> None:
    monkeypatch.setattr(Race, "observe", lambda self, *_: setattr(self, "is_observed", True))
    assert race_timers(worker, style, 0.2, 1) == [(False, False)] * 2 or warnings_in(caplog) == ["native-timer"]


def test_a_timeout_that_wins_only_in_a_replay_is_reported(worker: Worker, caplog: Log) -> None:
    timeouts = [0, PATIENCE]

    @worker.task("t")
    async def handler(context: Context) -> None:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(timeouts.pop()):
                await context.astep.run("quick", int)
        await context.astep.wait_for_signal("go")

    with worker:
        resume(start("t"))
    assert warnings_in(caplog) == ["native-timer"]


@pytest.mark.parametrize("returns", [False, True])
def test_a_wait_that_ends_early_only_in_a_replay_is_reported(
    returns: bool, worker: Worker, caplog: Log, monkeypatch: Any
) -> None:
    observe, timer = Race.observe, asyncio.Event()

    def expire(self: Race, *arguments: Any) -> None:
        observe(self, *arguments)
        timer.set()

    @worker.task("t")
    async def handler(context: Context) -> None:
        quick = asyncio.create_task(context.astep.run("quick", int))
        if context.checkpoint:
            with monkeypatch.context() as patch:
                patch.setattr(Race, "observe", expire)
                patch.setattr(History, "peek", lambda self: None)
                await timer.wait()
            if not returns:
                await context.astep.run("fallback", int)
        else:
            await quick
            context.save_checkpoint(True)
            await context.astep.wait_for_signal("go")

    with worker:
        resume(start("t"))
    assert warnings_in(caplog) == ["native-timer"]


def test_an_outcome_that_a_cancellation_overtakes_is_not_received(worker: Worker, monkeypatch: Any) -> None:
    deliver, seen = Scheduler._deliver, list[bool]()

    def deliver_late(self: Scheduler, call: Any, *rest: Any) -> None:
        deliver(self, call, *rest)
        if call.name == "close" and not seen:
            call.branch.cancel()

    @worker.task("t")
    async def handler(context: Context) -> None:
        close = asyncio.create_task(context.astep.run("close", int))
        await asyncio.wait([close], timeout=0.2 if seen else None)
        seen.append(close.cancel() or close.cancelled())
        await context.astep.wait_for_signal("go")

    monkeypatch.setattr(Scheduler, "_deliver", deliver_late)
    with worker:
        resume(start("t"))
    assert seen == [True, True]


@pytest.mark.parametrize("loop", [asyncio, uvloop])
def test_a_suspension_reports_the_timeout_that_it_discards(loop: Any, worker: Worker, monkeypatch: Any) -> None:
    monkeypatch.setattr(asyncio, "new_event_loop", loop.new_event_loop)

    @worker.task("t")
    async def handler(context: Context) -> None:
        async with asyncio.timeout(3600):
            await context.astep.wait_for_signal("go")

    with worker:
        blocked_at(task := start("t"), "go")
    (line,) = log_of(task)
    assert line.endswith("[warning native-timer]")


def test_a_suspended_loser_logs_nothing(worker: Worker, caplog: Log) -> None:
    @worker.task("t")
    async def handler(context: Context) -> None:
        async def loser() -> None:
            await asyncio.gather(context.astep.sleep("long", 3600))

        both = [asyncio.create_task(loser()), asyncio.create_task(context.astep.run("winner", int))]
        await asyncio.wait(both, timeout=3600, return_when="FIRST_COMPLETED")
        await context.astep.wait_for_signal("go")

    with worker:
        resume(start("t"))
    gc.collect()
    assert not caplog.messages


@pytest.mark.parametrize(("names", "expected"), [("axc", ["renamed-step"]), ("axbc", []), ("ac", [])])
def test_only_a_renamed_step_is_reported(names: str, expected: list[str], worker: Worker, caplog: Log) -> None:
    versions = [names, "abc"]

    @worker.task("t")
    def handler(context: Context) -> None:
        for name in versions.pop():
            context.step.run(name, int)
        context.step.wait_for_signal("go")
        context.step.run("end", int)

    with worker:
        resume(start("t"))
    assert warnings_in(caplog) == expected


def release() -> None: ...


@contextlib.contextmanager
def reservation() -> Iterator[None]:
    try:
        yield
    finally:
        release()


def with_finally(context: Context) -> None:
    try:
        context.step.wait_for_signal("go")
    except ValueError:
        return
    finally:
        release()


async def with_manager(context: Context) -> None:
    with reservation():
        await asyncio.gather(context.astep.wait_for_signal("go"))


def with_local_cleanup(context: Context) -> None:
    with reservation():
        context.step.run("use", int)
    try:
        with futures.ThreadPoolExecutor() as pool, contextlib.suppress(KeyError), threading.Lock():
            pool.submit(lambda: context.step.wait_for_signal("go")).result()
    finally:
        context.log("releasing")
        context.step.run("release", release)


def with_intent(context: Context) -> None:
    try:
        context.step.wait_for_signal("go")
    except penstock.Suspended:
        raise
    except BaseException:
        release()


tenant: ContextVar[str] = ContextVar("tenant")
durations = Summary("durations", "", registry=None)


@contextlib.contextmanager
def acting_as(name: str) -> Iterator[None]:
    token = tenant.set(name)
    try:
        yield
    finally:
        tenant.reset(token)


def with_scopes(context: Context) -> None:
    try:
        with acting_as("acme"), timezone.override("UTC"), durations.time():
            context.step.wait_for_signal("go")
    finally:
        print("leaving", str(context.id), len(context.headers))


class Device:
    def reset(self) -> None: ...


def with_reset(context: Context) -> None:
    device = Device()
    try:
        context.step.wait_for_signal("go")
    finally:
        device.reset()


HARMFUL = [with_finally, with_manager, with_reset]


@pytest.mark.parametrize("handler", [*HARMFUL, with_local_cleanup, with_intent, with_scopes])
def test_cleanup_at_a_suspension_is_reported(handler: Any, worker: Worker, caplog: Log) -> None:
    worker.task("t")(handler)
    with worker:
        resume(start("t"))
    assert warnings_in(caplog) == ["cleanup-at-suspension"] * (handler in HARMFUL)
