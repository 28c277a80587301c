"""A loop of single enqueues uses a stream, with the guarantees of unary calls."""

from __future__ import annotations

import math
import os
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import pytest

from penstock import Client, errors
from penstock._producer import enqueue_request
from penstock._proto import admin_service_pb2 as admin_pb
from penstock._proto import task_service_pb2 as pb
from penstock._rpc import protocol, stream_pool
from penstock.testing import TestBroker
from worker_support import PATIENCE, until

RESULTS = [pb.EnqueueResult(task_id="0000000000001")]


@pytest.fixture(autouse=True)
def _independent_of_speed(monkeypatch: pytest.MonkeyPatch) -> None:
    """Every enqueue but the first for a queue belongs to a loop, and a stream is retired only on request."""
    monkeypatch.setattr(enqueue_request, "_LOOP_LENGTH", 1)
    monkeypatch.setattr(enqueue_request, "_LOOP_GAP", math.inf)
    monkeypatch.setattr(stream_pool, "LIFETIME", PATIENCE)


class Broker(grpc.GenericRpcHandler):
    """Records the calls, and the requests of streams. `on_frame` runs before each response on a stream."""

    def __init__(self) -> None:
        self.endpoint = ""
        self.calls: list[tuple[str, dict[str, str]]] = []
        self.frames: list[pb.EnqueueStreamRequest] = []
        self.on_frame: Callable[[Any], object] = lambda context: None
        self.stream_ended = threading.Event()

    @property
    def methods(self) -> list[str]:
        return [method for method, _ in self.calls]

    def service(self, details: Any) -> Any:
        method = details.method.rpartition("/")[2]
        if method.startswith("Enqueue"):
            self.calls.append((method, dict(details.invocation_metadata)))
        if method == "EnqueueStream":
            return grpc.stream_stream_rpc_method_handler(self._stream, pb.EnqueueStreamRequest.FromString)
        enqueued = pb.EnqueueManyResponse(results=RESULTS)
        response = admin_pb.GetProtocolResponse(protocol=protocol.REQUIRED) if method == "GetProtocol" else enqueued
        return grpc.unary_unary_rpc_method_handler(lambda request, context: response.SerializeToString())

    def _stream(self, frames: Iterator[pb.EnqueueStreamRequest], context: Any) -> Iterator[bytes]:
        context.add_callback(self.stream_ended.set)
        for frame in frames:
            self.frames.append(frame)
            self.on_frame(context)
            yield pb.EnqueueStreamResponse(frame_number=frame.frame_number, results=RESULTS).SerializeToString()


@pytest.fixture
def broker() -> Iterator[Broker]:
    with ThreadPoolExecutor(8) as pool:
        server = grpc.server(pool, [broker := Broker()])
        broker.endpoint = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
        server.start()
        yield broker
        server.stop(None).wait()


def enqueue(client: Client, count: int, queue: str = "q", payload: Any = None) -> list[str]:
    return [client.enqueue(queue, "t", payload, timeout=2 * PATIENCE) for _ in range(count)]


def test_a_stream_serves_one_queue(broker: Broker) -> None:
    with Client(broker.endpoint) as client:
        enqueue(client, 4)
        enqueue(client, 3, "other")
    assert broker.methods == ["EnqueueMany", "EnqueueStream"] * 2
    assert [frame.tasks[0].queue for frame in broker.frames] == ["q"] * 3 + ["other"] * 2
    assert len({(frame.producer_id, frame.frame_number) for frame in broker.frames}) == 5
    assert broker.calls[1][1]["penstock-forward"] == "1"


@pytest.mark.parametrize(("fail_fast", "payload"), [(True, None), (False, bytes(65 << 10))], ids=["fail_fast", "large"])
def test_some_loops_use_no_stream(broker: Broker, fail_fast: bool, payload: Any) -> None:
    with Client(broker.endpoint, fail_fast=fail_fast) as client:
        enqueue(client, 3, payload=payload)
    assert broker.methods == ["EnqueueMany"] * 3


@pytest.mark.parametrize("can_pool", [True, False])
def test_a_lost_response_is_retried_with_the_same_key(
    broker: Broker, monkeypatch: pytest.MonkeyPatch, can_pool: bool
) -> None:
    def fail_once(context: Any) -> None:
        broker.on_frame = lambda context: None
        monkeypatch.setattr(stream_pool, "_has_timer", lambda: can_pool)
        context.abort(grpc.StatusCode.UNAVAILABLE, "the broker is shutting down")

    with Client(broker.endpoint) as client:
        enqueue(client, 2)
        broker.on_frame = fail_once
        enqueue(client, 1)
    assert broker.methods == ["EnqueueMany", "EnqueueStream", "EnqueueStream"]
    assert broker.frames[0] != broker.frames[1] == broker.frames[2]


def test_a_call_on_a_stream_times_out(broker: Broker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stream_pool, "LIFETIME", 0.0)
    broker.on_frame = lambda context: broker.stream_ended.wait(PATIENCE)
    with Client(broker.endpoint) as client:
        enqueue(client, 1)
        with pytest.raises(errors.DeadlineExceeded, match="timed out waiting .* the outcome is unknown"):
            client.enqueue("q", "t", timeout=0.5)


def test_an_idle_stream_is_closed(broker: Broker, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stream_pool, "LIFETIME", 0.1)
    with Client(broker.endpoint) as client:
        enqueue(client, 2)
        assert broker.stream_ended.wait(PATIENCE)


def test_closing_the_client_ends_a_call_on_a_stream(broker: Broker) -> None:
    broker.on_frame = lambda context: broker.stream_ended.wait(PATIENCE)
    with Client(broker.endpoint) as client, ThreadPoolExecutor(1) as pool:
        call = pool.submit(enqueue, client, 2)
        until(lambda: broker.frames)
        client.close(wait=False)
        assert isinstance(call.exception(PATIENCE), errors.Cancelled)


def test_a_new_token_opens_a_new_stream(broker: Broker, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("penstock._rpc.token._FRESH", -1)
    (token := tmp_path / "token").write_text("old")
    with Client(broker.endpoint, token_file=token) as client:
        enqueue(client, 2)
        token.write_text("new")
        enqueue(client, 2)
    assert [metadata["authorization"] for _, metadata in broker.calls[1:]] == ["Bearer old", "Bearer new"]


def test_a_rejection_is_that_of_a_unary_call(penstock_broker: TestBroker) -> None:
    def rejection() -> tuple[object, ...]:
        with pytest.raises(errors.InvalidArgument) as raised:
            client.enqueue("q", "t", key="k" * 1000, timeout=2 * PATIENCE)
        return raised.value.message, raised.value.field, raised.value.limit

    client = penstock_broker.client()
    unary = rejection()
    enqueue(client, 3)
    assert rejection() == unary
    enqueue(client, 3)
    assert client.queues.get("q").stats.available == 6


def test_loops_of_several_threads_store_each_task_once_across_a_restart(penstock_broker: TestBroker) -> None:
    client = penstock_broker.client()
    enqueue(client, 3)
    with ThreadPoolExecutor(3) as pool:
        loops = [pool.submit(enqueue, client, 200) for _ in range(3)]
        penstock_broker.stop()
        penstock_broker.start()
        assert len({task for loop in loops for task in loop.result()}) == 600
    assert client.queues.get("q").stats.available == 603


@pytest.mark.filterwarnings("ignore:.*multi-threaded:DeprecationWarning")
def test_a_forked_child_has_its_own_stream_and_keys(penstock_broker: TestBroker) -> None:
    client = penstock_broker.client()
    enqueue(client, 3)
    if (pid := os.fork()) == 0:
        try:
            enqueue(client, 3)
            os._exit(0)
        finally:
            os._exit(1)
    enqueue(client, 3)
    assert os.waitpid(pid, 0)[1] == 0
    assert client.queues.get("q").stats.available == 9
