"""Connections after NOT_LEADER, with a server that reports which connection a call used."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc

import penstock
from penstock._proto import error_details_pb2 as details_pb
from penstock._proto.task_service_pb2 import WatchTaskRequest
from penstock._rpc.streams import Stream


def test_not_leader_opens_a_new_connection_and_drains_the_old_one() -> None:
    peers: list[str] = []
    finish = threading.Event()

    def reject_once(request: bytes, context: Any) -> bytes:
        peers.append(context.peer())
        if len(peers) == 1:
            status = details_pb.Status()
            info = details_pb.ErrorInfo(reason="NOT_LEADER").SerializeToString()
            status.details.add(type_url="type.googleapis.com/google.rpc.ErrorInfo", value=info)
            context.set_trailing_metadata([("grpc-status-details-bin", status.SerializeToString())])
            context.abort(grpc.StatusCode.UNAVAILABLE, "not the leader")
        return b""

    def watch(request: bytes, context: Any) -> Iterator[bytes]:
        yield b"first"
        finish.wait(60)
        yield b"second"

    methods: dict[str, Any] = {
        "GetTask": grpc.unary_unary_rpc_method_handler(reject_once),
        "WatchTask": grpc.unary_stream_rpc_method_handler(watch),
    }
    with ThreadPoolExecutor(4) as pool:
        server = grpc.server(pool, [grpc.method_handlers_generic_handler("penstock.v1.TaskService", methods)])
        address = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
        server.start()
        try:
            with penstock.Client(address) as client:
                connection = client._core.connection
                connection._route.in_cluster = connection.protocol_checked = True
                old = connection.way().link
                with Stream(
                    connection, "TaskService/WatchTask", WatchTaskRequest(), lambda data, _: (data, False), False
                ) as stream:
                    assert next(stream) == b"first"
                    client.call("TaskService/GetTask", {})
                    assert len(set(peers)) == 2
                    finish.set()
                    assert next(stream) == b"second"
                deadline = time.monotonic() + 60
                while not old.closed:
                    assert time.monotonic() < deadline, "the drained connection stays open"
                    time.sleep(0.01)
        finally:
            finish.set()
            server.stop(None).wait()
