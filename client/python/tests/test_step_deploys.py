"""Workflows through changes of their code, and through drains. workflow_deploys.yaml has the shared rules."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import queue
import threading
from collections.abc import Iterator
from concurrent.futures import Future
from pathlib import Path
from typing import Any

import pydantic
import pytest

import penstock
from penstock import After, Context, Handlers, OnSignal, Worker, default_client, errors
from penstock._workflows.history import History
from penstock._workflows.journal import Journal
from penstock.testing import FakeContext, TestBroker, TestQueue
from test_step_replay import blocked_at, echo, log_of, resume, start, states, tasks
from worker_support import PATIENCE, death_of, stop_of, until


@pytest.fixture
def worker(penstock_broker: TestBroker) -> Worker:
    return Worker(tasks, queues=["q"])


@dataclasses.dataclass
class Receipt:
    cents: int = 0


@dataclasses.dataclass
class Extended:
    cents: int
    currency: str


class Renamed(pydantic.BaseModel):
    amount: int = 0


def charge(context: Context) -> None:
    context.step.run("charge", Receipt, 5)


def receive(context: Context) -> None:
    context.step.select("charge", {"paid": OnSignal("paid"), "late": After(0)})


CHANGES: dict[str, tuple[Any, Any]] = {
    "currency: is missing": (charge, lambda context: context.step.run("charge", Extended, 5, "EUR")),
    "lose the stored field Renamed.cents": (charge, lambda context: context.step.run("charge", Renamed)),
    "winner 'late' is not a case": (receive, lambda context: context.step.select("charge", {"never": After(0)})),
}


@pytest.mark.parametrize("problem", CHANGES)
def test_a_result_that_does_not_fit_stops_uncaught_and_a_rollback_resumes(problem: str, worker: Worker) -> None:
    original, changed = CHANGES[problem]
    code, caught, dead = [original], list[Exception](), list[str]()
    worker.on_dead(lambda context, failure: dead.append(context.id))

    @worker.task("t")
    def handler(context: Context) -> None:
        try:
            code[-1](context)
        except Exception as error:
            caught.append(error)
        context.step.wait_for_signal("go")

    with worker:
        blocked_at(task := start("t"), "go")
        code.append(changed)
        default_client().signal(task, "go")
        stop = stop_of(task)
        code.pop()
        task.wait(PATIENCE)
    assert (stop.reason, stop.step, caught, dead) == ("mismatch", "charge", [], [])
    assert problem in stop.message


@pytest.mark.parametrize("kind", ["signal", "select"])
def test_a_running_wait_with_other_signals_stops(kind: str, worker: Worker) -> None:
    signals = ["yes"]

    @worker.task("t")
    async def handler(context: Context) -> None:
        step, signal = context.astep, signals[-1]
        wait = (
            step.wait_for_signal("a", signal=signal) if kind == "signal" else step.select("a", {"x": OnSignal(signal)})
        )
        await asyncio.gather(wait, step.wait_for_signal("go"))

    with worker:
        blocked_at(task := start("t"), "go")
        signals.append("no")
        default_client().signal(task, "go")
        assert stop_of(task).step == "a"


def test_a_bug_after_the_last_step_stops_a_resumed_workflow_and_a_fix_resumes_it(worker: Worker) -> None:
    receipt: dict[str, str] = {}

    @worker.task("t")
    def handler(context: Context) -> str:
        context.step.defer("refund", echo, "")
        context.step.wait_for_signal("go")
        return receipt["currency"]

    with worker:
        blocked_at(task := start("t"), "go")
        default_client().signal(task, "go")
        stop = stop_of(task)
        receipt["currency"] = "EUR"
        assert task.wait(PATIENCE) == "EUR"
    assert (stop.reason, stop.step) == ("mismatch", "go")
    assert "KeyError: 'currency'" in stop.message


@pytest.mark.parametrize("case", ["first_run", "only_functions", "in_step", "other_class"])
def test_other_errors_after_the_last_step_use_up_the_attempts(case: str, worker: Worker) -> None:
    @worker.task("t")
    def handler(context: Context) -> None:
        context.step.run("first", int)
        if case != "only_functions":
            context.step.sleep("nap", 0)
        if case == "in_step":
            context.step.run("lookup", dict[str, int]().__getitem__, "key")
        raise ValueError if case == "other_class" else KeyError

    with worker:
        death_of(start("t", max_attempts=1 if case == "first_run" else 2))


def test_a_replay_whose_payload_does_not_decode_stops(worker: Worker) -> None:
    payloads = [b"{}"]

    @worker.use
    def decrypt(context: Context) -> Any:
        context.payload = payloads[-1]
        return contextlib.nullcontext()

    @worker.task("t")
    def handler(context: Context, count: int = 0) -> None:
        context.step.wait_for_signal("go")

    with worker:
        blocked_at(task := start("t"), "go")
        payloads.append(b'{"count": "many"}')
        default_client().signal(task, "go")
        stop = stop_of(task)
    assert stop.step == "go"
    assert "payload.count" in stop.message


def test_a_replay_reads_the_items_of_a_map_without_repeating_their_output(worker: Worker) -> None:
    @worker.task("t")
    def handler(context: Context) -> None:
        def items() -> Iterator[str]:
            context.log("listing")
            context.emit("listing")
            yield "a"

        context.step.map("all", echo, items())
        context.step.wait_for_signal("go")

    with worker:
        resume(task := start("t"))
    assert log_of(task) == ["listing"]
    assert [event.kind for event in default_client().stream(task, timeout=PATIENCE)].count("item") == 1


def test_a_stop_stores_the_functions_in_flight_even_in_a_task_group(worker: Worker) -> None:
    @worker.task("t")
    async def handler(context: Context) -> None:
        started, refused = asyncio.Event(), asyncio.Event()

        async def slow() -> None:
            started.set()
            await refused.wait()
            await asyncio.to_thread(states, context.id)

        async def invalid() -> None:
            await started.wait()
            refused.set()
            await context.astep.run("$invalid", int)

        async with asyncio.TaskGroup() as group:
            group.create_task(context.astep.run("slow", slow))
            group.create_task(invalid())

    with worker:
        death_of(task := start("t"))
    assert states(task) == {"slow": "completed"}


def test_the_step_limit_is_checked_before_the_function(worker: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    load, ran = History.load, list[str]()

    def load_with_one_step_left(self: History, response: Any) -> None:
        response.history.steps_left = 1
        load(self, response)

    @worker.task("t")
    async def handler(context: Context) -> None:
        await asyncio.gather(*(context.astep.run(name, ran.append, name) for name in "ab"))

    monkeypatch.setattr(History, "load", load_with_one_step_left)
    with worker:
        assert "step 'b': the task has reached the limit on steps" in death_of(start("t"))[1]
    assert "b" not in ran


def test_the_step_limit_counts_a_result_on_its_way_to_the_broker(worker: Worker, monkeypatch: Any) -> None:
    load, transmit, halt, ran = History.load, Journal._transmit, Journal.halt, list[str]()
    sent, delayed = asyncio.Event(), list[Any]()

    def load_with_one_step_left(self: History, response: Any) -> None:
        response.history.steps_left = 1
        load(self, response)

    def delay_first_result(self: Journal, method: str, request: Any, receive: Any) -> None:
        if method == "ApplyStep" and request.HasField("run") and not sent.is_set():
            delayed.append(lambda: transmit(self, method, request, receive))
            sent.set()
            return
        transmit(self, method, request, receive)
        while delayed and ran == ["a", "b"]:
            delayed.pop()()

    def halt_and_store(self: Journal, outcome: Any) -> None:
        halt(self, outcome)
        while delayed:
            delayed.pop()()

    @worker.task("t")
    async def handler(context: Context) -> None:
        first = asyncio.create_task(context.astep.run("a", ran.append, "a"))
        await sent.wait()
        await context.astep.run("b", ran.append, "b")
        await first

    monkeypatch.setattr(History, "load", load_with_one_step_left)
    monkeypatch.setattr(Journal, "_transmit", delay_first_result)
    monkeypatch.setattr(Journal, "halt", halt_and_store)
    with worker:
        assert "step 'b': the task has reached the limit on steps" in death_of(start("t"))[1]
    assert ran == ["a"]


def test_a_step_with_one_attempt_runs_again_only_after_a_snooze(worker: Worker) -> None:
    answers = [penstock.Reject("declined"), penstock.Snooze(0)]

    def pay() -> None:
        raise answers.pop()

    @worker.task("t")
    def handler(context: Context) -> None:
        try:
            context.step.options(max_attempts=1).run("pay", pay)
        except penstock.Reject:
            raise RuntimeError("again") from None

    with worker:
        assert death_of(start("t", max_attempts=2))[1].startswith("RuntimeError: again")
    assert answers == []


def test_a_shutdown_interrupts_a_step_with_one_attempt(penstock_broker: TestBroker) -> None:
    handlers, starts = Handlers("q"), queue.Queue[None]()

    def pay(context: Context) -> None:
        starts.put(None)
        context.sleep(PATIENCE)

    @handlers.task
    def order(context: Context) -> None:
        context.step.options(max_attempts=1).run("pay", pay, context)

    with Worker(handlers, drain_grace=0):
        task = order.enqueue()
        starts.get(timeout=PATIENCE)
    with Worker(handlers):
        assert "StepInterrupted" in death_of(task)[1]
    assert starts.empty()


def await_drain(context: Context, directory: str) -> None:
    Path(directory, "started").touch()
    until(lambda: context._reporter.draining)


def two_steps(context: Context, directory: str) -> None:
    context.step.run("first", await_drain, context, directory)
    context.step.run("second", int)


@pytest.mark.full
def test_a_child_process_is_released_between_steps(penstock_broker: TestBroker, tmp_path: Path) -> None:
    worker = Worker(queues=["q"], drain_grace=PATIENCE)
    task = worker.task(processes=True, max_attempts=1)(two_steps).enqueue(str(tmp_path))
    with worker:
        until((tmp_path / "started").exists)
    assert (default_client().get(task).state, states(task)) == ("available", {"first": "completed"})


def test_a_drain_ends_a_held_poll(worker: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    apply, held = Journal.apply, threading.Event()

    def hold_forever(self: Journal, request: Any) -> Future[None]:
        if not request.poll.hold:
            return apply(self, request)
        held.set()
        return Future()

    @worker.task("t")
    def handler(context: Context) -> None:
        context.step.wait_for_signal("go")

    monkeypatch.setattr(Journal, "apply", hold_forever)
    with worker:
        task = start("t")
        assert held.wait(PATIENCE)
    assert default_client().get(task).state == "blocked"


def test_a_stored_step_restarts_time_left(worker: Worker) -> None:
    @worker.task("t")
    def handler(context: Context) -> bool:
        deadline = context._run.deadline
        context._began -= 600
        context.step.run("a", int)
        return bool(context.time_left > 3000 and context._run.deadline > deadline)

    with worker:
        assert start("t", run_timeout=3600).wait(PATIENCE) is True


def test_a_loop_of_short_waits_is_not_replayed_at_each_turn(worker: Worker) -> None:
    runs = threading.Semaphore(10)

    @worker.task("t")
    async def handler(context: Context) -> None:
        assert runs.acquire(blocking=False)
        for turn in range(30):
            await context.astep.call(str(turn), echo, "")

    with worker:
        start("t").wait(PATIENCE)


def test_helpers_without_a_broker_know_patches_and_mismatches() -> None:
    handlers, names = Handlers("q"), ["pay", "charge"]

    @handlers.task(max_attempts=3)
    def order(context: Context) -> None:
        assert context.step.patched("cards")
        context.step.run(names.pop(), int)
        raise RuntimeError("again")

    with TestQueue(handlers), pytest.raises(errors.TaskDead, match="step 'charge': it is stored"):
        order.enqueue().wait()
    assert FakeContext().step.patched("cards")
