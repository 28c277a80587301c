"""Turns what a handler returned or raised into the outcome of its attempt. These functions never raise."""

from __future__ import annotations

import os
import traceback
from collections.abc import Iterator
from typing import Any

from penstock._context import Context
from penstock._handlers.handlers import Handler, _NewerPayload, _WrongPayload
from penstock._outcome import (
    Cancelled,
    Decision,
    FileRejected,
    MissingFile,
    Outcome,
    OutputRejected,
    Reject,
    Release,
    Result,
    Retry,
    Snooze,
    TooManyFollowUps,
    UnstorableResult,
    base_types_of,
    clean_middle,
    too_large,
    unawaited_attach,
)
from penstock._workflows import stops
from penstock._workflows.exceptions import ChildFailed, Suspended, UndecodableValue

_REJECTIONS = (Reject, FileRejected, MissingFile, OutputRejected, TooManyFollowUps, UndecodableValue)
_CONTENT_TYPE_MAX = 128
# For each frame and each message in a traceback, so that no message displaces the frames.
_TRACE_PART_MAX = 2 << 10
_LIBRARY = os.path.join(os.path.dirname(os.path.dirname(__file__)), "_")


def of_result(handler: Handler, context: Context, value: Any) -> Outcome:
    if value is None:
        return Outcome("done")
    try:
        if not isinstance(value, Result):
            data, content_type = handler.signature.encode_result(value)
        else:
            data, content_type = bytes(memoryview(value.data)), value.content_type
            if len(content_type.encode()) > _CONTENT_TYPE_MAX:
                raise ValueError(f"content_type: must be at most {_CONTENT_TYPE_MAX} bytes")
    except BaseException as error:
        return of_invalid_result(error)
    if len(data) > (limits := context._reporter.limits).result:
        return too_large("the result", len(data), limits, "result")
    return Outcome("done", result=data, content_type=content_type)


def of_invalid_result(error: BaseException) -> Outcome:
    """The work is done, and a retry would only repeat it."""
    message = f"the handler finished, but its result cannot be stored: {_message(error)}"
    outcome = Outcome("reject", error_type="result", message=message, surprise=True)
    outcome.error = error
    return outcome


def of_error(raised: BaseException) -> Outcome:
    error = _decisive(raised) if isinstance(raised, BaseExceptionGroup) else raised
    if isinstance(error, UnstorableResult):
        return error.outcome
    if isinstance(error, Snooze):
        return Outcome("snooze", delay=error.delay, cool=error.cool)
    if isinstance(error, Release):
        return Outcome("release")
    if isinstance(error, Cancelled):
        return Outcome("cancelled")
    if isinstance(error, UndecodableValue):
        remedy = f"fix the type, or discard the signal with `penstock workflow retry ID --from {error.step}`"
        stop = stops.mismatch(error.step, f"its signal cannot be decoded: {error}", remedy)
        stop.error = raised
        return stop
    outcome = Outcome(
        "reject" if isinstance(error, _REJECTIONS) else "retry",
        error_type=type(error).__qualname__,
        message=_message(error),
    )
    outcome.error, outcome.base_types = raised, base_types_of(error)
    if isinstance(error, _WrongPayload | _NewerPayload):
        outcome.error_type, outcome.surprise = "payload", True
    elif isinstance(error, ChildFailed):
        outcome.error_type, outcome.child_failed = "child failed", True
    elif isinstance(error, Suspended):  # `settle` replaces the outcome, unless no step has raised this
        outcome.surprise = True
    elif not isinstance(error, Decision):
        outcome.detail, outcome.surprise = _trace(raised), True
    else:
        if isinstance(error, Retry):
            outcome.delay, outcome.cool = error.delay, error.cool
        if (cause := error.__cause__) is not None:
            outcome.error_type, outcome.base_types = type(cause).__qualname__, base_types_of(cause)
            outcome.message = outcome.message or _message(cause)
            outcome.detail = _trace(cause)
        if error is not raised:
            outcome.detail = _trace(raised)
    return outcome


def settle(
    context: Context, outcome: Outcome, interrupted: bool, raised: BaseException | None = None, *, ran_here: bool = True
) -> Outcome:
    """Adds the follow-up tasks. A handler that was asked to stop counts as cancelled unless it finished its work.

    `interrupted`: a shutdown asked the handler to stop before it ended, so its work may be unfinished.
    `ran_here`: the outcome is that of a handler or middleware in this process.
    """
    if context._scheduler is not None:
        outcome = context._scheduler.journal.decide(outcome, raised)
    elif context._delivery.first_step and ran_here and not context.cancelled:
        outcome = stops.ended_early(context._delivery.first_step, outcome)
    if context._output is not None:
        outcome = context._output.decide(outcome)
    if interrupted:
        return outcome if outcome.kind in ("release", "snooze") else Outcome("release", interrupted=True)
    if context._attaching and outcome.kind == "done" and (names := context._attaching.copy()):
        outcome = of_error(unawaited_attach(names[0]))
    if outcome.kind == "done":
        outcome.tasks = context._tasks
        return outcome
    reason = context.cancel_reason
    if reason is None or outcome.finished_work:
        return outcome
    if reason != "shutdown":
        return Outcome("cancelled")
    return Outcome("release", interrupted=True) if outcome.kind == "cancelled" else outcome


def _decisive(group: BaseExceptionGroup[BaseException]) -> BaseException:
    """The member that decides for a group: a Reject, else a Retry, else an ordinary exception, else the first."""
    return min(
        _leaves(group),
        key=lambda each: (
            not isinstance(each, _REJECTIONS),
            not isinstance(each, Retry),
            isinstance(each, Decision | Suspended),
        ),
    )


def _leaves(error: BaseException) -> Iterator[BaseException]:
    stack = [error]
    while stack:
        if isinstance(error := stack.pop(), BaseExceptionGroup):
            stack += reversed(error.exceptions)
        else:
            yield error


def _message(error: BaseException) -> str:
    for render in (str, repr):
        try:
            return render(error)
        except BaseException:  # the application's __str__ is faulty; try the next form
            continue
    return f"<unprintable {type(error).__qualname__}>"


def _trace(error: BaseException) -> str:
    """The traceback without the library's leading frames."""
    trace = error.__traceback__
    while trace is not None and trace.tb_next is not None and trace.tb_frame.f_code.co_filename.startswith(_LIBRARY):
        trace = trace.tb_next
    try:
        parts = traceback.format_exception(type(error), error, trace)
    except BaseException:  # such as a __getattr__ that raises KeyError for __notes__, or a failure to read the source
        frames = [
            (frame.f_code.co_filename, line, frame.f_code.co_name, "") for frame, line in traceback.walk_tb(trace)
        ]
        parts = [*traceback.format_list(frames), f"{type(error).__qualname__}: {_message(error)}\n"]
    return "".join(clean_middle(part, _TRACE_PART_MAX) for part in parts)
