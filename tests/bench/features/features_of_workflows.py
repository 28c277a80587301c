"""Graphs, durable handlers and releases. An operation is one workflow, unless the feature's name says otherwise."""

import json
from collections.abc import Callable
from typing import Any

from features_of_tasks import life
from interface import ANY, Handler, Json, expect, find
from neighbors import fill, graph
from trial import Trial, add, feature
from via_http import lease_of

CHILD = {"type": "child"}
LAST = {"run": "last", "json": 1}
SIGNAL = {"name": "wait", "signal": "go"}


def steps(*each: Json, **more: Any) -> Handler:
    return Handler(steps=[*each, LAST], **more)


IS_WORKFLOW = {"is_workflow": True}
life("one durable step", handler=steps(), shows=IS_WORKFLOW)
life("5 durable steps", handler=steps(*({"run": f"step-{n}", "json": 1} for n in range(4))), shows=IS_WORKFLOW)
life("durable sleep", handler=steps({"sleep": "nap", "seconds": 0.001}), shows=IS_WORKFLOW)
life("signal with start", lambda _: {"signal": {"name": "go"}}, steps({"signal": "go"}), shows=IS_WORKFLOW)
# It ends asleep, because a completed task no longer shows its release.
PINNED = Handler(steps=[LAST, {"sleep": "nap", "seconds": 3600}], release="v1")
life("step pinned to a release", handler=PINNED, counter="enqueued_total", shows={"release": "v1"})
life(
    "step with a cost",
    handler=steps({"run": "paid", "json": 1, "cost": {"tokens": 10}}),
    throttle={"unit": "tokens", "rate": {"tasks": 1_000_000, "period": "1s"}},
    shows=IS_WORKFLOW,
)


@feature("durable child task")
def _(t: Trial) -> None:
    queue = t.queue()
    t.fill(queue, t.calls)
    with t.timed(t.calls):
        t.via.work(queue, t.calls, steps({"call": "child", "task": {"queue": queue, **CHILD}}, slots=2))
    t.stats(queue, completed_total=2 * t.calls)


@feature("durable map, per child")
def _(t: Trial) -> None:
    queue = t.queue()
    t.fill(queue, 1)
    with t.timed(t.items):
        t.via.work(queue, 1, steps({"map": "all", "task": {"queue": queue, **CHILD}, "count": t.items}, slots=50))
    t.stats(queue, completed_total=t.items + 1)


def chain(queue: str, length: int) -> Json:
    links = [{"name": f"step{n}", "task": {"type": "work"}, "depends_on": [f"step{n - 1}"][:n]} for n in range(length)]
    return graph(queue, *links)


def fan_out(queue: str, width: int) -> Json:
    step = {"name": "all", "task": {"type": "work"}, "for_each": "$input"}
    return graph(queue, step, payload=json.dumps(list(range(width))).encode(), content_type="application/json")


def run_graph(name: str, make: Callable[[str, int], Json], size: Callable[[Trial], int], slots: int) -> None:
    def run(t: Trial) -> None:
        queue, children = t.queue(), size(t)
        with t.timed(children):
            response = t.via.enqueue(make(queue, children))
            t.via.work(queue, children, Handler(slots=slots))
        expect(t.admin.call("WaitTask", task_id=find(response, "task_id")[0], timeout="20s"), state="completed")

    add(name, run)


run_graph("graph as a chain, per step", chain, lambda t: max(2, t.items // 10), 1)
run_graph("graph with a fan-out, per child", fan_out, lambda t: t.items, 50)


@feature("validate a graph of 10 steps")
def _(t: Trial) -> None:
    t.each("ValidateWorkflow", [{"task": chain(t.queue(), 10)}] * t.calls)


def read_fan_out(name: str, method: str, request: Json, /, **expected: Any) -> None:
    """Reads a workflow that has more children at the larger size."""

    def run(t: Trial) -> None:
        queue = t.queue()
        (task_id,) = fill(t.admin, [fan_out(queue, t.items)])
        t.admin.work(queue, t.items - 1, Handler(result=b"1", slots=500))
        t.each(method, [{"task_id": task_id, **request}] * t.calls, **expected)

    add(name, run)


read_fan_out("get a workflow", "GetWorkflow", {"include_values": True}, name="all")
read_fan_out("list 20 children", "ListStepChildren", {"step": "all", "page_size": 20}, task_id=ANY)


@feature("signal a workflow")
def _(t: Trial) -> None:
    queue = t.queue()
    ids = fill(t.admin, [graph(queue, SIGNAL)] * t.calls)
    t.each("SignalTask", [{"task_id": task_id, "name": "go"} for task_id in ids])
    t.stats(queue, completed_total=t.calls)


@feature("retry a workflow")
def _(t: Trial) -> None:
    queue = t.queue()
    ids = fill(t.admin, [chain(queue, 1)] * t.calls)
    t.admin.work(queue, t.calls, Handler(outcome="reject", slots=500))
    t.stats(queue, dead=2 * t.calls)
    t.each("RetryWorkflow", [{"task_id": task_id} for task_id in ids])
    t.stats(queue, available=t.calls)


def sleepers(t: Trial, count: int) -> tuple[str, list[str]]:
    """Durable handlers that have started, and are pinned to the release v1."""
    queue = t.queue()
    ids = t.fill(queue, count)
    for task_id in ids:
        t.admin.handle(queue, t.admin.lease(queue, 1), steps({"sleep": "nap", "seconds": 3600}))
        t.admin.call("UpdateTask", task_id=task_id, release="v1")
    return queue, ids


@feature("move a workflow to a release")
def _(t: Trial) -> None:
    _, ids = sleepers(t, t.calls)
    t.each("UpdateTask", [{"task_id": task_id, "release": "v2"} for task_id in ids])
    expect(t.admin.call("GetTask", task_id=ids[-1]), release="v2")


@feature("bulk move to a release")
def _(t: Trial) -> None:
    count = max(1, t.items // 4)
    queue, _ = sleepers(t, count)
    spec = {"action": "BULK_ACTION_SET_RELEASE", "filter": {"queue": queue, "release": "v1"}, "target_release": "v2"}
    with t.timed(count):
        job = t.via.bulk(spec)
    expect(job, changed=count)


@feature("callback")
def _(t: Trial) -> None:
    queue = t.queue()
    t.fill(queue, t.calls)
    leases = [lease_of(t.admin.lease(queue, 1)[0]) for _ in range(t.calls)]
    with t.timed(t.calls):
        for lease in leases:
            callback_id = find(t.via.call("OpenCallback", **lease, timeout="600s"), "callback_id")[0]
            outcome = {"complete": {"data": b"1"}}
            t.via.call("FinishCallback", task_id=lease["task_id"], callback_id=callback_id, outcome=outcome)
    expect(t.admin.call("OpenCallback", **leases[-1], timeout="600s"), complete=ANY)
