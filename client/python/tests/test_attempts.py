"""What an attempt inherits, and what its result, its exceptions and its middleware mean."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import sys
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from pathlib import Path
from typing import Any

import freezegun
import pytest

import penstock
from penstock import Context, Handlers, NewTask, Reject, Result, Retry, Snooze, Worker, default_client
from worker_support import PATIENCE, death_of, python, until

pytestmark = pytest.mark.usefixtures("penstock_broker")
every_kind = pytest.mark.parametrize("kind", ["thread", "coroutine", "batch", "async-batch", "decorated"])
tenant = contextvars.ContextVar("tenant", default="")


def plain(function: Callable[..., Any]) -> Callable[..., Any]:
    return functools.wraps(function)(lambda *args, **kwargs: function(*args, **kwargs))


def worker_for(kind: str, body: Callable[[], Any]) -> Worker:
    worker = Worker(queues=["q"], concurrency=1)

    async def coroutine() -> Any:
        return body()

    async def async_batch(items: list[Any]) -> Any:
        return [body()]

    functions: dict[str, Callable[..., Any]] = {
        "thread": body,
        "coroutine": coroutine,
        "batch": lambda items: [body()],
        "async-batch": async_batch,
        "decorated": plain(coroutine),
    }
    (worker.batch("t") if "batch" in kind else worker.handler("t"))(functions[kind])
    return worker


def enqueue(type: str = "t") -> penstock.TaskId[Any]:
    return default_client().enqueue("q", type, max_attempts=2, initial_backoff=0.001)


@every_kind
def test_each_attempt_has_fresh_context_variables(kind: str) -> None:
    def body() -> str:
        inherited = tenant.get()
        tenant.set("acme")
        return inherited

    tasks = [enqueue() for _ in range(40)]
    with worker_for(kind, body):
        assert {task.wait(PATIENCE) for task in tasks} == {""}


@every_kind
def test_a_result_that_cannot_be_stored_does_not_repeat_the_work(kind: str) -> None:
    cycle: list[Any] = []
    cycle.append(cycle)
    results = [object(), cycle, Result("text", "text/plain"), Result(b"x", "x" * 200)]  # type: ignore[arg-type]
    with worker_for(kind, lambda: results[0]):
        while results:
            attempt, error = death_of(enqueue())
            assert attempt == 1
            assert "its result cannot be stored" in error
            del results[0]


def test_a_batch_with_the_wrong_number_of_results_is_not_repeated() -> None:
    worker = Worker(queues=["q"])
    worker.batch("t")(lambda items: [1, 2])
    with worker:
        attempt, error = death_of(enqueue())
    assert attempt == 1
    assert "2 results for 1 tasks" in error


class Unprintable(Exception):
    def __str__(self) -> str:
        raise ValueError

    def __getattr__(self, name: str) -> Any:
        raise KeyError(name)


@every_kind
def test_any_exception_fails_one_attempt_readably(kind: str, caplog: pytest.LogCaptureFixture) -> None:
    cases: dict[str, Callable[[], BaseException]] = {
        "raise make()": lambda: ValueError("x" * 1_000_000),
        "Unprintable('secret')": lambda: Unprintable("secret"),
        "SystemExit": lambda: SystemExit(3),
        "KeyboardInterrupt": KeyboardInterrupt,
        "CancelledError": asyncio.CancelledError,
        "StopIteration": StopIteration,
        "ValueError: a?b": lambda: ValueError("a\udcffb"),
        "cool: must be one of": lambda: Retry(delay=1, cool="tenant"),  # type: ignore[arg-type]
    }

    def body() -> None:
        make = cases[expected]
        raise make()

    with worker_for(kind, body):
        for expected in cases:
            attempt, error = death_of(enqueue())
            assert attempt == 2
            assert expected in error
    assert max(map(len, caplog.messages)) < 20_000


@pytest.mark.filterwarnings("error")
def test_an_exception_is_recorded_if_its_source_cannot_be_read() -> None:
    code = compile("raise ValueError('real cause')", "generated.py", "exec")
    with worker_for("thread", lambda: exec(code, {"__name__": "generated", "__spec__": None})):
        error = death_of(enqueue())[1]
    assert error.startswith("ValueError: real cause")
    assert 'File "generated.py", line 1' in error


def test_a_child_process_records_a_traceback_of_the_main_script_if_warnings_are_errors(tmp_path: Path) -> None:
    source = """
    import penstock
    worker = penstock.Worker(queues=["q"])

    @worker.task("t", processes=True)
    def fail():
        raise ValueError("real cause")

    if __name__ == "__main__":
        worker.run()
    """
    with python(tmp_path, source, "-W", "error", "app.py"):
        error = death_of(default_client().enqueue("q", "t", max_attempts=1))[1]
    assert error.startswith("ValueError: real cause")
    assert 'raise ValueError("real cause")' in error


@pytest.mark.parametrize("borrowed", [False, True])
def test_sys_exit_in_a_subtask_does_not_end_the_loop(borrowed: bool) -> None:
    worker = Worker(queues=["q"])

    async def leave() -> None:
        sys.exit(3)

    @worker.task("t")
    async def handler() -> None:
        await asyncio.gather(leave())

    async def main() -> None:
        worker.start(loop=asyncio.get_running_loop() if borrowed else None)
        attempt, error = await asyncio.to_thread(death_of, enqueue())
        await asyncio.to_thread(worker.stop)
        assert attempt == 2
        assert "SystemExit: 3" in error
        assert asyncio.get_running_loop().get_task_factory() is None

    asyncio.run(main())


def test_decisions_count_inside_a_task_group() -> None:
    worker = Worker(queues=["q"])
    runs = [[Snooze(0)], [Snooze(0)], [OSError("sibling"), ExceptionGroup("", [Reject("no customer")])]]

    async def throw(error: Exception) -> None:
        raise error

    @worker.task("t")
    async def handler() -> None:
        async with asyncio.TaskGroup() as group:
            errors: Any = runs.pop(0)
            for error in errors:
                group.create_task(throw(error))

    with worker:
        attempt, error = death_of(enqueue())
    assert attempt == 1
    assert error.startswith("Reject: no customer")
    assert "sibling" in error


def test_a_decorated_coroutine_is_cancelled() -> None:
    worker, started = Worker(queues=["q"]), threading.Event()

    @worker.task("t")
    @plain
    async def handler() -> None:
        started.set()
        await asyncio.Event().wait()

    with worker:
        task = enqueue()
        assert started.wait(PATIENCE)
        default_client().cancel(task)
        assert default_client().wait_task(task, PATIENCE).state == "cancelled"


def test_a_coroutine_that_is_cancelled_before_its_first_step_frees_its_slot() -> None:
    worker, client = Worker(queues=["q"], concurrency=2), default_client()
    loop = asyncio.new_event_loop()  # does not run until the cancellation has arrived
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    both = asyncio.Barrier(2)
    worker.handler("t")(both.wait)
    worker.handler("marker")(lambda: None)
    worker.start(loop=loop)
    task = enqueue()
    enqueue("marker").wait(PATIENCE)
    client.cancel(task)
    enqueue("marker").wait(PATIENCE)
    thread.start()
    assert client.wait_task(task, PATIENCE).state == "cancelled"
    assert {each.wait(PATIENCE) for each in [enqueue(), enqueue()]} == {0, 1}
    worker.stop()
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


def test_middleware_wraps_only_its_own_and_included_handlers(caplog: pytest.LogCaptureFixture) -> None:
    mail, billing, shop, empty = Handlers("q"), Handlers("q"), Handlers(), Handlers()
    shop.include(billing)
    worker = Worker(mail, billing, shop, empty)

    @contextlib.contextmanager
    def mark(name: str, context: Context) -> Iterator[None]:
        token = tenant.set(f"{tenant.get()}/{name}")
        yield
        tenant.reset(token)

    for name, handlers in {"mail": mail, "billing": billing, "shop": shop, "worker": worker}.items():
        handlers.use(functools.partial(mark, name))
        handlers.handler(name)(lambda: tenant.get())
    empty.use(functools.partial(mark, "empty"))
    with worker:
        paths = [enqueue(name).wait(PATIENCE) for name in ("worker", "mail", "billing")]
    assert paths == ["/worker", "/worker/mail", "/worker/shop/billing"]
    assert "'empty') has no effect" in caplog.text


@every_kind
def test_async_middleware_wraps_every_kind_of_handler(kind: str) -> None:
    keys = ["found", "missing"]
    worker = worker_for(kind, lambda: {"found": tenant.get()}[keys.pop(0)])

    @worker.use
    @contextlib.asynccontextmanager
    async def scope(context: Context) -> AsyncIterator[None]:
        await asyncio.sleep(0)
        if not keys:
            raise Reject("on entry")
        token = tenant.set("acme")
        try:
            yield
        except KeyError as error:
            raise Reject("translated") from error
        finally:
            tenant.reset(token)

    with worker:
        assert enqueue().wait(PATIENCE) == ("" if "batch" in kind else "acme")
        assert death_of(enqueue())[1].startswith("KeyError: translated")
        assert death_of(enqueue())[1].startswith("Reject: on entry")


@pytest.mark.parametrize("divisor", [1, 0])
def test_batch_middleware_exits_in_reverse_order(divisor: int) -> None:
    worker = Worker(queues=["q"])
    order: list[int] = []
    worker.batch("t", max_size=3, max_wait=PATIENCE)(lambda items: [item / divisor for item in items])

    @worker.use
    @contextlib.contextmanager
    def record(context: Context) -> Iterator[None]:
        order.append(int(context.payload))
        with contextlib.suppress(ZeroDivisionError):
            yield
        order.append(int(context.payload))

    with worker:
        default_client().enqueue_many(NewTask("q", "t", n) for n in range(3))[0].wait(PATIENCE)
    assert order == [0, 1, 2, 2, 1, 0]


def test_timeouts_and_sleep_work_under_a_frozen_clock() -> None:
    worker = Worker(queues=["q"])

    @worker.task("t", max_attempts=1)
    async def nap(seconds: float) -> None:
        await asyncio.sleep(seconds)

    with freezegun.freeze_time("2020-01-01"), worker:
        nap.enqueue(0.01).wait(PATIENCE)
        assert "run timeout" in death_of(nap.options(run_timeout=0.01).enqueue(3600))[1]
    until(lambda: not worker.health().stuck)


def test_a_worker_runs_under_gevent(tmp_path: Path) -> None:
    source = """
        from gevent import monkey; monkey.patch_all()
        import asyncio, threading, penstock
        worker, both = penstock.Worker(queues=["q"]), threading.Barrier(2)
        @worker.task
        def meet():
            both.wait()
            return penstock.current_task().id
        @worker.task
        async def nap(): return await asyncio.sleep(0.001, "awake")
        with worker:
            print(nap.enqueue().wait(), [task.wait() == task for task in [meet.enqueue(), meet.enqueue()]])
        penstock.Worker(worker, processes=True).start()
    """
    with python(tmp_path, source) as program:
        program.read_until("awake [True, True]")
        program.read_until("processes: not supported with gevent")


def test_no_kind_of_handler_inherits_a_broken_django_connection(tmp_path: Path) -> None:
    source = """
        import asyncio, django, penstock
        from asgiref.sync import sync_to_async
        from django.conf import settings
        from django.db import connection, transaction
        worker = penstock.Worker(queues=["q"], concurrency=1)
        def query():
            connection.cursor().execute("select 1")
            connection.connection.close()
        worker.handler("thread")(query)
        worker.handler("process", processes=True)(query)
        worker.batch("batch")(lambda items: query())
        @worker.handler("orm")
        async def orm(): await sync_to_async(query)()
        @worker.handler("pool")
        async def pool(): await asyncio.to_thread(query)
        @worker.handler("open")
        def leave_open():
            assert not connection.in_atomic_block
            transaction.atomic().__enter__()
        if __name__ == "__main__":
            settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db"}})
            django.setup()
            with worker:
                for type in ["thread", "process", "batch", "orm", "pool", "open"] * 3:
                    penstock.default_client().enqueue("q", type, max_attempts=1).wait()
            print("all", "completed")
    """
    with python(tmp_path, source) as program:
        program.read_until("all completed")
