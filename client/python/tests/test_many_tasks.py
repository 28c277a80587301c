"""`enqueue_all`, `wait_all`, and lists across queues."""

from __future__ import annotations

import asyncio
import datetime
import pickle
from collections.abc import AsyncIterator, Iterator

import pytest

import penstock
from penstock import Client, NewTask, default_client, errors
from penstock.testing import FakeContext, TestBroker, TestQueue
from worker_support import PATIENCE

tasks = penstock.Handlers("q")


@tasks.task("many.day")
def day(number: int) -> datetime.date:
    if number < 1:
        raise penstock.Reject(f"no day {number}")
    return datetime.date.fromordinal(number)


def test_tasks_are_read_lazily_and_stored_in_order(penstock_queue: TestQueue) -> None:
    def source() -> Iterator[NewTask]:
        for index in range(1_002):
            if index == 1_001:
                assert len(penstock_queue.tasks) == 1_000
            yield NewTask("q", "t", index)

    assert default_client().enqueue_all([]) == []
    ids = default_client().enqueue_all(source())
    assert [(task.id, task.payload) for task in penstock_queue.tasks] == [(t, b"%d" % i) for i, t in enumerate(ids)]


def failing() -> Iterator[NewTask]:
    yield from [NewTask("q", "t")] * 3
    raise KeyError("broken")


@pytest.mark.parametrize(
    ("source", "code", "field"),
    [
        (failing(), "UNKNOWN", None),
        ([*[NewTask("q", "t")] * 3, NewTask("q", "t", priority=10)], "INVALID_ARGUMENT", "tasks[3].priority"),
        (
            [*[NewTask("q", "t")] * 3, NewTask("q", "t", tags=[""]), NewTask("q", "t")],
            "INVALID_ARGUMENT",
            "tasks[3].tags",
        ),
    ],
)
def test_exactly_the_tasks_before_a_failure_are_stored(
    source: Iterator[NewTask], code: str, field: str | None, penstock_broker: TestBroker
) -> None:
    with pytest.raises(errors.PartialEnqueue, match=r"tasks\[3\]; the first 3 tasks are stored") as raised:
        default_client().enqueue_all(source)
    error = pickle.loads(pickle.dumps(raised.value))
    assert (error.code, error.unknown) == (code, 0)
    assert field is None or error.field.startswith(field)
    assert error.stored == sorted(task.id for task in default_client().list("q"))


def test_a_full_queue_takes_what_fits(penstock_broker: TestBroker) -> None:
    with Client(fail_fast=True) as client:
        client.queues.create("q", max_waiting=5)
        with pytest.raises(errors.PartialEnqueue) as raised:
            client.enqueue_all([NewTask("q", "t")] * 8)
    assert (raised.value.code, len(raised.value.stored), raised.value.unknown) == ("RESOURCE_EXHAUSTED", 5, 0)


def test_an_outage_leaves_one_request_unknown(penstock_broker: TestBroker) -> None:
    def source() -> Iterator[NewTask]:
        yield from [NewTask("q", "t")] * 1_000
        penstock_broker.stop()
        yield from [NewTask("q", "t")] * 1_500

    with Client(fail_fast=True) as client, pytest.raises(errors.PartialEnqueue, match="unknown") as raised:
        client.enqueue_all(source())
    assert (raised.value.code, len(raised.value.stored), raised.value.unknown) == ("UNAVAILABLE", 1_000, 1_000)


def test_halving_fits_a_small_limit_and_runs_middleware_once(monkeypatch: pytest.MonkeyPatch) -> None:
    def count(task: NewTask) -> NewTask:
        seen.append(task)
        return task

    seen: list[NewTask] = []
    monkeypatch.setattr("penstock._producer.outgoing._middleware", [count])
    limits = ("message=128KiB", "payload=48KiB", "result=48KiB", "checkpoint=48KiB")
    with TestBroker(*(f"--limits.{each}" for each in limits)) as broker:
        large: list[NewTask] = [NewTask("q", "t", bytes(40_000))] * 10
        assert len(set(broker.client().enqueue_all(large))) == len(seen) == 10
        with pytest.raises(errors.InvalidArgument, match="enqueue_all"):
            broker.client().enqueue_many(large)


def test_the_limits_of_other_calls_name_the_remedy() -> None:
    with pytest.raises(errors.InvalidArgument, match="enqueue_all"):
        default_client().enqueue_many([NewTask("q", "t")] * 10_001)
    context = FakeContext()
    for _ in range(1_000):
        context.enqueue("q", "t")
    with pytest.raises(errors.ResourceExhausted, match="step.map or client.enqueue_all"):
        context.enqueue("q", "t")


def test_wait_all_returns_more_typed_results_than_one_call_takes(penstock_broker: TestBroker) -> None:
    client, numbers = default_client(), range(1, 1_102)
    ids = client.enqueue_all(map(day.with_args, numbers))
    with pytest.raises(errors.DeadlineExceeded):
        client.wait_all(ids, 0)
    with penstock.Worker(tasks):
        assert client.wait_all(ids, PATIENCE) == list(map(datetime.date.fromordinal, numbers))
    assert len(client.wait_all(ids, 0)) == len(numbers)


def test_wait_all_raises_the_first_failure_after_all_have_finished(penstock_queue: TestQueue) -> None:
    client = default_client()
    ids = client.enqueue_all(map(day.with_args, [0, -1, 1]))
    with pytest.raises(errors.TaskDead, match="no day 0"):
        client.wait_all(ids)
    assert client.get(ids[2]).finished
    results = client.wait_all([*ids, "missing"], return_exceptions=True)
    assert list(map(type, results)) == [errors.TaskDead, errors.TaskDead, datetime.date, errors.NotFound]
    with pytest.raises(TypeError, match="not one ID"):
        client.wait_all(ids[0])


def test_the_async_forms(penstock_queue: TestQueue) -> None:
    async def source() -> AsyncIterator[NewTask[datetime.date]]:
        yield day.with_args(1)

    async def main() -> list[datetime.date]:
        client = default_client().as_async()
        return await client.wait_all(await client.enqueue_all(source()))

    assert asyncio.run(main()) == [datetime.date.min]


@pytest.mark.parametrize("group", ["", None])
def test_an_empty_group_does_not_list_all_tenants(group: str) -> None:
    with pytest.raises(errors.InvalidArgument, match="group: "):
        default_client().list_page(group=group)
