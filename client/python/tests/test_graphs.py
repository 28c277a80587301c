"""The Workflow builder."""

from __future__ import annotations

import asyncio
import pickle
from dataclasses import dataclass
from datetime import date
from typing import assert_type

import pytest

import penstock
from penstock import Context, Handlers, NewTask, Reject, Step, Worker, Workflow, default_client, errors
from penstock.testing import TestBroker, TestQueue
from worker_support import PATIENCE, until

pytestmark = pytest.mark.full
tasks = Handlers("q")


@dataclass
class Row:
    day: date


@tasks.task
def fetch(count: int) -> list[Row]:
    return [Row(date(2027, 1, day + 1)) for day in range(count)]


@tasks.task
async def shift(row: Row, month: int) -> date:
    if row.day.day == 3:
        raise Reject("a holiday")
    return row.day.replace(month=month)


@tasks.task
def join(days: list[date]) -> list[date]:
    return days


@tasks.task
def whoami(context: Context) -> str:
    assert context.parent is not None
    return f"{context.parent.step} {context.headers.get('tenant')}"


@tasks.task
def binary() -> bytes:
    return b"\xff"


def calendar() -> tuple[Workflow, Step[list[date]]]:
    flow = Workflow("calendar")
    rows = assert_type(flow.add(fetch, count=flow.input), Step[list[Row]])
    return flow, flow.add(join, flow.map(shift, rows, month=2).result)


def test_a_join_gets_a_typed_list_for_any_number_of_items(penstock_broker: TestBroker) -> None:
    flow, days = calendar()

    async def run(count: int) -> list[date]:
        return await (await flow.aenqueue(count, output=days)).wait(PATIENCE)

    with Worker(tasks):
        assert assert_type(flow.enqueue(0, output=days).wait(PATIENCE), list[date]) == []
        assert flow.enqueue(1).wait(PATIENCE) == [date(2027, 2, 1)]
        assert asyncio.run(run(2)) == [date(2027, 2, 1), date(2027, 2, 2)]
        with pytest.raises(errors.TaskDead, match="child failed.*shift.*a holiday"):
            flow.enqueue(3).wait(PATIENCE)


def test_a_step_gets_a_field_of_the_input(penstock_broker: TestBroker) -> None:
    flow = Workflow("fields")
    flow.add(fetch, flow.input["page"]["size"])
    with Worker(tasks):
        assert flow.enqueue({"page": {"size": 1}}).wait(PATIENCE) == [Row(date(2027, 1, 1))]
    with pytest.raises(TypeError, match="only the workflow's input has fields"):
        flow.error["message"]
    with pytest.raises(TypeError, match="without dots"):
        flow.input["page.size"]


def test_a_step_cannot_be_formatted_or_nested(penstock_broker: TestBroker) -> None:
    flow, days = calendar()
    with pytest.raises(errors.InvalidArgument, match="unique_key.*not substituted"):
        flow.enqueue(1, unique_key=f"order-{flow.input}")
    for payload in ([days], {"a": {"b": [days]}}):
        with pytest.raises(errors.PayloadError, match="Step"):
            flow.call("nested", NewTask("q", "t", payload))
    flow.call("mail", NewTask("q", "t", {"text": f"Free on {days}"}))
    with pytest.raises(errors.InvalidArgument, match="payload.*formatted into a string"):
        flow.enqueue(1)


def test_tolerated_failures_are_none(penstock_broker: TestBroker) -> None:
    flow = Workflow("tolerant")
    days = flow.map(shift.options(max_failures=1), flow.add(fetch, 3), month=2)
    day = flow.add(shift.options(allow_failure=True), Row(date(2027, 1, 3)), 2)
    assert (days.name, day.name) == ("shift", "shift-2")
    with Worker(tasks):
        assert flow.enqueue(output=days).wait(PATIENCE) == [date(2027, 2, 1), date(2027, 2, 2), None]
        assert flow.enqueue().wait(PATIENCE) is None


def test_a_graph_goes_wherever_a_task_does(penstock_broker: TestBroker) -> None:
    client, worker, flow = default_client(), Worker(tasks, queues=["q"]), calendar()[0]

    @worker.task(max_attempts=1)
    def parent(context: Context) -> list[date]:
        context.enqueue(flow.build(1, tags=["follow-up"], delay=3600))
        called: list[date] = context.step.call("call", flow.build(1))
        assert list(context.step.map("map", lambda count: flow.build(count), [0, 1], type=list[date])) == [[], called]
        return called

    outer = Workflow("outer")
    outer.call("inner", flow.build(outer.input))
    client.schedules.upsert("hourly", flow.build(2), interval=3600)
    client.schedules.upsert("hourly", flow.build(1), interval=3600)
    with worker:
        started: list[str] = [*client.enqueue_many([parent.with_args(), pickle.loads(pickle.dumps(outer.build(1)))])]
        client.wait(started[0], PATIENCE)
        (follow_up,) = client.list("q", tag="follow-up", workflows=True)
        penstock_broker.advance(3600)
        until(lambda: client.schedules.get("hourly").last_task_id)
        for task in (*started, follow_up.id, client.schedules.get("hourly").last_task_id):
            assert client.wait(task, PATIENCE) == ["2027-02-01"]


def test_enqueue_middleware_sees_each_step(penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("penstock._producer.outgoing._middleware", [])
    penstock.on_enqueue(lambda task: NewTask(task.queue, task.type, task.payload, headers={"tenant": "acme"}))
    inner, outer = Workflow("inner"), Workflow("outer")
    inner.add(whoami.options(step_name="leaf"))
    outer.call("nested", inner.build())
    with Worker(tasks):
        assert outer.enqueue().wait(PATIENCE) == "leaf acme"


def test_binary_results_travel_as_whole_payloads(penstock_broker: TestBroker) -> None:
    worker, flow = Worker(tasks), Workflow("binary")
    worker.handler("hex")(lambda data: data.hex())
    data = flow.add(binary)
    with pytest.raises(TypeError, match="days: step 'binary' returns binary data"):
        flow.add(join, data)
    flow.call("hex", NewTask("q", "hex", data))
    with worker:
        assert flow.enqueue().wait(PATIENCE) == "ff"


def test_mistakes_are_reported_before_anything_is_sent() -> None:
    flow, days = calendar()
    with pytest.raises(TypeError, match="did you mean 'days'"):
        flow.add(join, day=days)
    with pytest.raises(TypeError, match="missing a required argument: 'month'"):
        flow.map(shift, flow.input)
    with pytest.raises(errors.PayloadError, match="payload.count"):
        flow.add(fetch, "three")  # type: ignore[call-overload]
    with pytest.raises(TypeError, match="cannot be inside a collection"):
        flow.add(join, [days.result])  # type: ignore[call-overload]
    with pytest.raises(errors.InvalidArgument, match="belongs to another workflow"):
        Workflow("other").add(join, days)
    with pytest.raises(errors.InvalidArgument, match="when: must be one of success, failure, always"):
        flow.sleep("nap", 1, when="error")  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="did you mean 'depends_on'"):
        flow.sleep("nap", 1, depend_on=[days])  # type: ignore[call-arg]
    with pytest.raises(TypeError, match="applies only to a step of a graph"):
        fetch.options(depends_on=[days]).enqueue(1)
    with pytest.raises(TypeError, match=r"workflow\.build"):
        default_client().schedules.upsert("s", flow, interval=60)  # type: ignore[arg-type]


def test_a_test_queue_records_graphs(penstock_queue: TestQueue) -> None:
    flow = calendar()[0]
    flow.enqueue(1)
    penstock_queue.assert_enqueued("calendar")
    penstock_queue.assert_enqueued(flow.build(1))
    penstock_queue.assert_enqueued(flow.build(2), count=0)
    with pytest.raises(NotImplementedError, match="running a graph"):
        penstock_queue.run_until_idle()


def test_a_bulk_job_selects_the_children_of_one_workflow(penstock_broker: TestBroker) -> None:
    client, flow = default_client(), calendar()[0]
    first, second = flow.enqueue(1), flow.enqueue(1)
    penstock_broker.wait_for_step(first, "fetch", timeout=PATIENCE)
    client.bulk.start("cancel", "q", parent=first)
    assert client.wait_task(first, PATIENCE).dead_reason == "child_failed"
    with Worker(tasks):
        assert second.wait(PATIENCE) == [date(2027, 2, 1)]
