"""Refuses a broker that is older than this library. Such a broker would ignore the fields that it does not know."""

from __future__ import annotations

from penstock._proto import admin_service_pb2 as pb
from penstock.errors import Error, FailedPrecondition, Unimplemented, _hidden

PATH = "AdminService/GetProtocol"
REQUIRED = 2


@_hidden
class OutdatedBroker(FailedPrecondition):
    """The call was not sent."""


def refusal(protocol: int) -> str:
    return f"the broker has protocol {protocol}, but this library needs protocol {REQUIRED}; upgrade the broker first"


def check(response: bytes) -> None:
    if (protocol := pb.GetProtocolResponse.FromString(response).protocol) < REQUIRED:
        raise OutdatedBroker(refusal(protocol))


def translate(error: Error) -> Error:
    """The error of a failed GetProtocol. gRPC also reports a proxy's HTTP 404 as UNIMPLEMENTED."""
    is_outdated = isinstance(error, Unimplemented) and "status: 404" not in error.message
    return OutdatedBroker(refusal(1)) if is_outdated else error
