"""Forms of concurrency that a replay could not repeat exactly, and their neighbors that keep working."""

from __future__ import annotations

import asyncio
import contextlib
import gc
import socket
from collections.abc import AsyncIterator, Callable
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest
import uvloop

from penstock import Context, Worker, default_client
from penstock._workflows import waits
from penstock.testing import TestBroker
from test_step_replay import echo, resume, start, states, tasks
from worker_support import PATIENCE, death_of, stop_of, until


@pytest.fixture
def worker(penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch) -> Worker:
    monkeypatch.setattr("penstock._workflows.waits._AWAITED_MAX", 0)
    monkeypatch.setattr("penstock._workflows.waits._DOUBT", 0)
    return Worker(tasks, queues=["q"])


def test_a_step_on_another_thread_or_loop_is_refused_before_it_runs(worker: Worker) -> None:
    ran: list[int] = []

    @worker.task("pool")
    def pool(context: Context) -> None:
        with ThreadPoolExecutor() as threads:
            threads.submit(context.step.run, "a", ran.append, 1)

    @worker.task("to_thread")
    async def to_thread(context: Context) -> None:
        await asyncio.to_thread(lambda: context.step.run("a", ran.append, 1))

    @worker.task("own_loop")
    def own_loop(context: Context) -> None:
        asyncio.run(context.astep.run("a", ran.append, 1))

    with worker:
        for type_ in ("pool", "to_thread", "own_loop"):
            assert "use step.map or step.select, or declare the handler with `async def`" in death_of(start(type_))[1]
    assert ran == []


async def in_timeout(wait: Any) -> None:
    async with asyncio.timeout(3600):
        await wait


async def in_group(wait: Any) -> None:
    async with asyncio.timeout(3600), asyncio.TaskGroup() as group:
        group.create_task(wait)


TIMEOUTS: dict[str, Callable[[Any], Any]] = {
    "timeout": in_timeout,
    "subtask": lambda wait: in_timeout(asyncio.create_task(wait)),
    "group": in_group,
    "wait_for": lambda wait: asyncio.wait_for(wait, 3600),
    "gather": lambda wait: asyncio.wait_for(asyncio.gather(wait), 3600),
    "wait": lambda wait: asyncio.wait([asyncio.create_task(wait)], timeout=3600),
    "as_completed": lambda wait: next(asyncio.as_completed([wait], timeout=3600)),
}


@pytest.mark.parametrize("loop", [asyncio, uvloop])
def test_a_native_timeout_around_a_wait_is_refused_before_the_step_starts(
    loop: Any, worker: Worker, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(asyncio, "new_event_loop", loop.new_event_loop)

    @worker.task
    async def timed(context: Context, form: str) -> None:
        await context.astep.sleep("first", 0)
        await TIMEOUTS[form](context.astep.call("child", echo, ""))

    with worker:
        for form in TIMEOUTS:
            stop = stop_of(task := timed.enqueue(form))
            assert (stop.reason, stop.step, list(states(task))) == ("invalid_step", "child", ["first"]), form
            assert "use step.select" in stop.message


@pytest.mark.parametrize("has_factory", [False, True])
def test_an_applications_loop_is_watched_and_then_left_as_it_was(has_factory: bool, worker: Worker) -> None:
    @worker.task("t")
    async def handler(context: Context) -> None:
        await TIMEOUTS["gather"](context.astep.wait_for_signal("go"))

    created: list[str] = []

    def create_task(loop: Any, coroutine: Any, **options: Any) -> asyncio.Task[Any]:
        created.append(coroutine.__name__)
        return asyncio.Task(coroutine, loop=loop, **options)

    async def main() -> None:
        loop = asyncio.get_running_loop()
        loop.set_task_factory(factory := create_task if has_factory else None)
        serving = asyncio.create_task(worker.serve())
        assert "native timeout" in (await asyncio.to_thread(lambda: death_of(start("t"))))[1]
        serving.cancel()
        await asyncio.wait([serving])
        assert loop.get_task_factory() is factory
        assert ("wait_for_signal" in created) == has_factory
        assert not vars(loop).keys() & {"call_at", "call_soon", "create_task", "run_in_executor"}

    asyncio.run(main())


async def receive() -> None:
    ours, theirs = socket.socketpair()
    with ours, theirs:
        ours.setblocking(False)
        await asyncio.get_running_loop().sock_recv(ours, 1)


@pytest.mark.parametrize("other", [lambda: asyncio.sleep(3600), receive], ids=["timer", "io"])
def test_a_suspension_beside_an_awaited_timer_or_io_is_refused(other: Callable[[], Any], worker: Worker) -> None:
    @worker.task("t")
    async def handler(context: Context) -> None:
        await asyncio.gather(context.astep.wait_for_signal("go"), other())

    with worker:
        stop = stop_of(start("t"))
    assert (stop.reason, stop.step) == ("invalid_step", "go")
    assert "step.select" in stop.message


@pytest.mark.parametrize("form", ["background", "group"])
def test_io_that_is_awaited_instead_of_a_step_is_not_cut_off(
    form: str, worker: Worker, monkeypatch: pytest.MonkeyPatch
) -> None:
    usage, response = waits.usage, Future[str]()

    def respond_once_considered(*arguments: Any, **options: Any) -> waits.Usage:
        if (result := usage(*arguments, **options)).patience and not response.done():
            response.set_result("downloaded")
        return result

    @worker.task("t")
    async def handler(context: Context) -> str:
        async with asyncio.TaskGroup() as group:
            abort = (group if form == "group" else asyncio).create_task(context.astep.wait_for_signal("abort"))
            text = await asyncio.wrap_future(response)
            abort.cancel()
        return text

    monkeypatch.setattr(waits, "usage", respond_once_considered)
    with worker:
        task = start("t")
        until(lambda: default_client().get(task).state in ("blocked", "completed"))
        assert default_client().get(task).state == "completed"


def test_timers_of_middleware_functions_and_background_work_do_not_count(worker: Worker) -> None:
    @worker.use
    @contextlib.asynccontextmanager
    async def limit(context: Context) -> AsyncIterator[None]:
        async with asyncio.timeout(3600):
            yield

    @worker.task("t")
    async def handler(context: Context) -> None:
        background = asyncio.create_task(in_timeout(asyncio.sleep(3600)))
        try:
            child = context.astep.call("child", echo, "")
            await asyncio.gather(context.astep.run("body", lambda: in_timeout(asyncio.sleep(0.01))), child)
            await in_timeout(context.astep.run("timed", int))
            await context.astep.wait_for_signal("go")
        finally:
            background.cancel()

    with worker:
        resume(start("t"))


async def notify(context: Context) -> None:
    await context.astep.call("mail", echo.options(queue="idle"), "")


@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
@pytest.mark.parametrize("form", ["coroutine", "unstarted", "started"])
def test_a_handler_cannot_complete_over_a_child_that_it_has_not_awaited(form: str, worker: Worker) -> None:
    @worker.task("t")
    async def handler(context: Context) -> None:
        _forgotten = (
            context.astep.map("mail", echo, ["a"]) if form == "coroutine" else asyncio.create_task(notify(context))
        )
        if form == "started":
            await context.astep.run("other", int)

    with worker:
        assert "returned before step 'mail' had ended" in death_of(start("t"))[1]
    gc.collect()  # so that the coroutine's warning belongs to this test


@pytest.mark.parametrize("form", ["cancelled", "lost"])
def test_a_handler_completes_over_a_child_that_it_has_given_up(form: str, worker: Worker) -> None:
    @worker.task("t")
    async def handler(context: Context) -> None:
        child, other = asyncio.create_task(notify(context)), asyncio.create_task(context.astep.run("other", int))
        if form == "lost":
            await asyncio.wait([child, other], return_when="FIRST_COMPLETED")
        else:
            await other
            child.cancel()

    with worker:
        start("t").wait(PATIENCE)
