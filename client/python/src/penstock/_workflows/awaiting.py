"""Runs steps on an event loop."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterable, Awaitable, Callable, Coroutine, Iterable
from concurrent.futures import Future
from typing import Any

from penstock._clock import monotonic
from penstock._proto import workflow_service_pb2 as pb
from penstock._rpc.loop import running_loop, waiter
from penstock._workflows.call import Branch, Call, enclosing_step
from penstock._workflows.exceptions import Suspended
from penstock._workflows.fan_out import PAGE_TASKS
from penstock._workflows.runtime import Runtime, timed_out

# How long a function that has timed out gets to clean up before its step continues without it.
_CLEANUP_TIME = 0.5


class Awaiting(Runtime):
    def _branch(self) -> Branch:
        return asyncio.current_task()

    def _is_replayable(self, branch: Branch) -> bool:
        root = self._journal.context._root
        return isinstance(root, asyncio.Task) and root.get_loop() is branch.get_loop()

    async def perform[T](self, step: Callable[..., Awaitable[T]], *args: Any) -> T:
        if enclosing_step.get() is not None:
            return await step(*args)
        scheduler, task = self._scheduler, self._branch()
        scheduler.in_step.add(task)
        try:
            return await step(*args)
        except Suspended:
            task.add_done_callback(_retrieve_exception)
            await self._wait(scheduler.stored)  # a TaskGroup would cancel the functions that are still running
            raise
        finally:
            scheduler.in_step.discard(task)

    def expect_await[T](self, name: str, step: Callable[[], Awaitable[T]]) -> Coroutine[Any, Any, T]:
        """Like `perform`, for a step with children, which the handler must not forget."""

        async def start() -> T:
            del self._scheduler.unstarted[coroutine]
            return await self.perform(step)

        coroutine = start()
        self._scheduler.unstarted[coroutine] = name
        return coroutine

    async def _wait[T](self, future: Future[T], grace: float = 0) -> T:
        context = self._journal.context
        try:
            if not future.done():
                await _on_loop(future)
        except asyncio.CancelledError:
            if not grace or not context.cancelled:
                raise
            await asyncio.wait([_on_loop(future)], timeout=grace)
            if not future.done():
                raise
            task = self._branch()  # the cancellation moves to its next await
            task.uncancel()
            task.get_loop().call_soon(task.cancel)
        return future.result()

    async def _yield(self) -> None:
        await asyncio.sleep(0)

    async def _outcome(self, call: Call) -> pb.Step:
        try:
            return await self._outcome_or_signal(call)
        except asyncio.CancelledError:
            self._scheduler.retract(call)
            raise

    async def _outcome_or_signal(self, call: Call) -> pb.Step:
        try:
            return await super()._outcome(call)
        except asyncio.CancelledError:
            if call.poll is None or self._journal.has_ended:
                raise
            # A poll may have taken a signal for this wait. That signal arrived first, and nothing else can receive it.
            await self._wait(call.poll)
            step = self._journal.history.steps[call.name]
            if step.state != pb.STEP_STATE_COMPLETED or step.timed_out:
                raise
            if (delivered := await self._wait(call.resumption)) is None:
                raise
            return delivered

    async def _await[T](self, name: str, value: Awaitable[T]) -> T:
        return await value

    async def _within[T](self, name: str, seconds: float, body: Coroutine[Any, Any, T]) -> T:
        async def timed() -> T:
            start = monotonic()
            value = await body
            if monotonic() - start > seconds:  # it has blocked the loop
                raise timed_out(name, seconds)
            return value

        task = asyncio.create_task(timed())
        task.add_done_callback(_retrieve_exception)
        task.add_done_callback(lambda _: body.close())  # it may be cancelled before it starts
        try:
            await asyncio.wait([task], timeout=seconds)
        finally:
            if late := task.cancel():
                await asyncio.wait([task], timeout=_CLEANUP_TIME)
        if not task.done():
            ended: Future[None] = Future()
            task.add_done_callback(lambda _: ended.set_result(None))
            self._leave_running(ended)
        if late:
            raise timed_out(name, seconds)
        return task.result()

    async def _feed(self, items: Iterable[Any] | AsyncIterable[Any], add: Callable[[Any], Awaitable[bool]]) -> bool:
        count = 0
        async for item in items if isinstance(items, AsyncIterable) else _as_async(items):
            if not await add(item):
                return False
            count += 1
            if count % PAGE_TASKS == 0:  # skipping stored items awaits nothing else
                await asyncio.sleep(0)
        return True


def _on_loop(future: Future[Any]) -> asyncio.Future[None]:
    finished, resolve = waiter()

    def on_done(_: object) -> None:
        if running_loop() is not finished.get_loop():
            resolve(None)
        elif not finished.done():
            finished.set_result(None)

    future.add_done_callback(on_done)
    return finished


def _retrieve_exception(task: asyncio.Task[Any]) -> None:
    """Otherwise asyncio logs an error for each task that nobody awaits any more."""
    if not task.cancelled():
        task.exception()


def _is_not_suspension(record: logging.LogRecord) -> bool:
    """A suspension also ends the tasks and futures around a step, to which the library has no reference."""
    error = record.exc_info[1] if record.exc_info else None
    if isinstance(error, BaseExceptionGroup):
        return error.split(Suspended)[1] is not None
    return not isinstance(error, Suspended)


logging.getLogger("asyncio").addFilter(_is_not_suspension)


async def _as_async[T](items: Iterable[T]) -> AsyncIterable[T]:
    for item in items:
        yield item
