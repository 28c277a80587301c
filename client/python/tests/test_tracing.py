"""Trace context travels from the enqueue to the handler."""

from __future__ import annotations

import asyncio
import subprocess
import sys

import pytest

from penstock import Client, Context, NewTask, Reject, Worker, Workflow
from penstock._tracing import with_headers
from penstock.errors import InvalidArgument
from penstock.testing import TestBroker
from worker_support import until

pytest.importorskip("opentelemetry.sdk")

from opentelemetry import baggage, trace
from opentelemetry import context as otel_context
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter


@pytest.fixture(scope="module")
def provider() -> InMemorySpanExporter:
    exporter = InMemorySpanExporter()
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    trace.set_tracer_provider(provider)
    return exporter


def test_a_handler_continues_the_trace_of_the_enqueue(
    penstock_broker: TestBroker, provider: InMemorySpanExporter
) -> None:
    provider.clear()
    worker = Worker(queues=["mail"])
    traces: list[int] = []

    def note() -> None:
        traces.append(trace.get_current_span().get_span_context().trace_id)

    @worker.task("plain")
    def plain() -> None:
        note()
        raise Reject("no")

    @worker.task("coroutine")
    async def coroutine() -> None:
        await asyncio.sleep(0)
        note()

    with worker, Client() as client, trace.get_tracer("test").start_as_current_span("request") as request:
        tasks = [plain.enqueue(), coroutine.enqueue(), *client.enqueue_many([NewTask("mail", "coroutine", {})])]
        for task in tasks:
            client.wait_task(task)
    assert traces == [request.get_span_context().trace_id] * 3
    spans = provider.get_finished_spans()
    enqueue = next(span for span in spans if span.name == "enqueue mail")
    process = next(
        span for span in spans if span.name == "process mail" and span.attributes["messaging.message.id"] == tasks[0]
    )
    assert process.parent is not None
    assert process.parent.span_id == enqueue.context.span_id
    assert (enqueue.kind, process.kind) == (trace.SpanKind.PRODUCER, trace.SpanKind.CONSUMER)
    assert (process.attributes or {})["error.type"] == "Reject"


LATE_SDK = """
import penstock
from opentelemetry import context, propagate, trace
from opentelemetry.sdk.trace import TracerProvider

def sent_headers():
    return client.get(client.enqueue("mail", "t"), include_payload=True).headers

client = penstock.Client()
assert not sent_headers()
incoming = {"traceparent": f"00-{1:032x}-{2:016x}-01", "baggage": "a=x"}
context.attach(propagate.extract(incoming))
assert sent_headers() == incoming
trace.set_tracer_provider(TracerProvider())
parent = sent_headers()["traceparent"]
assert parent.startswith(f"00-{1:032x}-") and parent != incoming["traceparent"]
"""


def test_an_enqueue_propagates_without_an_sdk_and_gets_a_span_with_a_later_one(penstock_broker: TestBroker) -> None:
    subprocess.run([sys.executable, "-c", LATE_SDK], check=True, timeout=120)


def test_baggage_must_fit_and_other_trace_headers_are_dropped() -> None:
    assert with_headers({}, {"tracestate": "x" * 5000, "baggage": "x" * 5000}) == {"headers": {"baggage": "x" * 5000}}
    with pytest.raises(InvalidArgument, match="baggage"):
        with_headers({"headers": {"own": "x" * 5000}}, {"baggage": "x" * 5000})


def test_follow_up_tasks_get_the_trace_and_the_baggage(
    penstock_broker: TestBroker, provider: InMemorySpanExporter
) -> None:
    worker, client = Worker(queues=["mail"]), penstock_broker.client()

    @worker.task("first")
    def first(context: Context) -> object:
        context.enqueue("later", "second")
        return baggage.get_baggage("a")

    token = otel_context.attach(baggage.set_baggage("a", "x"))
    try:
        with trace.get_tracer("test").start_as_current_span("request") as request:
            task = first.enqueue()
    finally:
        otel_context.detach(token)
    with worker:
        assert task.wait() == "x"
    headers = client.get(next(client.list("later")).id, include_payload=True).headers
    assert f"{request.get_span_context().trace_id:032x}" in headers["traceparent"]
    assert "baggage" in headers


@pytest.mark.full
def test_a_workflow_is_one_trace_in_which_suspensions_are_no_errors(
    penstock_broker: TestBroker, provider: InMemorySpanExporter
) -> None:
    provider.clear()
    worker = Worker(queues=["mail"])

    def ended_runs(task_type: str) -> int:
        spans = provider.get_finished_spans()
        return sum((span.attributes or {}).get("penstock.task.type") == task_type for span in spans)

    @worker.task("child")
    def child(number: int) -> int:
        until(lambda: ended_runs("parent"))  # a parent whose children finish at once is not suspended
        return number

    @worker.task("parent")
    async def parent(context: Context) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(context.astep.call("one", child, 1))
            group.create_task(context.astep.map("two", child, [2, 3]))

    flow = Workflow("flow")
    flow.add(parent)
    with worker:
        flow.enqueue().wait(120)
    assert ended_runs("child") == 3
    assert ended_runs("parent") >= 2
    spans = provider.get_finished_spans()
    assert len({span.context.trace_id for span in spans}) == 1
    assert all(span.status.is_ok and not span.events for span in spans)
