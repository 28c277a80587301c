"""Registered handlers: how a function is called for a task, and what its answer means."""

from __future__ import annotations

import traceback
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from typing import Any, Literal

from penstock import _payload
from penstock._context import Context
from penstock._options import check_name
from penstock._outcome import Cancelled, Decision, Outcome, Reject, Release, Result, Retry, Snooze
from penstock._signature import Signature as Signature
from penstock.errors import InvalidArgument, PayloadError

Middleware = Callable[[Context], AbstractContextManager[Any]]
Where = Literal["thread", "loop", "process"]


class _WrongPayload(Reject):
    """It is not what the handler takes, and will not be at the next attempt."""


class Handler:
    """A function that handles tasks of one type."""

    def __init__(
        self,
        type: str,
        function: Callable[..., Any],
        signature: Signature,
        *,
        where: Where = "thread",
        max_concurrency: int = 0,
        batch_size: int = 0,
        batch_wait: float = 0.0,
        kill_grace: float = 5.0,
    ) -> None:
        check_name(type, "type")
        if max_concurrency < 0:
            raise InvalidArgument(f"{type}: max_concurrency must be 1 or more", field="max_concurrency")
        self.type = type
        self.function = function
        self.signature = signature
        self.where = where
        self.max_concurrency = max_concurrency
        self.is_batch = batch_size > 0
        self.batch_size = batch_size
        self.batch_wait = batch_wait
        self.kill_grace = kill_grace

    def arguments(self, context: Context) -> tuple[tuple[Any, ...], dict[str, Any]]:
        try:
            positional, named = self.signature.read(context.payload, context.content_type)
        except PayloadError as error:
            raise _WrongPayload(str(error)) from None
        return ((context, *positional), named) if self.signature.wants_context else (positional, named)


def run_plain(handler: Handler, context: Context, middleware: list[Middleware]) -> Outcome:
    """Calls the handler on this thread."""
    try:
        if not middleware:
            positional, named = handler.arguments(context)
            return done(handler.function(*positional, **named))
        with ExitStack() as stack:
            for each in middleware:
                stack.enter_context(each(context))
            positional, named = handler.arguments(context)
            return done(handler.function(*positional, **named))
        return done(None)  # a middleware took the error for handled
    except BaseException as error:
        return outcome_of(error)


async def run_async(handler: Handler, context: Context, middleware: list[Middleware]) -> Outcome:
    """The same for a coroutine function, on the running loop."""
    try:
        with ExitStack() as stack:
            for each in middleware:
                stack.enter_context(each(context))
            positional, named = handler.arguments(context)
            return done(await handler.function(*positional, **named))
        return done(None)
    except BaseException as error:
        return outcome_of(error)


def done(value: Any) -> Outcome:
    if value is None:
        return Outcome("done")
    if isinstance(value, Result):
        return Outcome("done", result=value.data, content_type=value.content_type)
    result, content_type = _payload.encode(value, "result")
    return Outcome("done", result=result, content_type=content_type)


def outcome_of(error: BaseException) -> Outcome:
    """What an exception means for the task."""
    if isinstance(error, Decision):
        if isinstance(error, Snooze):
            return Outcome("snooze", delay=error.delay, cool=error.cool)
        if isinstance(error, Release):
            return Outcome("release")
        if isinstance(error, Cancelled):
            return Outcome("cancelled")
        cause = error.__cause__
        kind: Literal["retry", "reject"] = "reject" if isinstance(error, Reject) else "retry"
        outcome = Outcome(
            kind,
            error_type="payload" if isinstance(error, _WrongPayload) else type(cause or error).__qualname__,
            message=str(error) or str(cause or ""),
            detail=_trace(cause) if cause is not None else "",
            surprise=isinstance(error, _WrongPayload),
        )
        if isinstance(error, Retry):
            outcome.delay, outcome.cool = error.delay, error.cool
        return outcome
    return Outcome(
        "retry", error_type=type(error).__qualname__, message=str(error), detail=_trace(error), surprise=True
    )


def _trace(error: BaseException) -> str:
    """Without the library's own frames, which come first."""
    trace = error.__traceback__
    while trace is not None and trace.tb_next is not None and "/penstock/_" in trace.tb_frame.f_code.co_filename:
        trace = trace.tb_next
    return "".join(traceback.format_exception(type(error), error, trace))


def ended_early(context: Context, outcome: Outcome) -> Outcome:
    """What counts of a handler that was asked to end: only that it is done."""
    if outcome.kind == "done":
        outcome.tasks = context._tasks
        return outcome
    reason = context.cancel_reason
    if reason is None:
        return outcome
    return Outcome("release" if reason == "shutdown" else "cancelled")
