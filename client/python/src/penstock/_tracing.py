"""Trace context from the enqueue to the handler, where OpenTelemetry is installed. Without it nothing of this runs.

The context travels in the task's headers. Spans have the names and attributes of OpenTelemetry's messaging conventions.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from penstock._outcome import Decision, Reject, Retry

if TYPE_CHECKING:
    from penstock._context import Context
    from penstock._options import EnqueueOptions

try:
    from opentelemetry import propagate, trace
except ImportError:
    enabled = False
else:
    enabled = True
    _tracer = trace.get_tracer("penstock")

Done = Callable[[Any], None]


def of_enqueue(queue: str, options: EnqueueOptions, done: Done, count: int = 1) -> tuple[Mapping[str, str], Done]:
    """The headers that carry the context, and `done` with the end of the enqueue's span before it."""
    attributes: dict[str, Any] = {
        "messaging.system": "penstock",
        "messaging.destination.name": queue,
        "messaging.operation.name": "enqueue",
        "messaging.operation.type": "send",
    }
    if count > 1:
        attributes["messaging.batch.message_count"] = count
    span = _tracer.start_span(f"enqueue {queue}", kind=trace.SpanKind.PRODUCER, attributes=attributes)
    headers: dict[str, str] = {}
    propagate.inject(headers, trace.set_span_in_context(span))
    if not span.is_recording():
        return headers, done

    def ended(answer: Any) -> None:
        if isinstance(answer, Exception):
            span.set_attribute("error.type", type(answer).__qualname__)
            span.set_status(trace.StatusCode.ERROR, str(answer))
        elif count == 1:
            span.set_attribute("messaging.message.id", answer[0].task_id)
        span.end()
        done(answer)

    return headers, ended


def with_headers(options: EnqueueOptions, headers: Mapping[str, str]) -> EnqueueOptions:
    """What the caller has set stays."""
    return {**options, "headers": {**headers, **(options.get("headers") or {})}} if headers else options


@contextmanager
def of_run(context: Context) -> Iterator[None]:
    """The middleware around every handler: its span is a child of the enqueue's."""
    attributes: dict[str, Any] = {
        "messaging.system": "penstock",
        "messaging.destination.name": context.queue,
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.message.id": context.id,
        "penstock.task.type": context.type,
        "penstock.task.attempt": context.attempt,
    }
    with _tracer.start_as_current_span(
        f"process {context.queue}",
        context=propagate.extract(context.headers),
        kind=trace.SpanKind.CONSUMER,
        attributes=attributes,
        record_exception=False,
        set_status_on_exception=False,
    ) as span:
        try:
            yield
        except BaseException as error:
            # To snooze or to hand back is no failure.
            if not isinstance(error, Decision) or isinstance(error, Retry | Reject):
                span.record_exception(error)
                span.set_attribute("error.type", type(error).__qualname__)
                span.set_status(trace.StatusCode.ERROR, str(error))
            raise
