"""What the shared cases cannot show of output streams and named costs: threads, asyncio, processes and test helpers."""

from __future__ import annotations

import asyncio
import contextvars
import os
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import grpc
import pytest

import penstock
from penstock import Context, Handlers, OutputItem, Worker, default_client, errors
from penstock._proto import error_details_pb2 as details_pb
from penstock._proto import output_service_pb2 as pb
from penstock.testing import FakeContext, TestBroker, TestQueue
from worker_support import PATIENCE, death_of, until, warnings_in

LARGE = "x" * 100_000
with_broker = pytest.mark.usefixtures("penstock_broker")


def values_of(task: str, state: str = "completed") -> list[Any]:
    items: list[OutputItem] = []
    *events, end = default_client().stream(task, timeout=PATIENCE)
    assert end.kind == "end"
    assert end.task.state == state, end.task.error
    for event in events:
        if event.kind == "item":
            items.append(event)
        elif event.kind == "restart":
            items = [item for item in items if not event.discards(item)]
    return [item.value for item in items]


@with_broker
def test_threads_of_many_runs_keep_their_order_under_back_pressure() -> None:
    worker = Worker(queues=["q"])

    @worker.task
    def count(context: Context) -> None:
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(lambda name: [context.emit([name, n, "x" * 2_000]) for n in range(150)], "abc"))

    with worker:
        for task in [count.enqueue() for _ in range(6)]:
            values = values_of(task)
            for name in "abc":
                assert [value[1] for value in values if value[0] == name] == list(range(150))


def test_calls_without_await_are_ordered_and_bounded(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["q"])

    @worker.task
    async def forget(context: Context) -> None:
        penstock_broker.stop()
        try:
            for number in range(200):
                context.emit([number, LARGE])
        finally:
            penstock_broker.start()

    task = forget.enqueue()
    with worker:
        assert "await each call" in death_of(task)[1]
        assert [value[0] for value in values_of(task, "dead")] == list(range(168))


def crash_once(context: Context) -> None:
    for number in range(context.read_checkpoint(int, 0), 12):
        context.emit([number, LARGE])
        if (context.attempt, number) == (1, 7):
            os._exit(1)
        context.save_checkpoint(number + 1)


def approve(context: Context) -> None:
    context.emit("before")
    context.report_cost({"tokens": 7})
    context.step.run("write", context.emit, "inside")
    context.step.wait_for_signal("go")
    context.emit("after")


@with_broker
def test_child_processes_emit_resume_and_report() -> None:
    worker, client = Worker(queues=["q"], concurrency=1), default_client()
    crashing = worker.task("crash", processes=True, initial_backoff=0.001)(crash_once)
    durable = worker.task("durable", processes=True, cost={"tokens": 50})(approve)
    client.throttles.create("t", types=["durable"], unit="tokens", rate={"tasks": 100, "period": 86_400})
    with worker:
        task = crashing.enqueue()
        assert [value[0] for value in values_of(task)] == list(range(12))
        assert client.get(task).output_entries == 14  # one repeated item and one marker
        task = durable.enqueue()
        until(lambda: client.get(task).state == "blocked")
        client.signal(task, "go")
        assert values_of(task) == ["before", "inside", "after"]
        assert client.throttles.get("t").meters[0].available == 93


@with_broker
def test_back_pressure_does_not_change_what_a_replay_recognizes() -> None:
    worker, client = Worker(queues=["q"]), default_client()

    @worker.task
    async def write(context: Context) -> None:
        async def talk() -> None:
            for number in range(40):
                await context.emit([number, LARGE])

        async def work() -> None:
            for number in range(5):
                await context.astep.run(f"step-{number}", int)

        await asyncio.gather(work(), talk())
        await context.astep.wait_for_signal("go")

    with worker:
        task = write.enqueue()
        until(lambda: client.get(task).state == "blocked")
        client.signal(task, "go")
        assert [value[0] for value in values_of(task)] == list(range(40))


@with_broker
def test_a_timed_out_step_and_an_ended_run_cannot_emit() -> None:
    worker, timed_out = Worker(queues=["q"]), threading.Event()
    late: Future[str] = Future()
    contexts = []

    @worker.task
    def write(context: Context) -> str:
        def stall() -> None:
            timed_out.wait(PATIENCE)
            try:
                late.set_result(str(context.emit("late")))
            except errors.FailedPrecondition as error:
                late.set_result(str(error))

        contexts.append(context)
        with pytest.raises(TimeoutError):
            context.step.options(timeout=0.01).run("stall", stall)
        timed_out.set()
        return late.result(PATIENCE)

    with worker:
        assert "'stall' has ended" in write.enqueue().wait(PATIENCE)
        with pytest.raises(errors.FailedPrecondition, match="handler has ended"):
            contexts[0].emit(1)
        with pytest.raises(errors.FailedPrecondition, match="handler has ended"):
            contexts[0].report_cost(tokens=1)


def test_a_run_timeout_interrupts_a_waiting_emit(penstock_broker: TestBroker, caplog: pytest.LogCaptureFixture) -> None:
    worker = Worker(queues=["q"])
    emitted: Future[int] = Future()

    @worker.task(run_timeout=1, max_attempts=1)
    def flood(context: Context) -> None:
        penstock_broker.stop()
        count = 0
        try:
            while True:
                context.emit(LARGE)
                count += 1
        except penstock.Cancelled:
            emitted.set_result(count)

    flood.enqueue()
    with worker:
        assert emitted.result(PATIENCE) <= 3
        until(lambda: not emitted.result() or f"items={emitted.result()}" in caplog.text)
        until(lambda: (worker.health().running, worker.health().stuck) == (0, 0))
        penstock_broker.start()


def test_readers_close_their_calls_and_survive_a_cancelled_read(penstock_broker: TestBroker) -> None:
    worker, client, proceed = Worker(queues=["q"]), penstock_broker.client(), threading.Event()

    @worker.task
    def write(context: Context) -> None:
        context.emit("a")
        proceed.wait(PATIENCE)
        context.emit("b")

    def await_no_calls() -> None:
        until(lambda: not any(link.busy for link in client._core.connection.links()))

    async def read(task: str) -> list[str]:
        async for _ in (left := client.as_async().stream(task)):
            break
        await asyncio.to_thread(await_no_calls)
        assert await anext(left, None) is None
        stream = client.as_async().stream(task, after=1)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(anext(stream), 0.01)
        proceed.set()
        return [event.kind async for event in stream]

    with worker:
        task = write.enqueue()
        stream = client.stream(task)
        for _ in stream:
            break
        assert next(client.stream(task)) == OutputItem(position=1, value="a")
        await_no_calls()
        assert asyncio.run(read(task)) == ["item", "end"]


def test_a_test_queue_keeps_the_same_items_as_a_broker(penstock_broker: TestBroker) -> None:
    handlers = Handlers("q")
    failed: set[str] = set()

    @handlers.task(initial_backoff=0.001)
    def write(context: Context) -> None:
        def flaky(name: str) -> None:
            context.emit(name)
            if name not in failed:
                failed.add(name)
                raise RuntimeError(name)

        flaky("a")
        context.report_cost(tokens=3)
        context.step.run("b", flaky, "b")
        context.step.options(max_attempts=2, initial_backoff=0.001).run("c", flaky, "c")
        flaky("d")

    with TestQueue(handlers, inline=True) as queue:
        task = write.enqueue()
        assert (queue.output(task), queue.reported_costs(task)) == (list("abcd"), {"tokens": 3})
    failed.clear()
    with Worker(handlers):
        assert values_of(write.enqueue()) == list("abcd")


@with_broker
def test_the_items_of_an_interrupted_fan_out_are_emitted_once() -> None:
    worker = Worker(queues=["q"])
    runs: list[int] = []

    @worker.task(initial_backoff=0.001)
    def write(context: Context) -> None:
        def items() -> Any:
            context.emit("listing")
            runs.append(context.attempt)
            yield from range(1_100)
            raise RuntimeError("again") if len(runs) == 1 else penstock.Reject("enough")

        context.step.map("all", lambda item: penstock.NewTask("idle", "t", item), items())

    with worker:
        assert values_of(write.enqueue(), "dead") == ["listing"]


def test_a_fake_context_validates_and_records() -> None:
    context, value = FakeContext(), [1]
    context.emit(value)
    value.append(2)
    for invalid in (b"raw", float("inf"), "\ud800"):
        with pytest.raises(errors.PayloadError):
            context.emit(invalid)
    with pytest.raises(errors.ResourceExhausted, match="limits.result"):
        context.emit(LARGE * 11)
    context.report_cost(tokens=1, requests=0)
    amounts: list[Any] = [-1, 1.5, True, None, 10**12]
    for amount in amounts:
        with pytest.raises(errors.InvalidArgument, match="tokens must be an integer"):
            context.report_cost(tokens=amount)
    context.report_cost(tokens=2)
    assert (context.output, context.reported_costs) == ([[1]], {"tokens": 3, "requests": 0})


@with_broker
def test_cost_takes_a_number_or_a_dict(caplog: pytest.LogCaptureFixture) -> None:
    client = default_client()

    @Handlers("q").task(cost={"tokens": 5})
    def ask() -> None: ...

    def costs(task: str) -> tuple[int | None, dict[str, int]]:
        return client.get(task).cost, client.get(task).named_costs

    assert costs(ask.enqueue()) == (None, {"tokens": 5})
    assert costs(ask.options(named_costs={"pages": 1}).enqueue()) == (None, {"tokens": 5, "pages": 1})
    assert costs(client.enqueue(ask.with_args(), cost={"pages": 1})) == (None, {"tokens": 5, "pages": 1})
    assert costs(ask.options(named_costs=None).enqueue()) == (None, {})
    task = ask.options(cost=3).enqueue()
    assert costs(task) == (3, {"tokens": 5})
    client.update(task, cost={"pages": 2})
    assert costs(task) == (3, {"tokens": 5, "pages": 2})
    client.update(task, named_costs=None)
    assert costs(task) == (3, {})
    with pytest.raises(errors.InvalidArgument, match="cost: must be a number"):
        client.enqueue("q", "t", cost={"a": 1}, named_costs={"b": 1})
    for tokens in (1, 2):
        client.schedules.upsert("s", penstock.NewTask("q", "t", cost={"tokens": tokens}), interval=3_600)
    assert warnings_in(caplog) == []


@with_broker
@pytest.mark.parametrize("is_shared", [False, True])
def test_a_retry_discards_the_items_of_its_threads(is_shared: bool) -> None:
    worker, attempts = Worker(queues=["q"]), iter([1, 2])

    @worker.task
    def write(context: Context) -> None:
        def draft() -> None:
            attempt = next(attempts)
            with ThreadPoolExecutor(1) as own:
                if is_shared:
                    assert "copy_context" in str(shared.submit(context.emit, "refused").exception())
                    shared.submit(contextvars.copy_context().run, context.emit, attempt).result()
                else:
                    own.submit(context.emit, attempt).result()
            if attempt == 1:
                raise RuntimeError("again")

        context.step.options(max_attempts=2, initial_backoff=0.001).run("draft", draft)
        shared.submit(context.emit, "after").result()

    with ThreadPoolExecutor(1) as shared, worker:
        shared.submit(int).result()
        assert values_of(write.enqueue()) == [2, "after"]


@with_broker
def test_an_item_whose_step_is_unknown_is_refused() -> None:
    worker = Worker(queues=["q"])

    @worker.task
    async def parallel(context: Context) -> None:
        async def draft() -> None:
            with pytest.raises(errors.FailedPrecondition, match="step is unknown"):
                await asyncio.get_running_loop().run_in_executor(None, context.emit, "refused")
            await asyncio.to_thread(context.emit, 1)

        await asyncio.gather(context.astep.run("a", draft), context.astep.run("b", draft))

    with worker:
        assert values_of(parallel.enqueue()) == [1, 1]


def test_discarded_items_are_logged(penstock_broker: TestBroker, caplog: pytest.LogCaptureFixture) -> None:
    worker, emitted = Worker(queues=["q"], drain_grace=0), threading.Event()

    @worker.task
    def write(context: Context) -> None:
        penstock_broker.stop()
        for number in range(3):
            context.emit(number)
            context.save_checkpoint(number)
        emitted.set()

    task = write.enqueue()
    with worker:
        assert emitted.wait(PATIENCE)
    penstock_broker.start()
    until(lambda: f"task={task} items=3" in caplog.text)


def test_errors_name_the_remedy() -> None:
    for value, remedy in ((b"raw", "emit decoded text"), ((word for word in "ab"), "emit each item")):
        with pytest.raises(errors.PayloadError, match=remedy):
            FakeContext().emit(value)
    with pytest.raises(errors.InvalidArgument, match="use named_costs"):
        penstock.NewTask("q", "t", cost=12_000).write()


@with_broker
def test_middleware_reads_a_numeric_cost_and_its_own_named_costs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("penstock._producer.outgoing._middleware", [])

    @penstock.on_enqueue
    def double(task: penstock.NewTask) -> penstock.NewTask:
        task.options["cost"] = 2 * (task.options.get("cost") or 1)  # mypy checks this too
        costs: Any = task.options["named_costs"]
        costs["tokens"] *= 2
        return task

    client, task = default_client(), penstock.NewTask("q", "t", cost={"tokens": 5})
    for _ in range(2):
        stored = client.get(client.enqueue(task))
        assert (stored.cost, stored.named_costs) == (2, {"tokens": 10})


def test_a_reader_that_reconnects_waits_for_an_overloaded_broker() -> None:
    positions = []
    overloaded = details_pb.Status()
    overloaded.details.add(type_url="type.googleapis.com/google.rpc.RetryInfo")

    def serve(request: bytes, call: Any) -> Any:
        positions.append(after := pb.StreamOutputRequest.FromString(request).after_position)
        if len(positions) == 2:
            call.set_trailing_metadata([("grpc-status-details-bin", overloaded.SerializeToString())])
            call.abort(grpc.StatusCode.RESOURCE_EXHAUSTED, "overloaded")
        yield pb.StreamOutputResponse(entries=[pb.OutputEntry(position=after + 1, json="0")]).SerializeToString()

    methods: Any = {"StreamOutput": grpc.unary_stream_rpc_method_handler(serve)}
    with ThreadPoolExecutor(1) as pool:
        server = grpc.server(pool, [grpc.method_handlers_generic_handler("penstock.v1.OutputService", methods)])
        port = server.add_insecure_port("127.0.0.1:0")
        server.start()
        try:
            with penstock.Client(f"127.0.0.1:{port}") as client, client.stream("id", timeout=PATIENCE) as stream:
                client._core.connection.protocol_checked = True
                assert [next(stream), next(stream)] == [OutputItem(position=n, value=0) for n in (1, 2)]
        finally:
            server.stop(None).wait()
    assert positions == [0, 1, 1]
