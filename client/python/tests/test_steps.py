"""Durable handlers. tests/languages/cases/workflow_*.yaml has the rules that all libraries share."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import os
import queue
import threading
import time
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from datetime import date, timedelta
from pathlib import Path
from typing import Any, assert_type

import pytest
from pydantic import BaseModel

import penstock
from penstock import ChildFailed, Context, Failure, Handlers, NewTask, Reject, Signal, Worker, default_client, errors
from penstock.testing import FakeContext, TestBroker, TestQueue
from worker_support import PATIENCE, death_of, stop_of, until

pytestmark = pytest.mark.full
tasks = Handlers()  # children inherit the queue
in_both_pools = pytest.mark.parametrize("processes", [False, True], ids=["threads", "processes"])


class Charge(BaseModel):
    id: uuid.UUID
    day: date


def charge(log: str) -> Charge:
    with open(log, "a") as file:
        file.write("charged\n")
    return Charge(id=uuid.uuid4(), day=date(2027, 1, 31))


@tasks.task
def double(number: int) -> int:
    if number < 0:
        raise Reject("negative")
    return 2 * number


@tasks.task
def echo(text: str) -> str:
    return text


@tasks.task(queue="q", max_attempts=1)
def everything(context: Context, log: str) -> list[Any]:
    step = context.step
    charged = assert_type(step.run("charge", charge, log), Charge)
    large = step.run("large", os.urandom, 900_000)
    step.sleep("nap", timedelta(days=30))
    due = assert_type(step.wait_for_signal("due", type=date), Signal[date])
    assert step.wait_for_signal("empty", timeout=3600) == Signal(None, "")
    assert step.wait_for_signal("never", timeout=0) is None
    called = [step.call(f"call-{number}", double, number) for number in range(3)]
    mapped = step.map("again", double, step.map("map", double, called))
    return [charged.day.year, len(large), due.value.month, assert_type(list(mapped), list[int])]


@tasks.task(queue="q", max_attempts=2, initial_backoff=0.001)
def flaky(context: Context, log: str) -> None:
    if context.attempt >= 2:
        context.step.run("charge", charge, log)
    raise RuntimeError("flaky")


@tasks.task(queue="q")
def gated(context: Context, directory: str) -> None:
    def body() -> None:
        charge(f"{directory}/log")
        until(Path(directory, "go").exists)

    context.step.run("body", body)


@pytest.fixture
def worker(penstock_broker: TestBroker) -> Worker:
    return Worker(tasks, queues=["q"])


def wait_until_blocked(task: str) -> None:
    until(lambda: (info := default_client().get(task)).finished or info.state == "blocked")
    assert default_client().get(task).error is None


@in_both_pools
def test_every_kind_of_step_across_a_restart(processes: bool, penstock_broker: TestBroker, tmp_path: Path) -> None:
    with Worker(tasks, concurrency=1, processes=processes):
        task = everything.enqueue(str(tmp_path / "log"))
        penstock_broker.wait_for_step(task, "nap", timeout=PATIENCE)
        default_client().signal(task, "empty")
        penstock_broker.stop()
        penstock_broker.start()
        penstock_broker.advance(timedelta(days=30))
        default_client().signal(task, "due", date(2027, 3, 1), type=date)
        assert task.wait(PATIENCE) == [2027, 900_000, 3, [0, 8, 16]]
    assert (tmp_path / "log").read_text() == "charged\n"
    with pytest.raises(errors.FailedPrecondition, match="is completed and has not started step 'typo'"):
        penstock_broker.wait_for_step(task, "typo")


@in_both_pools
def test_a_result_is_stored_after_an_outage_that_outlasts_the_call(
    processes: bool,
    penstock_broker: TestBroker,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    caplog: pytest.LogCaptureFixture,
) -> None:
    with Worker(tasks, processes=processes):
        task = gated.enqueue(str(tmp_path))
        until((tmp_path / "log").exists)
        penstock_broker.stop()
        with monkeypatch.context() as patch:
            patch.setattr("penstock._workflows.transport.CALL_TIMEOUT", 0.02)
            (tmp_path / "go").touch()
            until(lambda: "retrying until the call times out" in caplog.text)
        penstock_broker.start()
        task.wait(PATIENCE)
    assert (tmp_path / "log").read_text() == "charged\n"


@in_both_pools
def test_a_last_attempt_that_stores_a_step_is_not_reported_as_dead(
    processes: bool, penstock_broker: TestBroker, tmp_path: Path
) -> None:
    worker = Worker(tasks, processes=processes)
    dead: queue.Queue[bool] = queue.Queue()
    worker.on_failed(lambda context, failure: dead.put(failure.dead))
    with worker:
        death_of(flaky.enqueue(str(tmp_path / "log")))
        assert [dead.get(timeout=PATIENCE) for _ in range(3)] == [False, False, True]


async def gather(*branches: Any) -> Any:
    return await asyncio.gather(*branches)


async def gather_exceptions(*branches: Any) -> Any:
    return await asyncio.gather(*branches, return_exceptions=True)


async def task_group(*branches: Any) -> Any:
    async with asyncio.TaskGroup() as group:
        started = [group.create_task(branch) for branch in branches]
    return [each.result() for each in started]


async def subtasks(*branches: Any) -> Any:
    return [await each for each in list(map(asyncio.create_task, branches))]


@pytest.mark.parametrize("join", [gather, gather_exceptions, task_group, subtasks])
def test_concurrent_branches_run_each_body_once_and_suspend_without_a_failure(
    join: Callable[..., Any], worker: Worker, caplog: pytest.LogCaptureFixture
) -> None:
    ran: list[int] = []
    failures: list[Failure | Exception] = []
    worker.on_failed(lambda context, failure: failures.append(failure))

    @worker.use
    @contextlib.contextmanager
    def report(context: Context) -> Iterator[None]:
        try:
            yield
        except Exception as error:
            failures.append(error)
            raise

    @worker.task(max_attempts=1)
    async def parent(context: Context) -> Any:
        step = context.astep

        async def body(number: int) -> int:
            ran.append(number)
            await default_client().as_async().signal(context.id, f"after-{number}")
            return number

        async def branch(number: int) -> int:
            doubled = await step.call(f"call-{number}", double, await step.run(f"first-{number}", body, number))
            return assert_type(await step.run(f"second-{number}", body, doubled), int)

        return (await join(step.wait_for_signal("after-6"), branch(1), branch(3)))[1:]

    with worker:
        assert parent.enqueue().wait(PATIENCE) == [2, 6]
    gc.collect()
    assert sorted(ran) == [1, 2, 3, 6]
    assert failures == []
    assert [record for record in caplog.records if record.levelno >= logging.ERROR] == []


def test_a_waiting_branch_does_not_hide_a_failed_one(worker: Worker) -> None:
    @worker.task(max_attempts=1)
    async def coroutines(context: Context) -> None:
        await task_group(context.astep.wait_for_signal("never"), context.astep.run("fail", divmod, 1, 0))

    with worker:
        assert "ZeroDivisionError" in death_of(coroutines.enqueue())[1]


def test_a_failure_waits_for_the_body_of_a_sibling(worker: Worker) -> None:
    @worker.task(max_attempts=1)
    async def parent(context: Context) -> None:
        ended = asyncio.Event()
        try:
            await gather(context.astep.run("slow", ended.wait), context.astep.run("fail", divmod, 1, 0))
        finally:
            asyncio.get_running_loop().call_later(0.2, ended.set)

    with worker:
        death_of(task := parent.enqueue())
        steps = default_client().get_workflow(task).steps
        assert [step.name for step in steps if step.state == "completed"] == ["slow"]


def test_a_signal_of_another_type_stops_the_workflow_until_it_is_discarded(worker: Worker) -> None:
    @worker.task(max_attempts=1)
    def order(context: Context) -> None:
        context.step.wait_for_signal("due", type=date)

    with worker:
        task = order.enqueue()
        default_client().signal(task, "due", "soon")
        assert "--from due" in stop_of(task).message
        default_client().retry_workflow(task, from_step="due")
        default_client().signal(task, "due", "2027-03-01")
        task.wait(PATIENCE)


def test_a_step_can_return_empty_bytes(worker: Worker) -> None:
    @worker.task(max_attempts=1)
    def order(context: Context) -> None:
        assert context.step.run("empty", lambda: b"") == b""
        context.step.call("replay", double, 1)

    with worker:
        order.enqueue().wait(PATIENCE)


def test_the_first_of_two_signals_wins(worker: Worker) -> None:
    @worker.task
    async def race(context: Context) -> str:
        waits = [asyncio.create_task(context.astep.wait_for_signal(name), name=name) for name in ("yes", "no")]
        done, pending = await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
        for loser in pending:
            loser.cancel()
        return await context.astep.call("then", echo, await context.astep.run("winner", done.pop().get_name))

    with worker:
        wait_until_blocked(task := race.enqueue())
        default_client().signal(task, "no")
        assert task.wait(PATIENCE) == "no"


def test_an_async_map_reads_an_async_iterable_and_marks_failures(worker: Worker) -> None:
    async def numbers() -> AsyncIterator[int]:
        for number in (1, -1, 2):
            yield number

    @worker.task(max_attempts=1)
    async def parent(context: Context) -> Any:
        results = await context.astep.map("all", double, numbers(), max_failures=1)
        with pytest.raises(TypeError, match="async for"):
            list(results)  # type: ignore[call-overload]
        messages = [each.error.message async for each in results.with_errors() if isinstance(each, ChildFailed)]
        return [assert_type(each, int | None) async for each in results], messages, len(results), results.failed

    with worker:
        assert parent.enqueue().wait(PATIENCE) == [[2, None, 4], ["negative"], 3, 1]


def test_a_map_sends_pages_within_the_message_limit_while_it_iterates() -> None:
    with TestBroker("--limits.message=144KiB", "--limits.payload=32KiB", "--limits.result=32KiB") as broker:
        worker, client = Worker(tasks, queues=["q"], endpoint=broker.endpoint), broker.client()

        @worker.task(max_attempts=1)
        def parent(context: Context) -> int:
            def items() -> Iterator[str]:
                yield from ["x" * 30_000] * 100
                assert client.get_workflow(context.id).steps[0].children > 90

            return sum(map(len, context.step.map("all", echo, items())))

        with worker:
            assert parent.enqueue().wait(PATIENCE) == 3_000_000


def test_a_map_resumes_although_middleware_changes_every_payload(
    worker: Worker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("penstock._producer.outgoing._middleware", [])

    @penstock.on_enqueue
    def add_nonce(task: NewTask) -> NewTask:
        return NewTask(task.queue, task.type, {**task.payload, "nonce": uuid.uuid4()}, **task.options)

    @worker.task(unknown_fields="ignore")
    def tolerant(number: int) -> int:
        return 2 * number

    @worker.task(initial_backoff=0.001, unknown_fields="ignore")
    def parent(context: Context) -> list[int]:
        def items() -> Iterator[int]:
            yield from range(1_500)
            if context.attempt == 1:
                raise ConnectionError("the cursor broke")

        return list(context.step.map("all", tolerant, items()))

    with worker:
        assert parent.enqueue().wait(PATIENCE) == list(range(0, 3_000, 2))
    assert default_client().queues.get("q").stats.enqueued_total == 1_501


MISUSES: dict[str, Callable[[Any], object]] = {
    "step 'b' cannot be used inside a step": lambda context: context.step.run("a", context.step.sleep, "b", 1),
    "context.enqueue cannot be used inside a step": lambda context: context.step.run("a", context.enqueue, "q", "t"),
    "the name must be": lambda context: context.step.run("$a", time.time),
    "expected a function": lambda context: context.step.run("a", time.time()),
    "make the handler async": lambda context: context.step.run("a", asyncio.sleep, 0),
    "step 'a': result": lambda context: context.step.run("a", lambda: threading.Lock()),
    "must be seconds or a timedelta": lambda context: context.step.sleep("a", "1d"),
    "payload.number": lambda context: context.step.call("a", double, "one"),
    "unique": lambda context: context.step.call("a", double.options(unique_key="k"), 1),
    "max_attempts": lambda context: context.step.options(max_attempts=0).run("a", time.time),
    "max_backoff": lambda context: context.step.options(initial_backoff=2, max_backoff=1).run("a", time.time),
    "timeout": lambda context: context.step.options(timeout=0).run("a", time.time),
    "at least one case": lambda context: context.step.select("a", {}),
    "must be OnSignal": lambda context: context.step.select("a", {"late": 60}),
    "items must be": lambda context: context.step.map("a", echo, "text"),
    "pass sorted(items)": lambda context: context.step.map("a", echo, {"x", "y"}),
    "limits.result": lambda context: context.step.run("a", bytes, 2 << 20),
    "cost: tokens": lambda context: context.step.options(cost={"tokens": -1}).run("a", time.time),
    "max_failures": lambda context: context.step.map("a", double, [1], max_failures=-1),
}


def test_misuse_rejects_the_task_even_if_it_is_caught(worker: Worker) -> None:
    @worker.task
    def parent(context: Context, message: str) -> None:
        with contextlib.suppress(BaseException):
            MISUSES[message](context)

    @worker.batch("batch")
    def batch(contexts: list[Context], payloads: list[Any]) -> None:
        contexts[0].step.sleep("a", 1)

    with worker:
        for message in MISUSES:
            assert message in death_of(parent.enqueue(message))[1]
        assert "a batch handler cannot use steps" in death_of(default_client().enqueue("q", "batch"))[1]


def test_a_cancelled_handler_starts_no_further_step(worker: Worker) -> None:
    @worker.task
    def parent(context: Context) -> None:
        context.step.run("first", lambda: default_client().cancel(context.id) or context.sleep(PATIENCE))
        context.step.run("second", ran.set)

    ran = threading.Event()
    with worker, pytest.raises(errors.TaskCancelled):
        parent.enqueue().wait(PATIENCE)
    assert not ran.is_set()


def test_a_stale_fencing_token_stops_the_handler_before_any_body(worker: Worker) -> None:
    seen: queue.Queue[object] = queue.Queue()

    @worker.task
    def stale(context: Context) -> None:
        context._delivery.fencing_token += 1
        with contextlib.suppress(penstock.Cancelled):
            context.step.run("body", seen.put, "ran")
        seen.put(context.cancel_reason)

    with worker:
        stale.enqueue()
        assert seen.get(timeout=PATIENCE) == "lease_lost"


def test_follow_ups_and_checkpoints_span_suspensions(worker: Worker) -> None:
    @worker.task
    def parent(context: Context) -> Any:
        context.enqueue("later", "t")
        context.save_checkpoint("saved")
        context.step.wait_for_signal("go")
        return context.read_checkpoint()

    with worker:
        wait_until_blocked(task := parent.enqueue())
        default_client().signal(task, "go")
        assert task.wait(PATIENCE) == "saved"
    assert [task.parent for task in default_client().list("later")] == [None]


@pytest.mark.parametrize("on_loop", [False, True])
def test_helpers_without_a_broker_store_results_and_reject_waits(on_loop: bool, tmp_path: Path) -> None:
    with TestQueue(tasks) as fake:
        flaky.enqueue(str(tmp_path / "log"))
        with pytest.raises(errors.TaskDead, match="flaky"):
            asyncio.run(fake.arun_until_idle()) if on_loop else fake.run_until_idle()
        assert len(fake.tasks[0].attempts) == 3
        assert (tmp_path / "log").read_text() == "charged\n"
        with pytest.raises(NotImplementedError, match="steps that wait.*use TestBroker"):
            everything.enqueue(str(tmp_path / "log")).wait()
    assert FakeContext().step.run("untyped", lambda: (2027, 1)) == [2027, 1]  # type: ignore[comparison-overlap]
