"""Registered handlers: how a function is called for a task, and what its answer means."""

from __future__ import annotations

import inspect
import traceback
import typing
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from typing import Any, Literal

from penstock import _payload
from penstock._context import Context
from penstock._options import check_name
from penstock._outcome import Cancelled, Decision, Outcome, Reject, Release, Result, Retry, Snooze
from penstock._typed import Converter, converter
from penstock.errors import InvalidArgument, PayloadError

Middleware = Callable[[Context], AbstractContextManager[Any]]
Where = Literal["thread", "loop", "process"]


class _WrongPayload(Reject):
    """It is not what the handler takes, and will not be at the next attempt."""


class Signature:
    """What a handler's parameters are filled with."""

    def __init__(self, function: Callable[..., Any], *, fields: bool, batch: bool = False) -> None:
        """`fields`: its parameters are the fields of a JSON object. Otherwise it has one, which is the whole payload."""
        name = getattr(function, "__qualname__", repr(function))
        try:
            hints = typing.get_type_hints(function, include_extras=True)
        except NameError as error:
            raise TypeError(f"{name}: cannot read its annotations: {error}") from None
        except TypeError:  # a callable object
            hints = typing.get_type_hints(type(function).__call__)
        parameters = list(inspect.signature(function).parameters.values())
        wanted = typing.get_args(hints.get(parameters[0].name, Any)) if batch and parameters else ()
        self.wants_context = bool(parameters) and (hints.get(parameters[0].name) is Context or wanted == (Context,))
        if self.wants_context:
            parameters = parameters[1:]
        self.result = hints.get("return", Any)
        self.is_async = inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(
            getattr(function, "__call__", None)  # noqa: B004 - an object with an async __call__
        )
        self.parameters = parameters
        self.fields = fields
        self.open = False  # takes fields that it does not name
        self._required: list[str] = []
        self._converters: dict[str, Converter] = {}
        self.payload: Any = Any
        if fields:
            self._read_fields(name, parameters, hints)
        elif len(parameters) > 1 and any(each.default is inspect.Parameter.empty for each in parameters[1:]):
            raise TypeError(f"{name}: a handler has one parameter, the payload, and before it maybe a penstock.Context")
        elif parameters:
            self.payload = hints.get(parameters[0].name, Any)
            if batch:
                self.payload = (typing.get_args(self.payload) or (Any,))[0]

    def _read_fields(self, name: str, parameters: list[inspect.Parameter], hints: dict[str, Any]) -> None:
        for each in parameters:
            if each.kind is each.VAR_KEYWORD:
                self.open = True
                continue
            if each.kind in (each.VAR_POSITIONAL, each.POSITIONAL_ONLY):
                raise TypeError(f"{name}: {each.name!r} has no name in the payload; make it an ordinary parameter")
            try:
                self._converters[each.name] = converter(hints.get(each.name, Any))
            except TypeError as error:
                raise TypeError(f"{name}: {each.name}: {error}") from None
            if each.default is each.empty:
                self._required.append(each.name)

    def read(self, data: bytes, content_type: str) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """Positional and named arguments. PayloadError: it is not what the handler takes."""
        if not self.fields:
            if not self.parameters:
                return (), {}
            return (_payload.decode(data, content_type, self.payload),), {}
        value = _payload.decode_json(data) if data else {}
        if not isinstance(value, dict):
            raise PayloadError("payload: must be an object with the handler's parameters", field="payload")
        for name in self._required:
            if name not in value:
                raise PayloadError(f"payload.{name}: is missing", field=f"payload.{name}")
        arguments = {
            name: convert(value[name], f"payload.{name}") for name, convert in self._converters.items() if name in value
        }
        if self.open:
            arguments.update({name: item for name, item in value.items() if name not in arguments})
        return (), arguments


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
