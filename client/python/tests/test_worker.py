"""Workers against a broker."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import os
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, assert_type

import pytest
from google.protobuf import wrappers_pb2

from penstock import (
    Cancelled,
    Client,
    Context,
    Handlers,
    NewTask,
    Reject,
    Result,
    Retry,
    Snooze,
    TaskId,
    Worker,
    default_client,
    errors,
)
from penstock.testing import FakeContext, TestBroker


@dataclass
class Mail:
    to: str
    copies: int = 1


def test_a_function_is_enqueued_with_its_own_arguments(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["mail"])

    @worker.task("mail.welcome")
    def welcome(to: str, *, mail: Mail | None = None) -> list[str]:
        return [to] if mail is None else [to, mail.to]

    assert welcome("ada") == ["ada"]
    with worker:
        task = welcome.enqueue("ada", mail=Mail("bob"))
        assert_type(task, TaskId[list[str]])
        assert task.wait() == ["ada", "bob"]
        # As other languages enqueue it.
        assert default_client().enqueue("mail", "mail.welcome", {"to": "eve"}).wait() == ["eve"]
        with pytest.raises(TypeError, match="missing a required argument: 'to'"):
            welcome.enqueue()  # type: ignore[call-arg]
        assert welcome.submit("ada").result().wait() == ["ada"]


def test_coroutines_run_on_a_loop(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["mail"], concurrency=50)

    @worker.task("slow")
    async def slow(context: Context, n: int) -> int:
        context.progress(50, "half")
        together.add(n)
        while len(together) < 50:  # noqa: ASYNC110
            await asyncio.sleep(0.001)
        return n * context.attempt

    together: set[int] = set()
    with worker:
        tasks = [slow.enqueue(n) for n in range(50)]
        assert_type(tasks[0], TaskId[int])
        assert [task.wait() for task in tasks] == list(range(50))

        async def enqueue() -> int:
            return await (await slow.aenqueue(7)).wait()

        assert asyncio.run(enqueue()) == 7


def test_a_handler_gets_what_its_annotation_says(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["mail"])
    got: list[Any] = []

    @worker.handler("dataclass")
    def of_dataclass(mail: Mail) -> Mail:
        got.append(mail)
        return mail

    @worker.handler("message")
    async def of_message(context: Context, value: wrappers_pb2.StringValue) -> wrappers_pb2.StringValue:
        return wrappers_pb2.StringValue(value=value.value + context.queue)

    @worker.handler("bytes")
    def of_bytes(data: bytes) -> Result:
        return Result(data[::-1], "text/plain")

    with worker, Client() as client:
        assert client.enqueue("mail", "dataclass", {"to": "ada"}).wait() == {"to": "ada", "copies": 1}
        assert got == [Mail("ada")]
        task = client.enqueue("mail", "message", wrappers_pb2.StringValue(value="to "))
        assert client.wait(task, type=wrappers_pb2.StringValue).value == "to mail"
        assert client.enqueue("mail", "bytes", b"abc").wait() == "cba"
        with pytest.raises(errors.TaskDead, match=r"rejected: payload: payload.to: is missing"):
            client.enqueue("mail", "dataclass", {}).wait()


def test_exceptions_decide_about_the_task(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["mail"])
    attempts: list[int] = []

    @worker.task("fails", max_attempts=2, backoff="fixed", initial_backoff=3600, backoff_jitter=0)
    def fails() -> None:
        raise LookupError("no such größe")

    @worker.task("rejects")
    def rejects() -> None:
        raise Reject("no such customer") from KeyError(42)

    @worker.task("later")
    def later(context: Context) -> int:
        attempts.append(context.attempt)
        if len(attempts) == 1:
            raise Snooze(3600)
        if len(attempts) == 2:
            raise Retry("429", delay=3600)
        return context.attempt

    with worker, Client() as client:
        task = fails.enqueue()
        wait_for(client, task, "retryable")
        penstock_broker.advance(3601)
        with pytest.raises(errors.TaskDead, match="retries exhausted: LookupError: no such größe") as raised:
            task.wait()
        error = raised.value.task.error
        assert error is not None
        assert "raise LookupError" in error.detail
        assert "penstock/_" not in error.detail
        with pytest.raises(errors.TaskDead, match="rejected: KeyError: no such customer"):
            rejects.enqueue().wait()
        waits = later.enqueue()
        for _ in range(2):
            wait_for(client, waits, "retryable")
            penstock_broker.advance(3601)
        assert waits.wait() == 2
        assert attempts == [1, 1, 2]


def test_a_batch_gets_several_tasks_and_answers_for_each(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["mail"])

    @worker.batch("translate", max_size=3, max_wait=10)
    def translate(contexts: list[Context], words: list[str]) -> list[Any]:
        assert len(contexts) == 3
        return [Reject("no word") if word == "?" else word.upper() for word in words]

    with worker, Client() as client:
        tasks = client.enqueue_many(NewTask("mail", "translate", word) for word in ["one", "?", "two"])
        assert (tasks[0].wait(), tasks[2].wait()) == ("ONE", "TWO")
        with pytest.raises(errors.TaskDead, match="no word"):
            tasks[1].wait()


def test_middleware_is_around_every_handler(penstock_broker: TestBroker) -> None:
    handlers = Handlers("mail")
    said: list[str] = []

    @handlers.use
    @contextlib.contextmanager
    def note(context: Context) -> Iterator[None]:
        context.payload = context.payload.replace(b"ada", b"bob")
        said.append("before")
        try:
            yield
        except ValueError as error:
            raise Reject("no value") from error
        finally:
            said.append("after")

    @handlers.task("plain")
    def plain(to: str) -> str:
        said.append(to)
        return to

    @handlers.task("coroutine")
    async def coroutine(to: str) -> str:
        raise ValueError(to)

    with Worker(handlers):
        assert plain.enqueue("ada").wait() == "bob"
        with pytest.raises(errors.TaskDead, match="rejected: ValueError: no value"):
            coroutine.enqueue("ada").wait()
    assert said == ["before", "bob", "after", "before", "after"]


def test_a_handler_is_asked_to_stop(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["mail"])
    began, told = threading.Barrier(2), threading.Event()

    @worker.task("thread")
    def thread(context: Context) -> None:
        context.on_cancel(told.set)
        began.wait()
        assert context.sleep(60)
        context.check()

    @worker.task("loop")
    async def loop() -> None:
        began.wait()
        await asyncio.sleep(60)

    with worker, Client() as client:
        for each in (thread, loop):
            task = each.enqueue()
            began.wait()
            assert not client.cancel(task)
            assert client.wait_task(task).state == "cancelled"
        assert told.is_set()


def test_a_run_timeout_ends_an_attempt(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["mail"])

    @worker.task("thread", run_timeout=0.1, max_attempts=1)
    def thread(context: Context) -> None:
        assert context.time_left < 0.2
        context.sleep(60)

    with (
        worker,
        pytest.raises(errors.TaskDead, match=r"timeout: the attempt exceeded its run timeout of 0.1 s"),
    ):
        thread.enqueue().wait()


def test_a_new_attempt_goes_on_where_the_last_one_was(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["mail"])

    @worker.task("pages", initial_backoff=0.001, max_backoff=0.001)
    def pages(context: Context) -> dict[str, int]:
        done = context.read_checkpoint(dict[str, int], default={"page": 0})
        context.log(f"from page {done['page']}")
        if done["page"] < 3:
            context.save_checkpoint({"page": done["page"] + 1})
            raise Retry("not yet")
        context.enqueue("mail", "report", done)
        return dict(done)

    with worker, Client() as client:
        task = pages.enqueue()
        assert task.wait() == {"page": 3}
        assert [line.text for line in client.log(task).lines] == [f"from page {page}" for page in range(4)]
        assert [each.type for each in client.list("mail", type="report")] == ["report"]


def test_code_that_keeps_the_interpreter_to_itself_does_not_lose_its_task(penstock_broker: TestBroker) -> None:
    """The lock of the interpreter is held for longer than a third of the lease, and for less than two."""
    worker = Worker(queues=["mail"], lease=6)

    @worker.task("stubborn")
    async def stubborn(context: Context) -> int:
        ctypes.PyDLL(None).usleep(3_600_000)  # PyDLL does not let go of the lock
        return context.attempt

    @worker.task("blocking")
    async def blocking(context: Context) -> int:
        time.sleep(7)  # noqa: ASYNC251 - blocks the event loop
        return context.attempt

    with worker:
        tasks = [stubborn.enqueue(), blocking.enqueue()]
        assert [task.wait() for task in tasks] == [1, 1]


def test_code_that_keeps_the_interpreter_to_itself_is_not_taken_for_a_leader_that_stands_still(
    refusing_endpoint: str,
) -> None:
    """Several addresses make the library impatient, and this broker takes the tasks of a connection that breaks."""
    broker = TestBroker("--sessions.grace", "0s")
    try:
        worker = Worker(queues=["mail"], client=broker.client(), endpoint=[refusing_endpoint, broker.endpoint])

        @worker.task("stubborn")
        def stubborn(context: Context) -> int:
            if context.attempt == 1:
                ctypes.PyDLL(None).sleep(5)
            return context.attempt

        with worker:
            assert stubborn.enqueue().wait() == 1
    finally:
        broker.close()


def test_a_worker_that_stops_finishes_what_it_runs(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["mail"], concurrency=1)
    began, go_on = threading.Event(), threading.Event()

    @worker.task("t")
    def handler() -> None:
        began.set()
        go_on.wait()

    worker.start()
    with Client() as client:
        running, waiting = handler.enqueue(), handler.enqueue()
        began.wait()
        stopping = threading.Thread(target=worker.stop)
        stopping.start()
        wait_for(client, waiting, "available")
        go_on.set()
        stopping.join()
        assert client.get(running).state == "completed"
        assert client.get(waiting).attempt == 0


def test_a_worker_serves_on_the_loop_of_its_application(penstock_broker: TestBroker) -> None:
    async def main() -> None:
        worker = Worker(queues=["mail"])
        loops = []

        @worker.task("t")
        async def handler() -> None:
            loops.append(asyncio.get_running_loop())

        serving = asyncio.create_task(worker.serve())
        await (await handler.aenqueue()).wait()
        serving.cancel()
        with pytest.raises(asyncio.CancelledError):
            await serving
        assert loops == [asyncio.get_running_loop()]

    asyncio.run(main())


def in_a_process(context: Context, what: str) -> int:
    context.progress(10, what)
    if what == "crash":
        os.kill(os.getpid(), 9)
    if what == "exit":
        os._exit(3)
    if what == "wait":
        context.log("waits")
        time.sleep(60)
    return os.getpid()


processes = Handlers("mail")
task_in_a_process = processes.task("process", processes=True, max_attempts=1)(in_a_process)


def test_a_process_that_crashes_costs_one_task(penstock_broker: TestBroker) -> None:
    with Worker(processes, concurrency=2), Client() as client:
        child = task_in_a_process.enqueue("work").wait()
        assert child != os.getpid()
        assert task_in_a_process.enqueue("work").wait() == child
        with pytest.raises(errors.TaskDead, match="process: the handler's process was killed by SIGKILL"):
            task_in_a_process.enqueue("crash").wait()
        with pytest.raises(errors.TaskDead, match="process: the handler's process exited with code 3"):
            task_in_a_process.enqueue("exit").wait()
        task = task_in_a_process.enqueue("wait")
        for info in client.watch(task):
            if info.progress is not None and not (info.cancel_requested or info.finished):
                client.cancel(task)
        assert client.get(task).state == "cancelled"
        assert task_in_a_process.enqueue("work").wait() not in (child, os.getpid())
        with pytest.raises(errors.TaskDead, match="run timeout of 0.5 s"):
            task_in_a_process.options(run_timeout=0.5).enqueue("wait").wait()


def test_handlers_are_checked_when_they_are_registered() -> None:
    worker = Worker(queues=["mail"])
    with pytest.raises(TypeError, match="'args' has no name in the payload"):
        worker.task("t")(lambda *args: None)
    with pytest.raises(TypeError, match="a payload cannot be read as Thread"):

        @worker.task("t")
        def wrong(thread: threading.Thread) -> None: ...

    with pytest.raises(errors.InvalidArgument, match="type: must be 1 to 256 of"):
        worker.handler("two words")(print)
    worker.handler("t")(len)
    with pytest.raises(ValueError, match="t has two handlers"):
        worker.handler("t")(repr)
    with pytest.raises(errors.InvalidArgument, match="the worker has no handlers"):
        Worker(queues=["mail"]).start()


def wait_for(client: Client, task: str, state: str) -> None:
    for info in client.watch(task):
        if info.state == state:
            return
    raise AssertionError(f"the task ended as {client.get(task).state}")


def test_handlers_that_were_short_and_block_now_do_not_keep_others_waiting(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["mail"], concurrency=30)
    together = threading.Barrier(30)

    @worker.task("t")
    def handler(block: bool) -> None:
        if block:
            together.wait()

    with worker, Client() as client:
        for task in client.enqueue_many(NewTask("mail", "t", {"block": False}) for _ in range(100)):
            client.wait(task)
        for task in client.enqueue_many(NewTask("mail", "t", {"block": True}) for _ in range(30)):
            client.wait(task)


def test_a_handler_is_tested_without_a_broker() -> None:
    handlers = Handlers("mail")

    @handlers.task
    def pages(context: Context, last: int) -> int:
        first = context.read_checkpoint(int, default=0)
        context.progress(50, "half")
        context.save_checkpoint(last)
        context.enqueue("mail", "report", {"pages": last}, delay=60)
        context.check()
        return last - int(first)

    assert pages.type == "test_worker.test_a_handler_is_tested_without_a_broker.pages"
    context = FakeContext(checkpoint=3)
    assert pages.function(context, last=5) == 2
    assert (context.reports, context.saved) == ([(50, "half")], [5])
    assert [(task.type, task.payload, task.options) for task in context.enqueued] == [
        ("report", {"pages": 5}, {"delay": 60})
    ]
    context.cancel("shutdown")
    with pytest.raises(Cancelled, match="shutdown"):
        pages.function(context, last=5)


def test_tasks_of_a_worker_are_enqueued_at_its_broker() -> None:
    with TestBroker() as broker:  # not the one of PENSTOCK_ENDPOINT
        worker = Worker(queues=["mail"], endpoint=broker.endpoint)

        @worker.task("double")
        def double(n: int) -> int:
            return 2 * n

        with worker:
            assert double.enqueue(2).wait() == 4


def test_a_task_has_options_without_a_name(penstock_broker: TestBroker) -> None:
    mail = Handlers("mail")

    @mail.task(priority=9)
    def urgent() -> None: ...

    @mail.task()
    def plain() -> None: ...

    assert urgent.type.endswith(".urgent")
    assert plain.type.endswith(".plain")
    assert default_client().get(urgent.enqueue()).priority == 9


def test_a_worker_without_queues_takes_those_of_all_its_tasks(penstock_broker: TestBroker) -> None:
    mail, billing, shop = Handlers("mail"), Handlers("billing"), Handlers()

    @mail.task("reset", queue="urgent")
    def reset() -> str:
        return "reset"

    @billing.task("charge")
    def charge() -> str:
        return "charged"

    shop.include(billing)
    worker = Worker(mail)
    worker.include(shop)
    with worker:
        assert [reset.enqueue().wait(), charge.enqueue().wait()] == ["reset", "charged"]


def test_tasks_count_that_a_module_got_after_it_was_included(penstock_broker: TestBroker) -> None:
    mail = Handlers("mail")
    worker = Worker(mail)

    @mail.task("late")
    def late() -> str:
        return "run"

    with worker:
        assert late.enqueue().wait() == "run"


def test_a_worker_that_runs_takes_no_more_handlers(penstock_broker: TestBroker) -> None:
    worker = Worker(queues=["mail"])
    worker.handler("first")(lambda: None)
    with worker, pytest.raises(RuntimeError, match="before the worker starts"):
        worker.handler("second")(lambda: None)


def test_only_unexpected_exceptions_are_logged_with_a_traceback(
    penstock_broker: TestBroker, caplog: pytest.LogCaptureFixture
) -> None:
    worker = Worker(queues=["mail"])

    @worker.task("divide", max_attempts=1)
    def divide(by: int) -> float:
        if by < 0:
            raise Reject("negative")
        return 1 / by

    with worker:
        failed, rejected = divide.enqueue(0), divide.enqueue(-1)
        for task in (failed, rejected):
            default_client().wait_task(task)
    assert f"attempt failed task={failed} type=divide attempt=1/1" in caplog.text
    assert "return 1 / by" in caplog.text
    assert f"attempt rejected task={rejected}" in caplog.text
    assert "raise Reject" not in caplog.text


def test_a_worker_in_the_background_says_that_it_is_refused(
    penstock_broker: TestBroker, caplog: pytest.LogCaptureFixture
) -> None:
    worker = Worker(queues=["mail"], labels={"gpu": "two words"})
    worker.handler("first")(lambda: None)
    with worker, pytest.raises(errors.InvalidArgument):
        worker.wait()
    assert "rejected this worker" in caplog.text
