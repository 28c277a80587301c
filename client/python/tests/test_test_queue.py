"""`TestQueue` and `FakeContext`. The default endpoint refuses connections, so nothing here can reach a broker by accident."""

from __future__ import annotations

import asyncio
import contextvars
import datetime
import random
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import freezegun
import pytest

import penstock
from penstock import Context, NewTask, errors
from penstock.testing import FakeContext, TestBroker, TestQueue

handlers = penstock.Handlers("q")
calls: list[Any] = []


@pytest.fixture(autouse=True)
def _reset_calls() -> None:
    calls.clear()


@handlers.task
def record(value: Any, other: int = 0) -> None:
    calls.append(value)


@handlers.task(processes=True)
def next_day(day: datetime.date) -> datetime.date:
    calls.append(threading.current_thread())
    return day + datetime.timedelta(days=1)


@handlers.task
async def on_loop() -> int:
    calls.append(asyncio.get_running_loop())
    return 7


@handlers.task(max_attempts=3)
def flaky(context: Context, failures: int) -> int:
    context.enqueue(record.with_args(context.attempt))
    context.save_checkpoint(context.attempt)
    if context.attempt <= failures:
        raise OSError("disk full")
    return int(context.read_checkpoint(int, 0))


def test_tasks_run_on_request_on_the_callers_thread(penstock_queue: TestQueue) -> None:
    task = next_day.enqueue(datetime.date(2026, 1, 31))
    assert (calls, penstock.Client().get(task).state) == ([], "available")
    penstock_queue.run_until_idle()
    assert calls == [threading.current_thread()]
    assert task.wait() == datetime.date(2026, 2, 1)


@pytest.mark.parametrize("inline", [False, True])
def test_every_kind_of_enqueue_is_intercepted(inline: bool) -> None:
    async def enqueue() -> None:
        await record.aenqueue(3)
        async with penstock.AsyncClient() as client:
            tasks = await client.enqueue_many([record.with_args(4)])
            assert (await client.get(tasks[0])).finished == inline

    with penstock.Client() as client, TestQueue(inline=inline) as queue:
        client.enqueue("q", record.type, {"value": 0})
        client.enqueue_many([record.with_args(1)])
        record.submit(2).result()
        asyncio.run(enqueue())
        assert len(calls) == (5 if inline else 0)
        queue.run_until_idle()
    assert calls == [0, 1, 2, 3, 4]


def test_assert_enqueued_compares_arguments_and_options(penstock_queue: TestQueue) -> None:
    record.options(delay=60, headers={"a": "1", "b": "2"}, max_attempts=2, backoff="fixed").enqueue({"x": 1, "y": 2})
    expected = record.with_args(value={"y": 2, "x": 1})
    penstock_queue.assert_enqueued(expected, delay=datetime.timedelta(minutes=1), headers={"a": "1"}, max_attempts=2)
    penstock_queue.assert_enqueued(record.type, priority=5)
    differences: list[dict[str, Any]] = [
        {"delay": 0},
        {"priority": 0},
        {"headers": {"a": "2"}},
        {"max_attempts": 3},
        {"keep_input": False},
    ]
    for options in differences:
        penstock_queue.assert_enqueued(record, count=0, **options)
    penstock_queue.assert_enqueued(NewTask("other", record.type, expected.payload), count=0)
    penstock_queue.assert_enqueued(record.options(delay=5), count=0)
    penstock_queue.assert_enqueued(record.options(queue="other"), count=0)
    with pytest.raises(AssertionError, match=r'(?s)expected 1, found 0.*"value":2.*enqueued:.*"x":1.*seconds: 60'):
        penstock_queue.assert_enqueued(record.with_args(2))
    with pytest.raises(TypeError, match="delay"):
        penstock_queue.assert_enqueued(record, countdown=60)  # type: ignore[call-arg]


def test_retries_see_checkpoints_with_their_follow_ups(penstock_queue: TestQueue) -> None:
    task = flaky.enqueue(2)
    penstock_queue.run_until_idle()
    assert (task.wait(), calls) == (2, [1, 2, 3])


def test_a_dead_task_fails_the_test_with_its_cause() -> None:
    with TestQueue(inline=True):
        with pytest.raises(errors.TaskDead, match="disk full") as raised:
            flaky.enqueue(3)
        assert isinstance(raised.value.__cause__, OSError)
        with pytest.raises(errors.TaskDead, match=r"payload\.day"):
            penstock.Client().enqueue("q", next_day.type, {"day": "soon"})


def test_delays_and_snoozes_wait_for_advance() -> None:
    own = penstock.Handlers("q")

    @own.task
    def poll(context: Context) -> None:
        calls.append(context.attempt)
        raise penstock.Snooze(10)

    with freezegun.freeze_time("2020-01-01"), TestQueue(own) as queue:
        task = poll.options(delay=60).enqueue()
        record.options(run_time=datetime.datetime(2020, 1, 1, 0, 1, 5, tzinfo=datetime.UTC)).enqueue("at")
        for seconds, expected in [(59, []), (1, [1]), (5, [1, "at"]), (5, [1, "at", 1])]:
            queue.advance(seconds)
            queue.run_until_idle()
            assert calls == expected
        with pytest.raises(errors.DeadlineExceeded, match="advance"):
            task.wait()


def test_debounce_and_unique_windows_follow_the_clock(penstock_queue: TestQueue) -> None:
    for number in range(3):
        record.options(unique_key="d", unique_conflict="debounce", delay=10).enqueue(f"debounce {number}")
        record.options(unique_key="w", unique_window=10).enqueue(f"window {number}")
        penstock_queue.advance(6)
        penstock_queue.run_until_idle()
    penstock_queue.advance(4)
    penstock_queue.run_until_idle()
    assert calls == ["window 0", "window 2", "debounce 2"]


def test_async_handlers_run_in_sync_and_async_tests() -> None:
    async def test() -> None:
        with TestQueue() as queue:
            await on_loop.aenqueue()
            await queue.arun_until_idle()
            assert await (await on_loop.aenqueue()).wait() == 7
        with TestQueue(inline=True):
            await on_loop.aenqueue()
            assert calls == [asyncio.get_running_loop()] * 3
            assert on_loop.enqueue().wait() == 7

    asyncio.run(test())
    with TestQueue():
        assert on_loop.enqueue().wait() == 7


def test_concurrent_waits_share_an_attempt_that_inherits_no_context() -> None:
    tenant = contextvars.ContextVar("tenant", default="none")
    own = penstock.Handlers("q")

    @own.task(key="k")
    async def read_tenant() -> str:
        return tenant.get()

    async def test() -> None:
        tenant.set("producer")
        tasks = [await read_tenant.aenqueue() for _ in range(3)]
        assert await asyncio.gather(*(task.wait() for task in reversed(tasks))) == ["none"] * 3

    with TestQueue(own):
        asyncio.run(test())


def test_batches_middleware_and_hooks_run() -> None:
    own = penstock.Handlers("q")
    own.on_dead(lambda context, failure: calls.append("dead"))

    @own.use
    @contextmanager
    def middleware(context: Context) -> Iterator[None]:
        calls.append("enter")
        yield

    @own.batch("rows", max_size=2)
    def rows(numbers: list[int]) -> list[Any]:
        calls.append(numbers)
        return [penstock.Reject("odd") if number % 2 else number for number in numbers]

    with TestQueue(own) as queue:
        penstock.Client().enqueue_many(NewTask("q", "rows", number) for number in range(3))
        queue.run_until_idle(raise_dead=False)
    assert calls == ["enter", "enter", [0, 1], "dead", "enter", [2]]
    assert [task.state for task in queue.tasks] == ["completed", "dead", "completed"]


def test_an_inline_chain_does_not_recurse_and_an_endless_one_raises(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("penstock.testing._runner._ATTEMPTS_MAX", 50)
    own = penstock.Handlers("q")

    @own.task
    def count_down(number: int) -> None:
        if number != 0:
            count_down.enqueue(number - 1)
        calls.append(number)

    with TestQueue(own, inline=True):
        count_down.enqueue(2)
        assert calls == [2, 1, 0]
        with pytest.raises(RuntimeError, match="not idle"):
            count_down.enqueue(-1)


@pytest.mark.parametrize(
    ("error", "raised"),
    [
        (AssertionError(), AssertionError),
        (pytest.fail.Exception(), pytest.fail.Exception),
        (KeyboardInterrupt(), KeyboardInterrupt),
        (penstock.Retry(delay=1, cool="queue"), NotImplementedError),
    ],
)
def test_retries_do_not_hide(error: BaseException, raised: type[BaseException]) -> None:
    own = penstock.Handlers("q")

    @own.task
    def fail_once(context: Context) -> None:
        if context.attempt == 1:
            raise error

    with TestQueue(own, inline=True), pytest.raises(raised):
        fail_once.enqueue()


@handlers.task
async def count_to_two(context: Context) -> None:
    calls.append(asyncio.get_running_loop())
    if context.attempt == 1:
        context.progress(50, "one")
        raise penstock.Retry("again")
    context.progress(100, "two")


CHANGES = [
    ("available", None),
    ("running", None),
    ("running", "one"),
    ("available", "one"),
    ("running", None),
    ("running", "two"),
    ("completed", "two"),
]


def test_a_watch_runs_the_task_and_yields_every_change(penstock_queue: TestQueue) -> None:
    client = penstock.Client()
    task = count_to_two.options(unique_key="k").enqueue()
    assert [(each.state, each.progress and each.progress.text) for each in client.watch(task)] == CHANGES
    assert [each.state for each in client.watch_by_key("q", "k")] == ["completed"]
    delayed = client.watch(record.options(delay=60).enqueue(1))
    assert next(delayed).state == "scheduled"
    with pytest.raises(errors.DeadlineExceeded, match="call advance"):
        next(delayed)
    penstock_queue.advance(60)
    assert [each.state for each in delayed] == ["running", "completed"]


def test_an_async_watch_runs_handlers_on_its_event_loop(penstock_queue: TestQueue) -> None:
    async def main() -> None:
        watch = penstock.AsyncClient().watch(await count_to_two.aenqueue())
        assert [(each.state, each.progress and each.progress.text) async for each in watch] == CHANGES
        assert set(calls) == {asyncio.get_running_loop()}

    asyncio.run(main())


def test_invalid_progress_names_the_argument(penstock_queue: TestQueue) -> None:
    own = penstock.Handlers("q")

    @own.task(max_attempts=1)
    def report(context: Context, arguments: list[Any]) -> None:
        context.progress(*arguments)

    cases: list[tuple[list[Any], str]] = [([{"done": 1}], "percent: must be a number"), ([1, 2], "text: must be a str")]
    for arguments, problem in cases:
        with pytest.raises(errors.TaskDead, match=problem):
            report.enqueue(arguments).wait()
        with pytest.raises(errors.InvalidArgument, match=problem):
            FakeContext().progress(*arguments)


def test_what_is_not_modeled_raises(penstock_queue: TestQueue) -> None:
    client = penstock.Client()
    task = client.enqueue("q", "unhandled", start_within=5)
    for call in (lambda: client.queues.pause("q"), lambda: client.explain(task), lambda: penstock_queue.advance(9)):
        with pytest.raises(NotImplementedError, match="use TestBroker"):
            call()
    with pytest.raises(NotImplementedError, match="expire_time"):
        client.enqueue("q", "t", expire_time=datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC))
    with pytest.raises(LookupError, match="no handler for task type 'unhandled'"):
        penstock_queue.run_until_idle()
    with pytest.raises(errors.InvalidArgument, match="1 MiB"):
        record.enqueue("x" * (1 << 20))
    with pytest.raises(RuntimeError, match="not active"):
        TestQueue().run_until_idle()


def test_a_worker_does_not_start_beside_a_test_queue(penstock_queue: TestQueue) -> None:
    with pytest.raises(RuntimeError, match="TestQueue"), penstock.Worker(handlers):
        pass


@pytest.mark.parametrize("seed", range(3))
def test_random_tasks_end_as_on_a_real_broker(seed: int, penstock_broker: TestBroker) -> None:
    draw = random.Random(seed)
    own = penstock.Handlers("q")

    @own.task(max_attempts=3, initial_backoff=0.001)
    def work(context: Context, number: int, failures: int) -> int:
        calls.append((context.key, number, context.attempt))
        if failures == 4:
            raise penstock.Reject("invalid")
        if context.attempt <= failures:
            raise penstock.Retry("again")
        return number

    def options() -> dict[str, Any]:
        if draw.random() < 0.6:
            return {"key": draw.choice("ab"), "priority": draw.randrange(10)}
        return {"unique_key": draw.choice("xyz"), "unique_conflict": draw.choice(["keep", "replace"])}

    tasks = [work.options(**options()).with_args(number, draw.randrange(5)) for number in range(20)]
    client = penstock_broker.client()

    def observe(ids: list[penstock.TaskId[int]]) -> object:
        infos = [client.wait_task(each, 120) for each in ids]
        return (
            [(each.duplicate, each.replaced) for each in ids],
            [(each.state, each.attempt, each.dead_reason, each.result) for each in infos],
            [[call for call in calls if call[0] == key] for key in "ab"],
        )

    with TestQueue(own):
        modeled = observe([client.enqueue(task) for task in tasks])
    calls.clear()
    ids = [client.enqueue(task) for task in tasks]
    with penstock.Worker(own):
        assert observe(ids) == modeled


def test_a_fake_context_records_typed_follow_up_tasks() -> None:
    context = FakeContext(attempt=2, checkpoint=1, key="k", group="g", tags=["t"])
    assert flaky.function(context, 1) == 1
    assert (context.enqueued, context.saved) == ([record.with_args(2)], [2])
    assert (context.key, context.group, context.tags) == ("k", "g", ["t"])
