"""A value is decoded by its content type, or rejected."""

from __future__ import annotations

from typing import Any

import pytest
from google.protobuf.api_pb2 import Mixin
from google.protobuf.descriptor_pb2 import FieldDescriptorProto
from google.protobuf.wrappers_pb2 import Int64Value

import penstock
from penstock import NewTask, errors
from penstock._payload import BYTES, JSON, PROTOBUF, decode
from penstock.testing import FakeContext, TestBroker, TestQueue
from worker_support import PATIENCE

tasks = penstock.Handlers("content")


@tasks.handler("customer")
def customer(number: Int64Value) -> int:
    return number.value


@tasks.handler("strict", unknown_fields="reject")
def strict(message: Mixin) -> None: ...


@tasks.task("fields")
def fields(id: int) -> None: ...


@pytest.mark.parametrize(
    ("data", "content_type", "expected"),
    [
        (b"100000017", "Application/JSON; charset=utf-8", Int64Value(value=100000017)),
        (b'{"name": "a", "other": 1}', JSON, Mixin(name="a")),
        (b"null", JSON, Int64Value()),
        (b"", "text/plain", Int64Value()),
        *[(text.encode(), "text/plain; charset=utf-8", text) for text in ("", "12", '"q"', "null")],
        *[(b"\x08\x07", each, Int64Value(value=7)) for each in ("", BYTES, "application/vnd.acme", JSON, "text/plain")],
        (b"\x08\x07\x10\x01", "", Int64Value.FromString(b"\x08\x07\x10\x01")),
        (b'\n\t{"id":12}', "", Mixin(name='{"id":12}')),
    ],
)
def test_a_message_is_read_by_its_content_type(data: bytes, content_type: str, expected: Any) -> None:
    assert decode(data, content_type, type(expected)) == expected


@pytest.mark.parametrize(
    ("data", "content_type", "wanted"),
    [
        *[(b"100000017", each, Int64Value) for each in ("", BYTES, "text/plain")],
        *[(each, JSON, Mixin) for each in (b"100000017", b"[]", b'"ab"', b'{"name": 1}', b"\x18\x01")],
        (b"\x08\x07", "application/msgpack", Int64Value),
        (b"81", PROTOBUF, int),
        (b"1", "application/cbor", int),
        (b"\n\x03ada", "application/grpc+proto", str),
    ],
)
def test_another_encoding_is_rejected(data: bytes, content_type: str, wanted: Any) -> None:
    with pytest.raises(errors.PayloadError):
        decode(data, content_type, wanted)


@pytest.mark.parametrize(
    ("task", "problem"),
    [
        (NewTask("content", "fields", Mixin(name='{"id":12}')), PROTOBUF),
        (NewTask("content", "strict", {"amount": 5}), "unknown fields.*amount"),
    ],
)
def test_a_mismatch_rejects_the_task(task: NewTask, problem: str) -> None:
    with TestQueue(tasks) as queue:
        penstock.default_client().enqueue_many([task])
        with pytest.raises(errors.TaskDead, match=problem):
            queue.run_until_idle()


def test_a_checkpoint_that_resembles_json_is_still_a_message() -> None:
    message = FieldDescriptorProto(name='{"id":12}')
    assert FakeContext(checkpoint=message).read_checkpoint(FieldDescriptorProto) == message


def test_a_protobuf_handler_reads_the_items_of_a_fan_out(penstock_broker: TestBroker) -> None:
    flow = penstock.Workflow("reports")
    each = flow.call("each", NewTask("content", "customer"), for_each=flow.input)
    with penstock.Worker(tasks):
        assert flow.enqueue([100000017, 100000018], output=each).wait(PATIENCE) == [100000017, 100000018]
