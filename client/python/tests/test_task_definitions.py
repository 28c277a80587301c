"""Task definitions, their options, periodic declarations and enqueue middleware."""

from __future__ import annotations

import asyncio
import hashlib
import inspect
import logging.handlers
import pickle
import queue
import threading
import typing
from collections.abc import Callable
from datetime import date
from pathlib import Path
from typing import TYPE_CHECKING, Any, assert_type

import pytest

import penstock
from penstock import Client, Handlers, NewTask, Worker, errors
from penstock.testing import TestBroker

if TYPE_CHECKING:
    from collections import OrderedDict
    from collections.abc import Mapping

    from penstock import Context

DAY = date(2030, 1, 2)


def latest(days: list[date]) -> date:
    return max(days)


def test_with_args_works_wherever_a_task_is_enqueued(penstock_broker: TestBroker) -> None:
    worker, client, days = Worker(queues=["q", "other"]), penstock_broker.client(), [DAY]
    definition = worker.task("latest", queue="q", priority=9, start_within=600, tags=iter(["a"]))(latest)
    task = definition.options(queue="other").with_args(days)
    days.clear()

    @worker.task("parent", queue="q")
    def parent(context: Context) -> None:
        context.enqueue(task)

    with worker:
        assert assert_type(client.enqueue(task).wait(), date) == DAY
        assert assert_type(client.enqueue_many([task])[0].wait(), date) == DAY
        assert client.submit(task).result().wait() == DAY
        assert asyncio.run(asyncio.run(client.as_async().enqueue(task)).wait()) == DAY
        assert client.schedules.create("s", task, interval=3600).start_within is not None
        assert client.wait(client.schedules.run("s"), type=date) == DAY
        parent.enqueue().wait()
    assert client.queues.get("other").stats.enqueued_total == 6
    stored = [client.get(each) for each in (client.enqueue(task, priority=1), definition.enqueue([DAY]))]
    assert [(each.queue, each.priority, each.tags) for each in stored] == [("other", 1, ["a"]), ("q", 9, ["a"])]
    assert pickle.loads(pickle.dumps(task)) == task


@pytest.mark.parametrize(
    ("call", "advice"),
    [
        (lambda c, t, p: p.Handlers("q").task(max_retries=3)(latest), "'max_attempts'"),
        (lambda c, t, p: p.Handlers("q").task(proceses=True)(latest), "'processes'"),
        (lambda c, t, p: p.Handlers("q").task(bind=True)(latest), "penstock.Context"),
        (lambda c, t, p: p.Handlers("q").task(priority=10)(latest), "must be 0 to 9"),
        (lambda c, t, p: t.options(countdown=1), "'delay'"),
        (lambda c, t, p: t.enqueue([], eta=1), ".options(run_time=...)"),
        (lambda c, t, p: t.periodic(cron="@daily", tz="UTC"), "'time_zone'"),
        (lambda c, t, p: p.NewTask("q", "t", jobId="a"), "'unique_key'"),
        (lambda c, t, p: p.Client(broker_url="a:1"), "'endpoint'"),
        (lambda c, t, p: p.Tls(cafile="a"), "'ca_file'"),
        (lambda c, t, p: c.enqueue("q", "t", attempts=None), "'max_attempts'"),
        (lambda c, t, p: c.enqueue_many([t]), "with_args"),
        (lambda c, t, p: c.update("1", paylod=1), "'payload'"),
        (lambda c, t, p: c.list("q", state=["dead"]), "'states'"),
        (lambda c, t, p: c.as_async().list("q", state=["dead"]), "'states'"),
        (lambda c, t, p: c.bulk.start("delete", "q", dryrun=True), "'dry_run'"),
        (lambda c, t, p: c.bulk.start("delete", "q", types=["a"]), "'type'"),
        (lambda c, t, p: c.queues.pause("q", types="a"), "'type'"),
        (lambda c, t, p: asyncio.run(c.as_async().queues.delete("q", forse=True)), "'force'"),
        (lambda c, t, p: c.queues.upsert("q", retry_policy={"attempts": 1}), "'max_attempts'"),
        (lambda c, t, p: c.throttles.create("a", running=1), "'max_running'"),
        (lambda c, t, p: c.throttles.upsert("a", rate={"max": 1}), "'tasks'"),
        (lambda c, t, p: c.schedules.create("s", NewTask("q", "t"), cron="@daily", interval=5), "not both"),
        (lambda c, t, p: c.call("AdminService.GetQueue", {"nmae": "q"}), "'name'?"),
    ],
)
def test_an_invalid_option_fails_at_once_with_advice(call: Callable[[Any, Any, Any], Any], advice: str) -> None:
    with Client(fail_fast=True) as client, pytest.raises((TypeError, errors.InvalidArgument)) as raised:
        call(client, Handlers("q", client=client).task(latest), penstock)
    assert advice in str(raised.value)


def test_only_parameter_types_are_needed_at_run_time(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["q"])

    @worker.task
    def report(context: Context, day: date) -> Mapping[str, int]:
        return {"year": day.year, "attempt": context.attempt}

    def unreadable(rows: OrderedDict[str, int]) -> None: ...

    with pytest.raises(TypeError, match="rows: .*OrderedDict.*TYPE_CHECKING"):
        worker.task(unreadable)
    with worker:
        assert report.enqueue(DAY).wait() == {"year": 2030, "attempt": 1}


def test_errors_are_listed_and_can_be_pickled(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["q"])
    task = worker.task(max_attempts=1)(latest)
    with worker, pytest.raises(errors.TaskDead) as dead:
        task.enqueue([]).wait()
    for kind in (getattr(errors, name) for name in errors.__all__):
        error = kind("text", dead.value.task) if kind.__name__.startswith("Task") else kind("text", field="a")
        copy = pickle.loads(pickle.dumps(error))
        assert (type(copy), str(copy), vars(copy)) == (kind, "text", vars(error))
    (listed,) = penstock_broker.client().list("q", states=["dead"])
    assert listed.error is not None
    assert listed.error.type == "ValueError"


def test_every_type_in_the_client_api_is_exported() -> None:
    with Client() as client:
        parts = (client, client.as_async(), client.queues, client.schedules, client.throttles, client.bulk)
    found: list[Any] = [type(part) for part in parts]
    for hint in found:
        inner = [typing.get_origin(hint), *typing.get_args(hint)]
        if inspect.isclass(hint) and hint.__module__.startswith("penstock"):
            assert hint.__name__ in penstock.__all__
            members = [each for name, each in vars(hint).items() if inspect.isfunction(each) and name[0] != "_"]
            names = vars(penstock) | {each.__name__: each for each in hint.__type_params__}
            for each in [hint, *members]:
                inner += typing.get_type_hints(each, localns=names).values()
        found += [each for each in inner if each not in found]
    assert penstock.ThrottleMeter in found


def test_enqueue_middleware_sees_every_enqueue(penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("penstock._producer.outgoing._middleware", [])
    worker, client = Worker(queues=["q"]), penstock_broker.client()
    child = Handlers("q").task("child", headers={"route": "a"})(latest)
    parent = worker.task("parent")(enqueue_child)

    @penstock.on_enqueue
    def reroute(task: NewTask) -> NewTask:
        if task.type == "forbidden":
            raise PermissionError(task.type)
        if task.type == "child":
            task.queue = "rerouted"
            task.options["headers"]["route"] += "b"  # type: ignore[index]
        return task

    child.enqueue([])
    child.submit([]).result()
    asyncio.run(child.aenqueue([]))
    client.enqueue_many([child.with_args([])])
    with pytest.raises(PermissionError):
        client.enqueue_many([child.with_args([]), NewTask("q", "forbidden")])
    with worker:
        parent.enqueue().wait()
    assert [client.get(each.id, include_payload=True).headers["route"] for each in client.list("rerouted")] == [
        "ab"
    ] * 5


def enqueue_child(context: Context) -> None:
    context.enqueue("q", "child", headers={"route": "a"})


def test_submits_fit_the_smallest_message_limit() -> None:
    limits = [f"--limits.{name}=32KiB" for name in ("payload", "result", "checkpoint")]
    with TestBroker("--limits.message=128KiB", *limits) as broker:
        client = broker.client(timeout=120)
        broker.stop()
        futures = [client.submit("q", "t", bytes(20_000)) for _ in range(60)]
        broker.start()
        assert len({future.result() for future in futures}) == client.queues.get("q").stats.available == 60


def test_a_periodic_task_is_scheduled_once_the_broker_is_up(penstock_broker: TestBroker) -> None:
    worker, ran = Worker(queues=["q"]), threading.Event()

    @worker.task("tick")
    def tick(day: date, *, label: str) -> None:
        assert (day, label) == (DAY, "a")
        ran.set()

    tick.periodic(interval=1, args=[DAY], kwargs={"label": "a"})
    penstock_broker.stop()
    with worker:
        penstock_broker.start()
        assert ran.wait(120)
    assert [each.name for each in penstock_broker.client().schedules.list()] == ["q/tick"]


@pytest.mark.parametrize(
    ("declaration", "message"),
    [
        ({"name": "b", "cron": "61 * * * *", "args": [[]]}, "periodic task b: .*cron"),
        ({"name": "b", "interval": 5, "args": [7]}, "payload.days"),
        ({"interval": 5, "args": [[]]}, "two periodic tasks are named q/t"),
    ],
)
def test_an_invalid_periodic_task_ends_the_worker(penstock_broker: TestBroker, declaration: Any, message: str) -> None:
    worker = Worker(queues=["q"])
    task = worker.task("t")(latest)
    task.periodic(cron="@yearly", args=[[DAY]])
    task.periodic(**declaration)
    with pytest.raises(errors.InvalidArgument, match=message), worker:
        worker.wait()


def test_a_worker_that_may_not_schedule_logs_the_remedy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    token, access = "pst_" + "a" * 43, tmp_path / "access.yaml"
    access.write_text(
        "rules: [{who: [app], queues: [q], rights: [work, enqueue, read, read-payloads]}]\n"
        f"tokens: [{{who: app, sha256: {hashlib.sha256(token.encode()).hexdigest()}, ends: 2099-01-01T00:00:00Z}}]\n"
    )
    records: queue.Queue[logging.LogRecord] = queue.Queue()
    handler = logging.handlers.QueueHandler(records)
    handler.setLevel(logging.ERROR)
    monkeypatch.setattr(logging.getLogger("penstock.worker"), "handlers", [handler])
    with TestBroker("--access.file", str(access)) as broker:
        worker = Worker(queues=["q"], endpoint=broker.endpoint, token=token)
        task = worker.task("t")(latest)
        task.periodic(cron="@yearly", args=[[DAY]])
        with worker:
            assert "`administer` for queue q" in records.get(timeout=120).getMessage()
            assert task.enqueue([DAY]).wait() == DAY
