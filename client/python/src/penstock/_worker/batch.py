"""Handlers that receive several tasks at once. Each task keeps its own context, middleware, outcome and attempts."""

from __future__ import annotations

import contextvars
import inspect
import types
from collections.abc import Callable, Coroutine, Generator, Sequence
from contextlib import AsyncExitStack, nullcontext
from typing import Any

from penstock import _tracing
from penstock._context import Context
from penstock._current import running
from penstock._handlers.binding import BoundHandler, enter
from penstock._outcome import Outcome, UnstorableResult
from penstock._worker.event_loop import EventLoop
from penstock._worker.verdict import of_error, of_invalid_result, of_result, settle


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


@types.coroutine
def _with_variables(variables: contextvars.Context, coroutine: Coroutine[Any, Any, None]) -> Generator[Any, Any]:
    """Awaits the coroutine in the caller's asyncio task, but with other context variables."""
    resume: Callable[[Any], Any] = coroutine.send
    value = None
    while True:
        try:
            awaited = variables.run(resume, value)
        except StopIteration:
            return
        try:
            resume, value = coroutine.send, (yield awaited)
        except BaseException as error:
            resume, value = coroutine.throw, error


class _Batch:
    """One call of a batch handler. A task whose middleware or payload fails is left out of the call."""

    def __init__(self, handler: BoundHandler, contexts: list[Context], loop: EventLoop | None) -> None:
        self._handler = handler
        self._contexts = contexts
        self._loop = loop  # None on the loop itself
        self._outcomes: dict[Context, Outcome] = {}
        self._stacks: dict[Context, AsyncExitStack] = {}
        self._payloads: dict[Context, Any] = {}
        self._interrupted = False

    def outcomes(self) -> list[Outcome]:
        return [settle(context, self._outcomes[context], self._interrupted) for context in self._contexts]

    async def run(self) -> None:
        try:
            with _tracing.of_batch(self._contexts) if _tracing.enabled else nullcontext():
                for context in self._contexts:
                    context._variables = contextvars.copy_context()
                    await _with_variables(context._variables, self._enter(context))
                if self._payloads:
                    await self._call(list(self._payloads))
        except BaseException as error:
            for context in self._contexts:
                if context not in self._outcomes:
                    self._outcomes[context] = of_error(error)
        # The request reaches the tasks one by one, and the handler may have seen only the first.
        self._interrupted = any(context._interrupted for context in self._contexts)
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
            running.set(context)
            if self._handler.middleware:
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
            results = self._results(value, contexts)
        except BaseException as error:
            results = [error] * len(contexts)
            raise  # for the span
        finally:
            # Context managers nest, so the last one entered exits first.
            for context, result in zip(reversed(contexts), reversed(results), strict=True):
                await _with_variables(context._variables, self._exit(context, result))

    def _results(self, value: Any, contexts: list[Context]) -> list[Outcome | BaseException]:
        values = [None] * len(contexts) if value is None else value
        is_sequence = isinstance(values, Sequence) and not isinstance(values, str | bytes | bytearray | memoryview)
        if not is_sequence or len(values) != len(contexts):
            returned = f"{len(values)} results" if is_sequence else f"a value of type {type(value).__qualname__}"
            error = ValueError(
                f"it returned {returned} for {len(contexts)} tasks; return a list with one result per task, or None"
            )
            return [of_invalid_result(error) for _ in contexts]
        return [
            each if isinstance(each, BaseException) else of_result(self._handler, context, each)
            for context, each in zip(contexts, values, strict=True)
        ]

    async def _exit(self, context: Context, result: Outcome | BaseException) -> None:
        if (stack := self._stacks.get(context)) is not None:
            try:
                if not isinstance(result, Outcome):
                    if await stack.__aexit__(type(result), result, result.__traceback__):
                        result = Outcome("done")
                elif result.kind == "done":
                    await stack.aclose()
                else:
                    await stack.__aexit__(UnstorableResult, UnstorableResult(result), None)
            except BaseException as error:
                result = error
        self._outcomes[context] = result if isinstance(result, Outcome) else of_error(result)
