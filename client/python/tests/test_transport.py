"""The direct use of grpcio's binding, and the fallback to its public API."""

from __future__ import annotations

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
import pytest

from penstock import Context, NewTask, Worker, errors
from penstock._proto import worker_service_pb2 as pb
from penstock._rpc.transport import direct, pollers
from penstock._rpc.transport.standard import Transport
from penstock.testing import TestBroker
from worker_support import PATIENCE

WORK = "WorkerService/Work"
HELLO = pb.WorkRequest(
    hello=pb.Hello(worker_name="w", queues=["q"], types=[pb.HandledType(type="t")], concurrency=1)
).SerializeToString()


@pytest.fixture(params=[direct.DirectTransport, Transport])
def transport(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Any:
    monkeypatch.setattr(direct, "supports", lambda _: request.param is direct.DirectTransport)
    return request.param


def test_calls_and_workers_need_no_threads_of_grpcio(
    penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch
) -> None:
    start, names = threading.Thread.start, []

    def record(thread: threading.Thread) -> None:
        names.append(thread.name)
        start(thread)

    monkeypatch.setattr(threading.Thread, "start", record)
    monkeypatch.setattr("penstock._rpc.link._ASK_AFTER", -1)  # health checks use the public API
    worker, client = Worker(queues=["q"]), penstock_broker.client().as_async()
    worker.handler("t")(lambda payload: payload)
    with worker:
        for _ in range(3):
            assert asyncio.run(client.fetch(NewTask("q", "t", 7, cache={"ttl": 600}), PATIENCE)).value == 7
    assert "penstock-session" in names
    assert [name for name in names if not name.startswith("penstock-")] == []


def test_interceptors_see_calls_and_streams(penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch) -> None:
    seen: set[str] = set()

    class Recorder(grpc.UnaryUnaryClientInterceptor, grpc.StreamStreamClientInterceptor):
        def intercept_unary_unary(self, continuation: Any, details: Any, request: Any) -> Any:
            seen.add(details.method.rpartition("/")[2])
            return continuation(details, request)

        def intercept_stream_stream(self, continuation: Any, details: Any, requests: Any) -> Any:
            return self.intercept_unary_unary(continuation, details, requests)

    plain = grpc.insecure_channel
    monkeypatch.setattr(grpc, "insecure_channel", lambda *a, **k: grpc.intercept_channel(plain(*a, **k), Recorder()))
    worker, client = Worker(queues=["q"]), penstock_broker.client()
    worker.handler("t")(lambda payload: payload)
    with worker:
        assert client.enqueue("q", "t", 1).wait(PATIENCE) == 1
        penstock_broker.stop()
        penstock_broker.start()
        task = client.enqueue("q", "t", 2)
        assert task.wait(PATIENCE) == 2
    assert asyncio.run(client.as_async().get(task)).state == "completed"
    with pytest.raises(errors.FailedPrecondition):
        client.retry(task)
    assert {"EnqueueMany", "GetTask", "Work"} <= seen


@pytest.mark.parametrize("version", [grpc.__version__, "1.860.0", "2.86.0"])
def test_an_untested_grpcio_uses_the_public_api(
    penstock_broker: TestBroker, monkeypatch: pytest.MonkeyPatch, version: str
) -> None:
    expected = direct.DirectTransport if version == grpc.__version__ else Transport
    monkeypatch.setattr(grpc, "__version__", version)
    client = penstock_broker.client()
    assert client.get(client.enqueue("q", "t")).state == "available"
    assert type(client._core.connection.way().link.transport) is expected


@pytest.mark.usefixtures("transport")
def test_long_waits_do_not_delay_other_async_calls(penstock_broker: TestBroker) -> None:
    client = penstock_broker.client().as_async()

    async def run() -> None:
        task = await client.enqueue("q", "t")
        waits = [asyncio.create_task(client.wait_task(task, PATIENCE)) for _ in range(2 * pollers._MAX_THREADS)]
        await asyncio.sleep(0)
        assert await client.cancel(task)
        assert {info.state for info in await asyncio.gather(*waits)} == {"cancelled"}

    asyncio.run(run())


@pytest.mark.usefixtures("transport")
def test_a_blocked_cancel_callback_does_not_stop_reports(penstock_broker: TestBroker) -> None:
    worker, client = Worker(queues=["q"]), penstock_broker.client()
    started, blocked, unblock = threading.Event(), threading.Event(), threading.Event()
    double = worker.task("double")(lambda n: 2 * n)

    def block() -> None:
        blocked.set()
        unblock.wait()

    @worker.task("hold")
    def hold(context: Context) -> None:
        context.on_cancel(block)
        started.set()
        unblock.wait()

    with worker:
        try:
            task = hold.enqueue()
            assert started.wait(PATIENCE)
            client.cancel(task)
            assert blocked.wait(PATIENCE)
            assert double.enqueue(2).wait(PATIENCE) == 4
        finally:
            unblock.set()


@pytest.mark.parametrize("end", ["cancel", "close", "raise"])
def test_a_stream_ends_while_another_thread_writes(penstock_broker: TestBroker, transport: Any, end: str) -> None:
    def run(channel: grpc.Channel) -> None:
        writable, ended = threading.Semaphore(0), threading.Event()
        stream = transport(channel).duplex(WORK, HELLO, (), writable.release)

        def write() -> None:
            while writable.acquire() and not ended.is_set():
                stream.write(b"")

        def on_message(message: bytes) -> None:
            assert pb.WorkResponse.FromString(message).HasField("welcome")
            if end == "raise":
                raise KeyError
            jobs.append(pool.submit(stream.cancel if end == "cancel" else channel.close))

        jobs = [pool.submit(write)]
        try:
            with pytest.raises(KeyError if end == "raise" else grpc.RpcError) as failure:
                stream.read(on_message)
        finally:
            ended.set()
            writable.release()
        if isinstance(failure.value, grpc.RpcError):
            assert failure.value.code() is grpc.StatusCode.CANCELLED
        for job in jobs:
            job.result(PATIENCE)
        stream.write(b"")  # a late write is ignored

    with ThreadPoolExecutor(2) as pool:
        for _ in range(20):
            with grpc.insecure_channel(penstock_broker.endpoint, [("grpc.enable_http_proxy", 0)]) as channel:
                run(channel)
