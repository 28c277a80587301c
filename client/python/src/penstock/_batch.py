"""Handlers that receive several tasks at once. Each task keeps its own context, middleware, outcome and attempts."""

from __future__ import annotations

import inspect
from collections.abc import Iterable
from contextlib import AsyncExitStack, nullcontext
from typing import Any

from penstock import _tracing
from penstock._binding import BoundHandler, enter
from penstock._context import Context
from penstock._current import running
from penstock._event_loop import EventLoop
from penstock._outcome import Outcome
from penstock._verdict import of_error, of_invalid_result, of_result, settle


def run(handler: BoundHandler, contexts: list[Context], loop: EventLoop) -> list[Outcome]:
    batch = _Batch(handler, contexts, loop)
    # With a loop to delegate to, the coroutine never suspends, so one step completes it.
    for _ in batch.run().__await__():
        raise AssertionError("a synchronous batch handler was unexpectedly suspended")
    return batch.outcomes()


async def run_async(handler: BoundHandler, contexts: list[Context]) -> list[Outcome]:
    batch = _Batch(handler, contexts, None)
    await batch.run()
    return batch.outcomes()


class _Batch:
    """One call of a batch handler. A task whose middleware or payload fails is left out of the call."""

    def __init__(self, handler: BoundHandler, contexts: list[Context], loop: EventLoop | None) -> None:
        self._handler = handler
        self._contexts = contexts
        self._loop = loop  # None on the loop itself
        self._outcomes: dict[Context, Outcome] = {}
        self._stacks: dict[Context, AsyncExitStack] = {}
        self._payloads: dict[Context, Any] = {}

    def outcomes(self) -> list[Outcome]:
        return [settle(context, self._outcomes[context]) for context in self._contexts]

    async def run(self) -> None:
        try:
            with _tracing.of_batch(self._contexts) if _tracing.enabled else nullcontext():
                for context in self._contexts:
                    await self._enter(context)
                if self._payloads:
                    await self._call(list(self._payloads))
        except BaseException as error:
            for context in self._contexts:
                if context not in self._outcomes:
                    self._outcomes[context] = of_error(error)
        for context in self._contexts:
            context._ended = True
            if context._output is None:
                continue
            if self._loop is None:
                await context._output.drain_async()
            else:
                context._output.drain()

    async def _enter(self, context: Context) -> None:
        try:
            if self._handler.middleware:
                running.set(context)
                stack = self._stacks[context] = AsyncExitStack()
                for middleware in self._handler.middleware:
                    if self._loop is None:
                        await enter(stack, middleware(context))
                    else:
                        stack.enter_context(self._loop.adapt(middleware(context)))
            positional, _ = self._handler.arguments(context)
            self._payloads[context] = positional[-1] if positional else None
        except BaseException as error:
            await self._exit(context, error)

    async def _call(self, contexts: list[Context]) -> None:
        running.set(contexts)
        leading = [list(contexts)] if self._handler.signature.wants_context else []
        results: list[Outcome | BaseException]
        try:
            value = self._handler.function(*leading, list(self._payloads.values()))
            while inspect.isawaitable(value):
                value = await value if self._loop is None else self._loop.wait(value, contexts)
            results = self._results(value, len(contexts))
        except BaseException as error:
            results = [error] * len(contexts)
            raise  # for the span
        finally:
            # Context managers nest, so the last one entered exits first.
            for context, result in zip(reversed(contexts), reversed(results), strict=True):
                await self._exit(context, result)

    def _results(self, value: Any, count: int) -> list[Outcome | BaseException]:
        values = [None] * count if value is None else list(value) if isinstance(value, Iterable) else None
        if values is None or len(values) != count:
            returned = f"a value of type {type(value).__qualname__}" if values is None else f"{len(values)} results"
            error = ValueError(f"it returned {returned} for {count} tasks; return one result per task, or None")
            return [of_invalid_result(error) for _ in range(count)]
        return [each if isinstance(each, BaseException) else of_result(self._handler, each) for each in values]

    async def _exit(self, context: Context, result: Outcome | BaseException) -> None:
        if (stack := self._stacks.get(context)) is not None:
            running.set(context)
            try:
                if isinstance(result, Outcome):
                    await stack.aclose()
                elif await stack.__aexit__(type(result), result, result.__traceback__):
                    result = Outcome("done")
            except BaseException as error:
                result = error
        self._outcomes[context] = result if isinstance(result, Outcome) else of_error(result)
