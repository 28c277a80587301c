"""Runs one attempt, or one batch: the span, the middleware, decoding, the handler and encoding."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import inspect
import threading
from collections.abc import Awaitable, Iterator
from contextlib import AsyncExitStack, ExitStack
from typing import Any

from penstock import _hooks, _tracing
from penstock._context import Context
from penstock._current import running
from penstock._handlers.binding import BoundHandler, enter
from penstock._outcome import Outcome, UnstorableResult
from penstock._worker import batch, django_connections
from penstock._worker.event_loop import EventLoop
from penstock._worker.verdict import of_error, of_result, settle
from penstock._workflows import loop_hooks
lazy from penstock._workflows.blocking import wait_unless_cancelled


def run_on_thread(handler: BoundHandler, contexts: list[Context], loop: EventLoop) -> list[Outcome]:
    """For a thread that the worker owns. The attempt inherits no context variables and no broken connections."""
    if django_connections.is_set_up():
        return contextvars.Context().run(django_connections.around, _run, handler, contexts, loop)
    return contextvars.Context().run(_run, handler, contexts, loop)


def start_on_loop(handler: BoundHandler, contexts: list[Context]) -> asyncio.Task[list[Outcome]]:
    """The equivalent for a coroutine function, on the running loop."""
    run = _run_async_with_django if django_connections.is_set_up() else _run_async
    loop = asyncio.get_running_loop()
    # The method of the class, because the hook on the instance is only for the tasks that handlers create.
    return type(loop).create_task(loop, run(handler, contexts), context=contextvars.Context())


def run_inline(handler: BoundHandler, contexts: list[Context]) -> list[Outcome]:
    """For test helpers: also calls the hooks, whose exceptions propagate, and leaves Django's connections open."""
    if handler.where == "loop" and asyncio._get_running_loop() is None:
        with asyncio.Runner(loop_factory=asyncio.new_event_loop) as runner:
            return runner.run(run_inline_async(handler, contexts), context=contextvars.Context())
    for context in contexts:
        context._blocked_loop = asyncio._get_running_loop()
    variables = contextvars.Context()
    with contextlib.closing(EventLoop()) as loop:
        outcomes = variables.run(_run, handler, contexts, loop)
        for hook, context, failure in _due_hooks(handler, contexts, outcomes):
            variables.run(_hooks.call, hook, loop, context, failure)
    return outcomes


async def run_inline_async(handler: BoundHandler, contexts: list[Context]) -> list[Outcome]:
    """Like `run_inline`, on the running loop. It works on a copy of the caller's context variables, which asgiref needs
    to find the caller's thread."""
    uninstall = loop_hooks.install(asyncio.get_running_loop())
    try:
        outcomes = await asyncio.create_task(_run_async(handler, contexts))
    finally:
        uninstall()
    for hook, context, failure in _due_hooks(handler, contexts, outcomes):
        if django_connections.is_set_up() and not inspect.iscoroutinefunction(hook):
            from asgiref.sync import sync_to_async

            hook = sync_to_async(hook)
        if inspect.isawaitable(value := hook(context, failure)):
            await value
    return outcomes


def _due_hooks(
    handler: BoundHandler, contexts: list[Context], outcomes: list[Outcome]
) -> Iterator[tuple[_hooks.Hook, Context, _hooks.Failure]]:
    for context, outcome in zip(contexts, outcomes, strict=True):
        if outcome.kind in ("retry", "reject"):
            outcome.stop = None  # without a broker, nothing keeps a stopped workflow
            failure = _hooks.failure_of(context, outcome)
            for hook in handler.hooks.for_failure(failure):
                yield hook, context, failure


def _run(handler: BoundHandler, contexts: list[Context], loop: EventLoop) -> list[Outcome]:
    if handler.is_batch:
        return batch.run(handler, contexts, loop)
    context = contexts[0]
    running.set(context)
    context._root = threading.current_thread()
    outcome = raised = None
    try:
        if not handler.middleware and not _tracing.applies_to(context):
            outcome = _call(handler, context, loop)
        else:
            with ExitStack() as stack:
                if _tracing.enabled:
                    stack.enter_context(_tracing.of_run(context))
                for middleware in handler.middleware:
                    stack.enter_context(loop.adapt(middleware(context)))
                outcome = _call(handler, context, loop)
                if outcome.kind != "done" and not _is_decided(context):
                    raise UnstorableResult(outcome)
    except BaseException as error:
        outcome, raised = of_error(error), error
    interrupted = context._interrupted
    if context._scheduler is not None:
        wait_unless_cancelled(context, context._scheduler.close())
    context._ended = True
    if context._output is not None:
        context._output.drain()
    # No outcome: a middleware has suppressed the exception.
    return [settle(context, outcome or Outcome("done"), interrupted, raised)]


def _is_decided(context: Context) -> bool:
    """Whether a step has set the outcome, as a suspension does, so that the handler's result does not count."""
    return context._scheduler is not None and context._scheduler.journal.outcome is not None


def _call(handler: BoundHandler, context: Context, loop: EventLoop) -> Outcome:
    positional, named = handler.arguments(context)
    value = handler.function(*positional, **named)
    while value is not None and hasattr(type(value), "__await__"):  # a coroutine function behind a plain decorator
        value = loop.wait(_as_root(context, value), [context])
    return of_result(handler, context, value)


async def _as_root(context: Context, call: Awaitable[Any]) -> Any:
    thread, context._root = context._root, asyncio.current_task()
    try:
        return await call
    finally:
        await _close_steps(context)
        context._root = thread


async def _run_async_with_django(handler: BoundHandler, contexts: list[Context]) -> list[Outcome]:
    return await django_connections.around_async(_run_async(handler, contexts))


async def _run_async(handler: BoundHandler, contexts: list[Context]) -> list[Outcome]:
    if handler.is_batch:
        return await batch.run_async(handler, contexts)
    context = contexts[0]
    running.set(context)
    context._root = asyncio.current_task()
    outcome = raised = None
    try:
        if not handler.middleware and not _tracing.applies_to(context):
            outcome = await _call_async(handler, context)
        else:
            async with AsyncExitStack() as stack:
                if _tracing.enabled:
                    stack.enter_context(_tracing.of_run(context))
                for middleware in handler.middleware:
                    await enter(stack, middleware(context))
                context._branches = None  # the tasks and timers of middleware are not the handler's
                outcome = await _call_async(handler, context)
                if outcome.kind != "done" and not _is_decided(context):
                    raise UnstorableResult(outcome)
    except BaseException as error:
        outcome, raised = of_error(error), error
    interrupted = context._interrupted
    if context._scheduler is not None or (context._branches is not None and len(context._branches.live) > 1):
        await _close_steps(context)
    context._ended = True
    if context._output is not None:
        await context._output.drain_async()
    return [settle(context, outcome or Outcome("done"), interrupted, raised)]


async def _close_steps(context: Context) -> None:
    with contextlib.suppress(asyncio.CancelledError):  # the handler has ended, and `settle` sees the cancellation
        if context._scheduler is None and context._branches is not None and len(context._branches.live) > 1:
            await asyncio.sleep(0)  # a task that the handler has not awaited may be about to call the first step
    with contextlib.suppress(asyncio.CancelledError):
        if context._scheduler is not None and not (stored := context._scheduler.close()).done():
            await asyncio.shield(asyncio.wrap_future(stored))


async def _call_async(handler: BoundHandler, context: Context) -> Outcome:
    positional, named = handler.arguments(context)
    value: Any = handler.function(*positional, **named)
    while value is not None and hasattr(type(value), "__await__"):
        value = await value
    return of_result(handler, context, value)
