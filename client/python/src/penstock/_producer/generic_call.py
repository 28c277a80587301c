"""The generic call: any unary RPC by name, with request and response in proto3 JSON form."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from google.protobuf import json_format
from google.protobuf.descriptor_pb2 import MethodOptions
from google.protobuf.message_factory import GetMessageClass

from penstock._producer.json_request import parse_request
from penstock._producer.operations import Operation
from penstock._proto._pool import find_service
from penstock._rpc.calls import Method
from penstock.errors import InvalidArgument

_PACKAGE = "penstock.v1."


def generic_call(name: str, request: Mapping[str, Any] | None) -> Operation[dict[str, Any]]:
    method = _find_unary_method(name)
    idempotent = method.GetOptions().idempotency_level != MethodOptions.IDEMPOTENCY_UNKNOWN
    path = f"{method.containing_service.name}/{method.name}"
    return Operation(
        Method(path, GetMessageClass(method.output_type), once=not idempotent),
        parse_request(method.input_type, {} if request is None else request),
        json_format.MessageToDict,
    )


def _find_unary_method(name: str) -> Any:
    service_name, _, method_name = str(name).removeprefix("/").removeprefix(_PACKAGE).replace("/", ".").partition(".")
    try:
        method = find_service(_PACKAGE + service_name).methods_by_name[method_name]
    except KeyError:
        problem = f"unknown method {name!r}; expected a name such as 'AdminService.ListQueues'"
        raise InvalidArgument(f"method: {problem}", field="method") from None
    if method.client_streaming or method.server_streaming:
        problem = f"{name!r} is a streaming method; only unary methods can be called"
        raise InvalidArgument(f"method: {problem}", field="method")
    return method
