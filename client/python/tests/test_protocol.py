"""Refusal of outdated brokers. The shared rules are in tests/languages/cases/protocol.yaml."""

from __future__ import annotations

import asyncio
import pickle
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import pytest

from penstock import Client, Worker, errors
from penstock._proto import admin_service_pb2 as admin_pb
from penstock._proto import task_service_pb2 as pb

REFUSAL = "has protocol 1, .* upgrade the broker first"


class Broker(grpc.GenericRpcHandler):
    """Reports `protocol`, and accepts enqueues."""

    def __init__(self) -> None:
        self.protocol = 1
        self.endpoint = ""
        self.calls: list[str] = []

    def service(self, details: Any) -> Any:
        self.calls.append(method := details.method.rpartition("/")[2])
        enqueued = pb.EnqueueManyResponse(results=[pb.EnqueueResult(task_id="0000000000001")])
        response = admin_pb.GetProtocolResponse(protocol=self.protocol) if method == "GetProtocol" else enqueued
        return grpc.unary_unary_rpc_method_handler(lambda request, context: response.SerializeToString())


@pytest.fixture
def broker() -> Iterator[Broker]:
    with ThreadPoolExecutor(2) as pool:
        server = grpc.server(pool, [broker := Broker()])
        broker.endpoint = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
        server.start()
        yield broker
        server.stop(None).wait()


def test_a_lower_protocol_is_refused_until_the_broker_is_upgraded(broker: Broker) -> None:
    worker = Worker(queues=["q"], endpoint=broker.endpoint)
    worker.task("t")(lambda: None)
    with Client(broker.endpoint) as client:
        for call in (
            lambda: client.enqueue("q", "t"),
            lambda: asyncio.run(client.as_async().get("id")),
            lambda: next(client.watch("id")),
            worker.run,
        ):
            with pytest.raises(errors.FailedPrecondition, match=REFUSAL) as raised:
                call()
            assert raised.exconly().startswith("penstock.errors.FailedPrecondition: ")
            assert type(pickle.loads(pickle.dumps(raised.value))) is errors.FailedPrecondition
        assert set(broker.calls) == {"GetProtocol"}
        broker.protocol, broker.calls = 3, []
        client.enqueue("q", "t")
        client.enqueue("q", "t")
    assert broker.calls == ["GetProtocol", "EnqueueMany", "EnqueueMany"]


def test_spooled_tasks_wait_for_the_upgrade(broker: Broker, refusing_endpoint: str, tmp_path: Path) -> None:
    with Client(refusing_endpoint, fail_fast=True, spool_dir=tmp_path, spool_timeout=0.01) as offline:
        assert offline.enqueue_or_spool("q", "t") is None
    with Client(broker.endpoint, spool_dir=tmp_path) as client:
        with pytest.raises(errors.FailedPrecondition, match=REFUSAL):
            client.flush_spool()
        assert (client.spool_status().pending, client.spool_status().failed) == (1, 0)
        broker.protocol = 2
        assert client.flush_spool().failed == 0
    assert broker.calls.count("EnqueueMany") == 1
