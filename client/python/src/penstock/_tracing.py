"""Trace context from the enqueue to the handler, where OpenTelemetry is installed. Without it nothing of this runs.

The context travels in the task's headers. Spans have the names and attributes of OpenTelemetry's messaging conventions.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from penstock._outcome import clean_middle
from penstock.errors import InvalidArgument

if TYPE_CHECKING:
    from penstock._context import Context
    from penstock._options import EnqueueOptions

try:
    from opentelemetry import context as otel_context
    from opentelemetry import propagate, trace
except ImportError:
    enabled = False
else:
    enabled = True
    _tracer = trace.get_tracer("penstock")

Done = Callable[[Any], None]

_MAX_HEADER_BYTES = 8 << 10


def _has_provider() -> bool:
    return not isinstance(trace.get_tracer_provider(), trace.ProxyTracerProvider)


def _attributes(queue: str, name: str, type: str) -> dict[str, Any]:
    return {
        "messaging.system": "penstock",
        "messaging.destination.name": queue,
        "messaging.operation.name": name,
        "messaging.operation.type": type,
    }


class EnqueueSpan:
    __slots__ = ("_span", "headers")

    def __init__(self, queue: str, count: int) -> None:
        self._span: trace.Span = trace.INVALID_SPAN
        context = None
        if _has_provider():
            attributes = _attributes(queue, "enqueue", "send")
            if count > 1:
                attributes["messaging.batch.message_count"] = count
            self._span = _tracer.start_span(f"enqueue {queue}", kind=trace.SpanKind.PRODUCER, attributes=attributes)
            context = trace.set_span_in_context(self._span)
        self.headers: dict[str, str] = {}
        propagate.inject(self.headers, context)

    def end(self, answer: Any) -> None:
        if isinstance(answer, Exception):
            self._span.set_attribute("error.type", type(answer).__qualname__)
            self._span.set_status(trace.StatusCode.ERROR, str(answer))
        elif len(answer) == 1:
            self._span.set_attribute("messaging.message.id", answer[0].task_id)
        self._span.end()

    def before(self, done: Done) -> Done:
        """Returns a callback that ends the span and then calls `done`."""
        if not self._span.is_recording():
            return done

        def ended(answer: Any) -> None:
            self.end(answer)
            done(answer)

        return ended


def current_headers() -> dict[str, str]:
    headers: dict[str, str] = {}
    propagate.inject(headers)
    return headers


def with_headers(options: EnqueueOptions, trace_headers: Mapping[str, str]) -> EnqueueOptions:
    """Adds the trace headers that fit beside the caller's. Baggage must fit, because handlers and cache keys use it."""
    headers = dict(options.get("headers") or {})
    room = _MAX_HEADER_BYTES - sum(len(f"{name}{value}".encode(errors="replace")) for name, value in headers.items())
    for name in sorted(
        trace_headers.keys() - headers.keys(), key=lambda name: ("baggage" not in name, name != "traceparent")
    ):
        size = len((name + trace_headers[name]).encode())
        if size <= room:
            headers[name] = trace_headers[name]
            room -= size
        elif "baggage" in name:
            problem = f"the trace's {name} ({size:,} bytes) does not fit into the 8 KiB of a task's headers"
            raise InvalidArgument(f"headers: {problem}; move large values into the payload", field="headers")
    return {**options, "headers": headers}


def applies_to(context: Context) -> bool:
    """False if `of_run` would neither record a span nor propagate a context."""
    return enabled and (bool(context._delivery.spec.headers) or _has_provider())


@contextmanager
def of_run(context: Context) -> Iterator[None]:
    """The middleware around every handler: its span is a child of the enqueue's, and it sees the producer's baggage."""
    token = otel_context.attach(propagate.extract(context.headers))
    try:
        yield from _process(context, {"messaging.message.id": context.id, "penstock.task.attempt": context.attempt}, ())
    finally:
        otel_context.detach(token)


@contextmanager
def of_batch(contexts: Sequence[Context]) -> Iterator[None]:
    """One span for a batch, with a link to the enqueue of each task."""
    links = []
    for context in contexts:
        enqueue = trace.get_current_span(propagate.extract(context.headers)).get_span_context()
        if enqueue.is_valid:
            links.append(trace.Link(enqueue, {"messaging.message.id": context.id}))
    yield from _process(contexts[0], {"messaging.batch.message_count": len(contexts)}, links)


def _process(context: Context, attributes: dict[str, Any], links: Sequence[trace.Link]) -> Iterator[None]:
    queue = context.queue
    with _tracer.start_as_current_span(
        f"process {queue}",
        kind=trace.SpanKind.CONSUMER,
        attributes={**_attributes(queue, "process", "process"), "penstock.task.type": context.type, **attributes},
        links=links,
        record_exception=False,
        set_status_on_exception=False,
    ) as span:
        try:
            yield
        except BaseException as error:
            if span.is_recording():
                _record_failure(span, context, error)
            raise


def _record_failure(span: trace.Span, context: Context, error: BaseException) -> None:
    """A snooze, a suspension or a release is not a failure."""
    from penstock._worker.verdict import of_error  # which imports this module through Context

    outcome = of_error(error)
    if context._scheduler is not None:
        outcome = context._scheduler.journal.decide(outcome, error)
    if outcome.kind in ("retry", "reject"):
        message = clean_middle(outcome.message, 4096)
        details = {"type": outcome.error_type, "message": message, "stacktrace": clean_middle(outcome.detail, 16_384)}
        span.add_event("exception", {f"exception.{name}": value for name, value in details.items()})
        span.set_attribute("error.type", outcome.error_type)
        span.set_status(trace.StatusCode.ERROR, message)
