"""The tasks that a handler creates go through the task factory of its loop."""

from __future__ import annotations

import asyncio
import contextvars
from typing import Any

import pytest

from penstock import Context, Worker
from penstock._workflows import loop_hooks
from penstock.testing import TestBroker
from test_step_replay import resume, start, tasks
from worker_support import PATIENCE, stop_of

span = contextvars.ContextVar("span", default="")


@pytest.fixture
def worker(penstock_broker: TestBroker) -> Worker:
    return Worker(tasks, queues=["q"])


def use_factory(worker: Worker, factory: Any) -> None:
    @worker.on_start
    async def install() -> None:
        asyncio.get_running_loop().set_task_factory(factory)


def trace(worker: Worker) -> dict[str, object]:
    """Installs a factory like that of an error tracker. Returns how each traced coroutine has ended."""
    endings: dict[str, object] = {}

    def factory(loop: Any, coroutine: Any, **options: Any) -> asyncio.Task[Any]:
        async def traced() -> Any:
            span.set(name := coroutine.__name__)
            try:
                endings[name] = result = await coroutine
            except BaseException as error:
                endings[name] = type(error)
                raise
            return result

        return asyncio.Task(traced(), loop=loop, **options)

    use_factory(worker, factory)
    return endings


def test_a_factory_wraps_each_task_and_sees_how_it_ends(worker: Worker) -> None:
    endings = trace(worker)

    async def returns() -> str:
        return span.get()

    async def raises() -> None:
        raise KeyError

    async def hangs() -> None:
        await asyncio.Event().wait()

    @worker.task("t")
    async def handler(context: Context) -> Any:
        cancelled = asyncio.create_task(hangs())
        name, _ = await asyncio.gather(returns(), raises(), return_exceptions=True)
        cancelled.cancel()
        await context.astep.run("last", int)
        return name

    with worker:
        assert start("t").wait(PATIENCE) == "returns"
        assert endings.items() >= {("returns", "returns"), ("raises", KeyError), ("hangs", asyncio.CancelledError)}


def test_steps_keep_their_rules_under_a_factory(worker: Worker) -> None:
    endings, orders = trace(worker), list[str]()

    @worker.task("t")
    async def handler(context: Context) -> None:
        step = context.astep
        done, _ = await asyncio.wait([asyncio.create_task(step.run(name, str, name)) for name in "abcdefghijkl"])
        orders.append("".join(each.result() for each in done))
        await step.wait_for_signal("go")

    @worker.task("timed")
    async def timed(context: Context) -> None:
        await context.astep.sleep("first", 0)
        await asyncio.wait([asyncio.create_task(context.astep.wait_for_signal("go"))], timeout=3600)

    with worker:
        resume(start("t"))
        assert "native timeout" in stop_of(start("timed")).message
    assert orders == ["abcdefghijkl"] * 2
    assert "run" in endings


def test_an_eager_factory_starts_a_task_at_once(worker: Worker) -> None:
    use_factory(worker, vars(asyncio)["eager_task_factory"])

    async def cached() -> int:
        return 1

    @worker.task("t")
    async def handler(context: Context) -> Any:
        is_eager = asyncio.create_task(cached()).done()
        await asyncio.gather(context.astep.run("a", int), context.astep.wait_for_signal("go"))
        return is_eager

    with worker:
        assert resume(start("t")) is True


def test_a_plain_handler_is_not_watched(worker: Worker, monkeypatch: pytest.MonkeyPatch) -> None:
    create_task, hooked = loop_hooks._Hooks._create_task, list[object]()

    def record(self: Any, coroutine: Any, **options: Any) -> Any:
        hooked.append(coroutine)
        return create_task(self, coroutine, **options)

    @worker.task("t")
    async def handler(context: Context) -> bool:
        await asyncio.sleep(0.001)
        return context._branches is None and not hooked

    monkeypatch.setattr(loop_hooks._Hooks, "_create_task", record)
    with worker:
        assert start("t").wait(PATIENCE) is True
