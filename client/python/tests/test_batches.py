"""A batch runs in no task's context, and returns a sequence."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterator
from contextvars import ContextVar
from typing import Any

import pytest

import penstock
from penstock import Context, Handlers, NewTask, default_client
from penstock.testing import TestQueue

tenant: ContextVar[str] = ContextVar("tenant", default="none")


@contextlib.contextmanager
def restore(context: Context) -> Iterator[None]:
    token = tenant.set(context.group)
    yield
    tenant.reset(token)


@contextlib.asynccontextmanager
async def arestore(context: Context) -> AsyncIterator[None]:
    with restore(context):
        await asyncio.sleep(0)
        yield
        await asyncio.sleep(0)


@pytest.mark.parametrize("middleware", [restore, arestore])
@pytest.mark.parametrize("is_async", [False, True])
def test_a_batch_sees_no_variable_of_a_task(is_async: bool, middleware: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    handlers, seen = Handlers("q"), list[str]()
    handlers.use(middleware)

    def add_tenant(task: NewTask) -> NewTask:
        task.options["headers"] = {"tenant": tenant.get()}
        return task

    def send(contexts: list[Context], mails: list[int]) -> None:
        seen.append(tenant.get())
        for context in contexts:
            seen.append(context.variables[tenant])
            context.enqueue("q", "sent")

    async def asend(contexts: list[Context], mails: list[int]) -> None:
        send(contexts, mails)

    handlers.batch("mail", max_size=2)(asend if is_async else send)

    @handlers.task("sent")
    def sent(context: Context) -> None:
        seen.append(context.headers["tenant"])

    monkeypatch.setattr("penstock._producer.outgoing._middleware", [add_tenant])
    with TestQueue(handlers) as tasks:
        default_client().enqueue_many(NewTask("q", "mail", 1, group=group) for group in "ab")
        tasks.run_until_idle()
    assert seen == ["none", "a", "b", "a", "b"]


@pytest.mark.parametrize("value", [{"a": 1, "b": 2}, {1, 2}, "ab", b"ab", iter([1, 2])])
def test_a_batch_must_return_a_sequence(value: Any) -> None:
    handlers = Handlers("q")

    @handlers.batch("row", max_size=2)
    def insert(rows: list[int]) -> Any:
        return value

    with TestQueue(handlers):
        for task in default_client().enqueue_many([NewTask("q", "row", 1)] * 2):
            with pytest.raises(penstock.errors.TaskDead, match="return a list"):
                task.wait()
