"""Replays with Python's own concurrency. tests/features/replay interrupts random handlers."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import queue
import threading
import time
import traceback
from collections.abc import Iterator
from concurrent import futures
from typing import Any

import pytest

import penstock
from penstock import After, Context, Handlers, OnSignal, Worker, default_client, errors
from penstock._workflows import branches
from penstock.testing import TestBroker, TestQueue
from worker_support import PATIENCE, death_of, until

tasks = Handlers("q")
in_both_styles = pytest.mark.parametrize("style", ["threads", "coroutines"])


@tasks.task
def echo(text: str) -> str:
    return text


@pytest.fixture
def worker(penstock_broker: TestBroker) -> Worker:
    return Worker(tasks, queues=["q"])


def start(type_: str, **options: Any) -> Any:
    return default_client().enqueue("q", type_, {}, **{"max_attempts": 1, "initial_backoff": 0.001, **options})


def states(task: str) -> dict[str, str]:
    return {step.name: step.state for step in default_client().get_workflow(task).steps}


def blocked_at(task: str, step: str) -> None:
    def arrived() -> bool:
        started, info = step in states(task), default_client().get(task)
        assert not info.finished, info.error
        return started and info.state == "blocked"

    until(arrived)


def resume(task: Any) -> Any:
    blocked_at(task, "go")
    default_client().signal(task, "go")
    return task.wait(PATIENCE)


def log_of(task: str) -> list[str]:
    return [line.text for line in default_client().log(task).lines]


@contextlib.contextmanager
def detached_pool() -> Iterator[futures.ThreadPoolExecutor]:
    pool = futures.ThreadPoolExecutor(8)
    try:
        yield pool
    finally:
        pool.shutdown(wait=False)


@in_both_styles
def test_a_loser_takes_no_signal_until_it_is_awaited_again(style: str, worker: Worker) -> None:
    @worker.task("threads")
    def threads(context: Context) -> Any:
        step = context.step
        with detached_pool() as pool:
            loser = pool.submit(lambda: step.wait_for_signal("loser", signal="vote").value)
            futures.wait([loser, pool.submit(step.call, "winner", echo, "")], return_when="FIRST_COMPLETED")
            time.sleep(0.01)
            step.wait_for_signal("go")
            return step.wait_for_signal("vote").value, loser.result()

    @worker.task("coroutines")
    async def coroutines(context: Context) -> Any:
        step = context.astep

        async def wrapper() -> Any:
            return (await asyncio.gather(step.wait_for_signal("loser", signal="vote")))[0].value

        loser = asyncio.create_task(wrapper())
        await next(asyncio.as_completed([loser, step.call("winner", echo, "")]))
        await asyncio.sleep(0.01)
        await step.wait_for_signal("go")
        return (await step.wait_for_signal("vote")).value, await loser

    with worker:
        blocked_at(task := start(style), "go")
        for vote in (1, 2):
            default_client().signal(task, "vote", vote)
        assert resume(task) == [1, 2]


def test_a_wait_times_out_and_takes_no_signal_in_a_branch_that_is_not_awaited_yet(worker: Worker) -> None:
    @worker.task("nested")
    def nested(context: Context) -> Any:
        step = context.step

        def branch() -> Any:
            loser = pool.submit(lambda: step.wait_for_signal("loser", signal="vote").value)
            futures.wait([loser, pool.submit(step.run, "winner", int)], return_when="FIRST_COMPLETED")
            futures.wait([loser], timeout=0.2)
            return step.wait_for_signal("vote").value

        with detached_pool() as pool:
            background = pool.submit(branch)
            step.wait_for_signal("go")
            return background.result()

    with worker:
        blocked_at(task := start("nested"), "vote")
        for vote in (1, 2):
            default_client().signal(task, "vote", vote)
        assert resume(task) == 1


@in_both_styles
def test_an_uncaught_error_is_retried_although_a_sibling_continues(style: str, worker: Worker) -> None:
    divisors = [1, 0]

    def flaky() -> int:
        return 1 // divisors.pop()

    def after_failure(task: str) -> None:
        until(lambda: states(task).get("flaky") in ("failed", "completed"))

    @worker.task("threads")
    def threads(context: Context) -> int:
        def sibling() -> None:
            context.step.run("first", after_failure, context.id)
            context.step.run("second", int)

        with futures.ThreadPoolExecutor() as pool:
            pool.submit(sibling)
            return pool.submit(context.step.run, "flaky", flaky).result()

    @worker.task("coroutines")
    async def coroutines(context: Context) -> int:
        unread = asyncio.create_task(context.astep.run("flaky", flaky))
        await context.astep.run("first", lambda: asyncio.to_thread(after_failure, context.id))
        await context.astep.run("second", int)
        return await unread

    with worker:
        assert start(style, max_attempts=2).wait(PATIENCE) == 1


def test_a_final_failure_rejects_the_task_after_its_compensation_is_retried(worker: Worker) -> None:
    ships, refunds = [1, 0], [1, 0]

    @worker.task("saga")
    async def saga(context: Context) -> None:
        try:
            await context.astep.run("ship", lambda: 1 / ships.pop())
        except ZeroDivisionError as error:
            await context.astep.run("refund", lambda: 1 / refunds.pop())
            await asyncio.gather(context.astep.call("notify", echo, ""), return_exceptions=True)
            raise LookupError("no courier") from error

    with worker:
        _, text = death_of(task := start("saga", max_attempts=5))
    assert "LookupError: no courier (step ship failed and the handler continued" in text
    assert (ships, refunds, default_client().get(task).dead_reason) == ([1], [], "rejected")
    assert states(task)["notify"] == "completed"
    assert default_client().get_workflow(task).steps[0].handled


def test_a_replay_that_cannot_restore_a_class_takes_no_other_path(worker: Worker) -> None:
    class Declined(Exception):
        pass

    def charge() -> None:
        raise Declined

    @worker.task("order")
    def order(context: Context) -> None:
        try:
            context.step.run("charge", charge)
        except Declined:
            Declined.__qualname__ = "Renamed"
            context.step.call("notify", echo, "")
        except Exception:
            context.step.run("fallback", int)

    with worker:
        assert "took another path" in death_of(task := start("order"))[1]
    assert "fallback" not in states(task)


@in_both_styles
def test_a_step_times_out_and_suspends_for_its_backoff(style: str, worker: Worker, penstock_broker: TestBroker) -> None:
    options: Any = {"max_attempts": 2, "initial_backoff": 600, "backoff_jitter": 0, "timeout": 0.01}
    ended = threading.Semaphore(0)

    @worker.task("threads")
    def threads(context: Context) -> None:
        context.step.options(**options).run("slow", ended.acquire)

    @worker.task("coroutines")
    async def coroutines(context: Context) -> None:
        await context.astep.options(**options).run("slow", asyncio.Event().wait)

    with worker:
        blocked_at(task := start(style, max_attempts=5), "slow")
        ended.release()  # a stuck thread would delay the retry
        penstock_broker.advance(600)
        assert "TimeoutError: step slow timed out after 0.01 s (step slow has used up" in death_of(task)[1]
    ended.release()
    assert default_client().get_workflow(task).steps[0].attempts == 2


def test_native_timeouts_win_again_in_a_replay(worker: Worker) -> None:
    @worker.task("race")
    async def race(context: Context) -> Any:
        step = context.astep
        await step.run("first", int)

        async def slow() -> None:
            context.log("slow")
            limit.reschedule(0)
            await asyncio.Event().wait()

        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.01 if context.read_checkpoint() else None) as limit:
                await step.run("slow", slow)
        context.save_checkpoint(True)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(step.wait_for_signal("early", signal="go"), 0.05)
        await asyncio.wait_for(step.wait_for_signal("go"), 3600)

    with worker:
        resume(task := start("race"))
    ran, warning = log_of(task)
    assert ran == "slow"
    assert "use step.select" in warning


@pytest.mark.full
@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
@in_both_styles
def test_a_handler_that_waits_for_a_queue_is_suspended(style: str, worker: Worker) -> None:
    @worker.task("threads")
    def threads(context: Context) -> str:
        results: queue.Queue[str] = queue.Queue()
        threading.Thread(target=lambda: results.put(context.step.wait_for_signal("go").value or "done")).start()
        return results.get()

    @worker.task("coroutines")
    async def coroutines(context: Context) -> str:
        results: asyncio.Queue[str] = asyncio.Queue()

        async def produce() -> None:
            results.put_nowait((await context.astep.wait_for_signal("go")).value or "done")

        _producer = asyncio.create_task(produce())  # noqa: RUF006
        return await results.get()

    with worker:
        assert resume(start(style)) == "done"


@in_both_styles
def test_threads_and_event_loops_can_be_nested(style: str, worker: Worker) -> None:
    @worker.task("threads")
    def threads(context: Context) -> Any:
        async def inner() -> Any:
            return (await asyncio.gather(context.astep.call("a", echo, "a"), context.astep.wait_for_signal("go")))[0]

        return asyncio.run(inner())

    @worker.task("coroutines")
    async def coroutines(context: Context) -> Any:
        await asyncio.shield(asyncio.to_thread(lambda: context.step.wait_for_signal("go")))
        return await context.astep.call("a", echo, "a")

    with worker:
        assert resume(start(style)) == "a"


def test_a_pool_that_waits_for_a_loser_causes_a_warning(worker: Worker) -> None:
    @worker.task("race")
    def race(context: Context) -> None:
        with futures.ThreadPoolExecutor() as pool:
            loser = pool.submit(lambda: context.step.wait_for_signal("go").value)
            futures.wait([loser, pool.submit(context.step.run, "winner", int)], return_when="FIRST_COMPLETED")

    with worker:
        resume(task := start("race"))
    assert "pool.shutdown(wait=False)" in log_of(task)[0]


def test_select_returns_its_winner_and_each_line_is_logged_once(worker: Worker) -> None:
    @worker.task("choose")
    def choose(context: Context) -> None:
        context.log("begin")
        for name, case in (("child", echo.with_args("hi")), ("nap", After(0.01)), ("go", OnSignal("go"))):
            try:
                first = context.step.select(name, {"late": After(3600), "soon": case})
            finally:
                context.log(name)
            context.log(f"{first.case} {first.value}")

    with worker:
        resume(task := start("choose"))
    assert log_of(task) == ["begin", "child", "soon hi", "nap", "soon None", "go", "soon None"]
    first = default_client().get_workflow(task).steps[0]
    assert (first.kind, first.winner) == ("select", "soon")


@in_both_styles
def test_a_cancelled_handler_can_defer_the_cleanup_of_its_last_step(style: str, worker: Worker) -> None:
    refunds: list[str] = []

    @worker.task
    def refund(receipt: str) -> None:
        refunds.append(receipt)

    def charge(context: Context) -> str:
        default_client().cancel(context.id)
        context.sleep(PATIENCE)
        return "receipt"

    @worker.task("threads")
    def threads(context: Context) -> None:
        context.step.defer("undo", refund, context.step.run("charge", charge, context))
        context.step.run("ship", refunds.append, "shipped")

    @worker.task("coroutines")
    async def coroutines(context: Context) -> None:
        await context.astep.defer("undo", refund, await context.astep.run("charge", charge, context))
        await asyncio.Event().wait()

    with pytest.MonkeyPatch.context() as patch, worker:
        patch.setattr("penstock._workflows.runtime._CANCEL_GRACE", PATIENCE)
        with pytest.raises(errors.TaskCancelled):
            start(style).wait(PATIENCE)
    assert refunds == ["receipt"]


@pytest.mark.full
def test_large_results_are_replayed_in_batches(worker: Worker) -> None:
    @worker.task("large")
    async def large(context: Context) -> bool:
        values = [bytes([index]) * 100_000 for index in range(70)]
        stored = await asyncio.gather(*(context.astep.run(str(each[0]), bytes, each) for each in values))
        await context.astep.wait_for_signal("go")
        return stored == values

    with worker:
        assert resume(start("large")) is True


def test_the_test_queue_retries_steps_and_keeps_final_failures() -> None:
    local, calls = Handlers("q"), list[str]()

    def fail(name: str) -> None:
        calls.append(name)
        raise penstock.Reject(name) if name == "rejects" else KeyError(name)

    @local.task(max_attempts=2)
    def order(context: Context) -> None:
        for name in ("retried", "rejects"):
            with contextlib.suppress(Exception):
                context.step.options(max_attempts=3).run(name, fail, name)
        context.step.run("uncaught", fail, "uncaught")

    with TestQueue(local), pytest.raises(errors.TaskDead, match="uncaught"):
        order.enqueue().wait()
    assert calls == ["retried"] * 3 + ["rejects"] + ["uncaught"] * 2


@in_both_styles
def test_a_timer_wins_again_if_the_handler_then_awaits_the_loser(style: str, worker: Worker) -> None:
    in_time = []

    @worker.task("threads")
    def threads(context: Context) -> None:
        release = threading.Event()
        with futures.ThreadPoolExecutor(1) as pool:
            slow = pool.submit(context.step.run, "slow", release.wait)
            # Many short waits, so that a stalled process cannot miss the race.
            in_time.append(any(futures.wait([slow], timeout=0.05).done for _ in range(10)))
            release.set()
        context.step.wait_for_signal("go")

    @worker.task("coroutines")
    async def coroutines(context: Context) -> None:
        release = asyncio.Event()
        slow = asyncio.create_task(context.astep.run("slow", release.wait))
        for _ in range(10):
            await asyncio.wait([slow], timeout=0.05)
        in_time.append(slow.done())
        release.set()
        await slow
        await context.astep.wait_for_signal("go")

    with worker:
        resume(start(style))
    assert in_time == [False, False]


def test_a_thread_that_stops_waiting_during_a_survey_counts_as_running() -> None:
    with pytest.raises(TimeoutError) as raised:
        futures.Future().result(0)
    stack = [frame for frame, _ in traceback.walk_tb(raised.tb)]
    assert branches.of_thread(stack) == branches.Activity("running")


def test_no_garbage_is_collected_while_other_threads_are_inspected(worker: Worker, monkeypatch: Any) -> None:
    collecting, of_thread = set(), branches.of_thread

    def record(stack: Any) -> Any:
        collecting.add(gc.isenabled())
        return of_thread(stack)

    @worker.task("threads")
    def threads(context: Context) -> None:
        with futures.ThreadPoolExecutor(1) as pool:
            pool.submit(context.step.run, "a", int).result()

    monkeypatch.setattr(branches, "of_thread", record)
    with worker:
        start("threads").wait(PATIENCE)
    assert collecting == {False}
    until(gc.isenabled)
