"""Makes exceptions of what gRPC and the broker say about an error."""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Any

import grpc

from penstock import errors
from penstock._proto import error_details_pb2 as details_pb

_CLASSES: dict[int, type[errors.Error]] = {
    1: errors.Cancelled,
    3: errors.InvalidArgument,
    4: errors.DeadlineExceeded,
    5: errors.NotFound,
    6: errors.AlreadyExists,
    7: errors.PermissionDenied,
    8: errors.ResourceExhausted,
    9: errors.FailedPrecondition,
    10: errors.Aborted,
    11: errors.OutOfRange,
    12: errors.Unimplemented,
    14: errors.Unavailable,
    15: errors.DataLoss,
    16: errors.Unauthenticated,
}


class NotTaken(errors.Unavailable):
    """A broker of a cluster does not lead, or was not reached. Nothing was done, so any call may be made again."""

    leader: str | None = None
    """The leader that it names, or empty. None: it was not reached."""


@errors._hidden
class WrongPort(errors.Unavailable):
    """The only endpoint has answered with HTTP/1.1 and never as a broker, so waiting does not help."""

    _not_sent = True


@errors._hidden
class TokenExpired(errors.Unavailable):
    """The broker has ended a stream or a wait because its token expired, which is routine."""


class OtherPartition(errors.FailedPrecondition):
    """A stream for one partition of a cluster got a task of another one."""

    partitions = ""
    """The patterns of all of them, as Placement takes them."""


def make_error(code: int, message: str, details: Iterable[Any] = ()) -> errors.Error:
    """`details` are google.protobuf.Any of any pool."""
    field = limit = retry_after = leader = partitions = None
    expired = False
    for detail in details:
        kind = detail.type_url.rpartition("/")[2]
        if kind == "google.rpc.BadRequest":
            violations = details_pb.BadRequest.FromString(detail.value).field_violations
            if violations:
                field = violations[0].field
        elif kind == "google.rpc.ErrorInfo":
            info = details_pb.ErrorInfo.FromString(detail.value)
            limit = info.metadata.get("limit")
            if info.reason == "NOT_LEADER":
                leader = info.metadata.get("leader", "")
            elif info.reason == "OTHER_PARTITION":
                partitions = info.metadata.get("partitions", "")
            elif info.reason == "TOKEN_EXPIRED":
                expired = True
        elif kind == "google.rpc.RetryInfo":
            delay = details_pb.RetryInfo.FromString(detail.value).retry_delay
            retry_after = delay.seconds + delay.nanos / 1e9
    made = _CLASSES.get(code, errors.Error)
    if made is errors.Unavailable and leader is not None:
        refusal = NotTaken(message)
        refusal.leader = leader
        return refusal
    if made is errors.Unavailable and expired:
        return TokenExpired(message)
    if made is errors.FailedPrecondition and partitions is not None:
        elsewhere = OtherPartition(message)
        elsewhere.partitions = partitions
        return elsewhere
    return made(message, field=field, limit=limit, retry_after=retry_after)


# What gRPC says of a message that it refuses itself.
_TOO_LARGE = re.compile(r"larger than max \((\d+) vs\. (\d+)\)")
# How gRPC begins to say that it had no connection to send a call on.
_NOT_SENT = ("failed to connect to all addresses", "DNS resolution failed", "errors resolving")
# How gRPC reports a call that ended without a status, as when a proxy loses its broker.
_RESET = re.compile(r"RST_STREAM|GOAWAY|^Stream removed|^No status received|http2 header with status: 50[234]")
_RESET_CODES = ("INTERNAL", "UNKNOWN", "RESOURCE_EXHAUSTED", "PERMISSION_DENIED")


def error_of(call: Any, endpoint: str, *, in_cluster: bool = False) -> errors.Error:
    """The error of a finished gRPC call, or of a grpc.RpcError, which is one."""
    code: grpc.StatusCode = call.code()
    message = call.details() or code.name.lower().replace("_", " ")
    for key, value in call.trailing_metadata() or ():
        if key == "grpc-status-details-bin":
            status = details_pb.Status.FromString(value)
            return make_error(code.value[0], message, status.details)
    if code is grpc.StatusCode.DEADLINE_EXCEEDED:
        message = f"timed out waiting for the broker at {endpoint}"
    if code is grpc.StatusCode.RESOURCE_EXHAUSTED and (sizes := _TOO_LARGE.search(message)):
        size, most = (int(number) for number in sizes.groups())
        return errors.InvalidArgument(
            f"the request is {size:,} bytes, but the broker accepts at most {most:,} (limits.message)",
            limit="limits.message",
        )
    if code is grpc.StatusCode.OK:
        return errors.Unavailable(f"broker at {endpoint}: the call ended without a response")
    reset = code.name in _RESET_CODES and _RESET.search(message)
    if code is grpc.StatusCode.UNAVAILABLE or reset:
        not_sent = message.startswith(_NOT_SENT)
        message = f"broker at {endpoint}: {_plain(message)}"
        error = NotTaken(message) if not_sent and in_cluster else errors.Unavailable(message)
        error._not_sent = not_sent
        return error
    if code is grpc.StatusCode.UNIMPLEMENTED and not call.details():
        message = "the endpoint does not serve this method; check the port and the version of the broker"
    return make_error(code.value[0], message)


def _plain(message: str) -> str:
    """gRPC's words without what only its developers read."""
    for start in ("failed to connect to all addresses; last error: ", "UNKNOWN: ", "UNAVAILABLE: "):
        message = message.removeprefix(start)
    return message


def of_one_task(error: errors.Error) -> errors.Error:
    """For the caller of a single task, a field is `priority` instead of `task.priority` or `tasks[0].priority`."""
    for prefix in ("task.", "tasks[0]."):
        if error.field and error.field.startswith(prefix):
            message, field = error.message.removeprefix(prefix), error.field.removeprefix(prefix)
            return type(error)(message, field=field, limit=error.limit, retry_after=error.retry_after)
    return error


def with_size_advice(error: errors.Error, tasks: int) -> errors.Error:
    """Names this library's remedy in the error of an enqueue that is too large. It changes the error itself."""
    advice = (
        "use client.enqueue_all, which splits any number of tasks"
        if tasks > 1
        else "pass large data in files={name: source}"
    )
    if error.limit == "limits.message" and advice not in error.message:
        error.message = f"{error.message}; {advice}"
        error.args = (error.message,)
    return error


def is_not_taken(error: errors.Error) -> bool:
    """The attempt had no connection, or reached a broker that does not lead."""
    return isinstance(error, NotTaken) or (isinstance(error, errors.Unavailable) and error._not_sent)


def is_refused_for_now(error: errors.Error) -> bool:
    """The broker is busy, has done nothing, and says when to come again."""
    return isinstance(error, errors.ResourceExhausted) and error.retry_after is not None


_IN_DOUBT = "; the request was already sent, so the outcome is unknown"


def in_doubt(error: errors.Error) -> errors.Error:
    """The refusal of a call that an earlier attempt may have brought to a broker that still allowed it, or still led."""
    return error if is_in_doubt(error) else type(error)(error.message + _IN_DOUBT)


def is_in_doubt(error: errors.Error) -> bool:
    return error.message.endswith(_IN_DOUBT)


def is_definite(error: errors.Error) -> bool:
    """Whether the call that has ended with this error was rejected, and so has changed nothing."""
    unknown = ("CANCELLED", "DATA_LOSS", "DEADLINE_EXCEEDED", "UNAVAILABLE", "UNKNOWN")
    return error.code not in unknown and not is_in_doubt(error)
