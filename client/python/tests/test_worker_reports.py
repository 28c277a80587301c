"""What a worker tells the broker about interruptions, stuck code, errors, hooks and schedules."""

from __future__ import annotations

import asyncio
import queue
import threading
from typing import Any

import pytest

import penstock
from penstock import Context, Worker, default_client
from penstock._outcome import Outcome
from penstock._proto import worker_service_pb2 as pb
from penstock.testing import TestBroker
from test_worker_core import frame, make, start
from worker_support import PATIENCE, death_of, until

Log = pytest.LogCaptureFixture


@pytest.fixture
def worker(penstock_broker: TestBroker) -> Worker:
    return Worker(queues=["q"], drain_grace=0)


@pytest.mark.parametrize("reaction", ["stops", "ignores", "releases"])
def test_a_shutdown_repeats_a_single_attempt_only_on_request(reaction: str, worker: Worker, monkeypatch: Any) -> None:
    started, ended = threading.Event(), threading.Event()
    monkeypatch.setattr("penstock._worker.session._AFTER_CANCEL", 0 if reaction == "ignores" else PATIENCE)

    @worker.task(max_attempts=1)
    def charge(context: Context) -> None:
        started.set()
        (ended.wait if reaction == "ignores" else context.sleep)(PATIENCE)
        if reaction == "releases":
            raise penstock.Release
        context.check()

    with worker:
        task = charge.enqueue()
        assert started.wait(PATIENCE)
    ended.set()
    assert default_client().get(task).state == ("available" if reaction == "releases" else "dead")


@pytest.mark.parametrize(("count", "size"), [(1001, 0), (3, 900_000)])
def test_too_many_follow_ups_do_not_repeat_the_handler(count: int, size: int, worker: Worker) -> None:
    runs = []

    @worker.task(max_attempts=2, initial_backoff=0.001)
    def notify(context: Context) -> None:
        runs.append(context.attempt)
        for _ in range(count):
            context.enqueue("mail", "send", bytes(size))

    with worker, pytest.raises(penstock.errors.TaskDead, match="can enqueue at most"):
        notify.enqueue().wait(PATIENCE)
    assert runs == [1]


@pytest.mark.parametrize("type_", ["step", "to_thread"])
def test_a_thread_that_outlives_its_handler_holds_the_fifo_key(type_: str, worker: Worker) -> None:
    client, release = default_client(), threading.Event()

    @worker.task("step")
    def step(context: Context) -> None:
        context.step.options(timeout=0.01, max_attempts=1).run("write", release.wait, PATIENCE)

    @worker.task("to_thread")
    async def to_thread() -> None:
        started = threading.Event()

        def block() -> None:
            started.set()
            release.wait(PATIENCE)

        write = asyncio.create_task(asyncio.to_thread(block))
        await asyncio.to_thread(started.wait)
        await asyncio.wait_for(write, 0)

    @worker.task(key="k")
    def following() -> bool:
        return release.is_set()

    with worker:
        death_of(client.enqueue("q", type_, key="k", max_attempts=1))
        task = following.enqueue()
        reasons = [each.code for each in client.explain(task).reasons]
        release.set()
        assert "stuck_handler" in reasons
        assert task.wait(PATIENCE)


@pytest.mark.parametrize("in_step", [False, True])
def test_a_circuit_breaker_matches_base_classes(in_step: bool, worker: Worker) -> None:
    def fail() -> None:
        raise ConnectionRefusedError

    @worker.task(initial_backoff=0.001, backoff="fixed")
    def connect(context: Context) -> None:
        if in_step:
            context.step.options(initial_backoff=0.001, backoff="fixed").run("connect", fail)
        fail()

    throttles = default_client().throttles
    throttles.create("b", queues=["q"], circuit_breaker={"window": 5, "error_types": ["ConnectionError"]})
    with worker:
        connect.enqueue()
        until(lambda: throttles.get("b").open_circuits)


def test_events_feed_a_hook_with_tasks_that_never_ran(worker: Worker, penstock_broker: TestBroker) -> None:
    client, events = default_client(), queue.Queue[penstock.DeadEvent]()
    client.queues.create("q.events")
    client.queues.create("q", events={"queue": "q.events", "states": ["dead"]})
    worker.on_dead_event("q.events")(events.put)
    with worker:
        task = client.enqueue("q", "unhandled", start_within=60)
        penstock_broker.advance(61)
        event = events.get(timeout=PATIENCE)
    assert (event.task_id, event.type, event.dead_reason) == (task, "unhandled", "expired")


def test_a_renamed_declaration_suspends_the_old_schedule(penstock_broker: TestBroker) -> None:
    def declaring(name: str) -> Worker:
        worker = Worker(queues=["q"])
        worker.task("report")(lambda: None).periodic(name=name, interval=3600)
        return worker

    schedules = default_client().schedules
    with declaring("old") as old:
        until(lambda: old.health().ready and list(schedules.list()))
    with declaring("new"):
        until(lambda: schedules.get("old").suspended)


def test_a_worker_is_live_during_its_start_hooks(worker: Worker) -> None:
    states = [worker.health()]
    worker.task("t")(lambda: None)
    worker.on_start(lambda: states.append(worker.health()))
    with worker:
        assert [(each.live, each.ready) for each in states] == [(False, False), (True, False)]


@pytest.mark.parametrize(
    ("reason", "kind"), [("ALREADY_FINISHED", "done"), ("STALE_LEASE", "lost"), ("INVALID", "retry")]
)
def test_only_an_accepted_completion_counts_as_completed(reason: str, kind: str) -> None:
    core = make()
    core.on_finish(start(core, "a"), Outcome("done", tasks=[b""]), 0.1)
    number = frame(core).frame_number
    core.outbox.on_refused(pb.Refusal(task_id="a", fencing_token=1, reason=f"REASON_{reason}"))
    core.on_acknowledged(number)
    assert {name: count for name, count in core.attempts["t"].kinds.items() if count} == {kind: 1}
