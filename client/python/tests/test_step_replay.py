"""Replays with Python's own concurrency. tests/features/replay interrupts random handlers."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import threading
from concurrent.futures import Future
from typing import Any

import pytest

import penstock
from penstock import After, Context, Handlers, OnSignal, Worker, default_client, errors
from penstock._workflows.scheduler import Scheduler
from penstock.testing import TestBroker, TestQueue
from worker_support import PATIENCE, death_of, stop_of, until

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


@pytest.mark.parametrize("race", ["wait", "as_completed"])
def test_a_loser_takes_no_signal_until_it_is_awaited_again(race: str, worker: Worker) -> None:
    @worker.task("t")
    async def handler(context: Context) -> Any:
        step = context.astep

        async def wrapper() -> Any:
            return (await asyncio.gather(step.wait_for_signal("loser", signal="vote")))[0].value

        both = [loser := asyncio.create_task(wrapper()), asyncio.create_task(step.call("winner", echo, ""))]
        await (
            asyncio.wait(both, return_when="FIRST_COMPLETED") if race == "wait" else next(asyncio.as_completed(both))
        )
        await asyncio.gather(step.wait_for_signal("go"))
        return (await step.wait_for_signal("vote")).value, await loser

    with worker:
        blocked_at(task := start("t"), "go")
        for vote in (1, 2):
            default_client().signal(task, "vote", vote)
        assert resume(task) == [1, 2]


def test_a_loser_takes_no_signal_while_the_handler_awaits_io(worker: Worker) -> None:
    @worker.task("t")
    async def handler(context: Context) -> Any:
        step = context.astep
        loser = asyncio.create_task(step.wait_for_signal("loser", signal="vote"))
        await asyncio.wait([loser, asyncio.create_task(step.run("winner", int))], return_when="FIRST_COMPLETED")
        default_client().signal(context.id, "vote", 1)
        response: Future[None] = Future()
        threading.Timer(0.3, response.set_result, [None]).start()
        await asyncio.wrap_future(response)
        vote = await step.wait_for_signal("vote", timeout=0)
        return vote and vote.value

    with worker:
        assert start("t").wait(PATIENCE) == 1


def test_as_completed_waits_for_each_signal(worker: Worker) -> None:
    @worker.task("t")
    async def handler(context: Context) -> Any:
        waits = [context.astep.wait_for_signal(name) for name in ("a", "b")]
        return [(await each).value for each in asyncio.as_completed(waits)]

    with worker:
        blocked_at(task := start("t"), "a")
        default_client().signal(task, "b", 1)
        until(lambda: any(each.state == "completed" for each in default_client().get_workflow(task).steps))
        default_client().signal(task, "a", 2)
        assert task.wait(PATIENCE) == [1, 2]


def test_a_background_wait_takes_its_signal(worker: Worker) -> None:
    @worker.task("t")
    async def handler(context: Context) -> bool:
        background = asyncio.create_task(context.astep.wait_for_signal("early"))
        await context.astep.wait_for_signal("go")
        return background.done()

    with worker:
        blocked_at(task := start("t"), "go")
        default_client().signal(task, "early")
        assert resume(task) is True


def test_the_sets_of_asyncio_wait_have_the_same_order_in_every_run(worker: Worker) -> None:
    orders = []

    @worker.task("t")
    async def handler(context: Context) -> None:
        done, _ = await asyncio.wait(
            [asyncio.create_task(context.astep.run(name, str, name)) for name in "abcdefghijkl"]
        )
        orders.append("".join(each.result() for each in done))
        await context.astep.wait_for_signal("go")

    with worker:
        resume(start("t"))
    assert orders == ["abcdefghijkl"] * 2


def test_an_uncaught_error_is_retried_although_a_sibling_continues(worker: Worker) -> None:
    divisors = [1, 0]

    @worker.task("t")
    async def handler(context: Context) -> int:
        unread = asyncio.create_task(context.astep.run("flaky", lambda: 1 // divisors.pop()))
        await context.astep.run("first", asyncio.to_thread, until, lambda: states(context.id).get("flaky") == "failed")
        await context.astep.run("second", int)
        return await unread

    with worker:
        assert start("t", max_attempts=2).wait(PATIENCE) == 1


def test_a_failure_that_releases_a_semaphore_is_final(worker: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("penstock._workflows.waits._AWAITED_MAX", 0)

    @worker.task("t")
    async def handler(context: Context) -> list[str]:
        limit = asyncio.Semaphore(1)

        async def limited(step: Any, *arguments: Any) -> Any:
            async with limit:
                return await step(*arguments)

        step = context.astep
        branches = (
            limited(step.run, "a", divmod, 1, 0),
            limited(step.wait_for_signal, "go"),
            limited(step.run, "b", int),
        )
        return [type(each).__name__ for each in await asyncio.gather(*branches, return_exceptions=True)]

    with worker:
        assert resume(start("t")) == ["ZeroDivisionError", "Signal", "int"]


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
            context.step.wait_for_signal("go")
        except Exception:
            context.step.run("fallback", int)

    with worker:
        blocked_at(task := start("order"), "go")
        default_client().signal(task, "go")
        assert "was not restored exactly" in stop_of(task).message
    assert "fallback" not in states(task)


def test_a_replay_that_misses_an_attribute_of_an_error_names_it(worker: Worker) -> None:
    def charge() -> None:
        error = ValueError()
        vars(error)["detail"] = {"code": "nsf"}
        raise error

    @worker.task("order")
    def order(context: Context) -> None:
        try:
            context.step.run("charge", charge)
        except ValueError as error:
            context.step.run(error.detail["code"], int)  # type: ignore[attr-defined]
        context.step.wait_for_signal("go")

    with worker:
        blocked_at(task := start("order"), "go")
        default_client().signal(task, "go")
        message = stop_of(task).message
    assert "the error of step 'charge' has no detail" in message
    assert "no attribute 'detail'; only the scalar attributes of a step's error are stored" in message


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


def test_a_timeout_that_cancels_a_function_wins_again_in_a_replay(worker: Worker) -> None:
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
        await step.wait_for_signal("go")

    with worker:
        resume(task := start("race"))
    assert log_of(task) == ["slow"]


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


def test_a_suspended_loser_logs_nothing(worker: Worker, caplog: pytest.LogCaptureFixture) -> None:
    @worker.task("t")
    async def handler(context: Context) -> None:
        async def loser() -> None:
            await asyncio.gather(context.astep.sleep("long", 3600))

        both = [asyncio.create_task(loser()), asyncio.create_task(context.astep.run("winner", int))]
        await asyncio.wait(both, return_when="FIRST_COMPLETED")
        await context.astep.wait_for_signal("go")

    with worker:
        resume(start("t"))
    gc.collect()
    assert not caplog.messages


def test_a_handler_that_waits_for_a_queue_is_suspended(worker: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("penstock._workflows.waits._AWAITED_MAX", 0)

    @worker.task("t")
    async def handler(context: Context) -> str:
        results: asyncio.Queue[str] = asyncio.Queue()

        async def produce() -> None:
            results.put_nowait((await context.astep.wait_for_signal("go")).value or "done")

        _producer = asyncio.create_task(produce())  # noqa: RUF006
        return await results.get()

    with worker:
        assert resume(start("t")) == "done"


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
