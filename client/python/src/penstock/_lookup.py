"""The calls that select a task by queue and unique key."""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Callable, Iterator
from typing import Any

from penstock import _models as models
from penstock import _operations as operations
from penstock._calls import Method
from penstock._convert import assign, read
from penstock._core import Core
from penstock._operations import CANCEL, EXPLAIN, GET, Operation, T
from penstock._proto import task_pb2 as task_pb
from penstock._proto import task_service_pb2 as pb
from penstock._streams import Stream
from penstock._waits import WAIT
from penstock._warnings import warn
from penstock.errors import InvalidArgument, Unimplemented


def _with_key(request: T, queue: str, unique_key: str) -> T:
    for name, value in (("queue", queue), ("unique_key", unique_key)):
        if not isinstance(value, str) or not value:
            raise InvalidArgument(f"{name}: must be a nonempty str, got {value!r}", field=name)
        assign(request, name, value)
    return request


@contextlib.contextmanager
def detect_old_broker() -> Iterator[None]:
    """An older broker ignores the key, and reports that IDs are missing."""
    try:
        yield
    except InvalidArgument as error:
        if error.field not in ("task_id", "task_ids"):
            raise
        raise Unimplemented("the broker cannot find tasks by unique key; upgrade it") from None


def by_key(method: Method[Any], request: Any, queue: str, unique_key: str, read: Callable[[Any], T]) -> Operation[T]:
    return Operation(method, _with_key(request, queue, unique_key), read, guard=detect_old_broker)


def _task(response: Any) -> models.TaskInfo:
    return read(models.TaskInfo, response.task)


def get(queue: str, unique_key: str, include_payload: bool) -> Operation[models.TaskInfo]:
    return by_key(GET, pb.GetTaskRequest(include_payload=include_payload), queue, unique_key, _task)


def start_wait(queue: str, unique_key: str) -> Operation[models.TaskInfo]:
    """Returns immediately, and needs only the permission to wait. Continuing by ID keeps retries on the same task."""
    request = pb.WaitTaskRequest()
    request.timeout.SetInParent()
    return by_key(WAIT, request, queue, unique_key, _task)


def watch(core: Core, queue: str, unique_key: str) -> Stream[models.TaskInfo]:
    return operations.watch(core, _with_key(pb.WatchTaskRequest(), queue, unique_key), detect_old_broker)


def explain(queue: str, unique_key: str) -> Operation[models.Explanation]:
    request = pb.ExplainTaskRequest()
    return by_key(EXPLAIN, request, queue, unique_key, lambda response: read(models.Explanation, response))


def cancel(queue: str, unique_key: str, reason: str) -> Operation[bool]:
    def cancelled(response: pb.CancelTaskResponse) -> bool:
        if response.warning:
            warn("cancel-side-effect", response.task_id, response.warning)
        return response.state == task_pb.TASK_STATE_CANCELLED

    request = pb.CancelTaskRequest(reason=reason, request_id=uuid.uuid4().hex)
    return by_key(CANCEL, request, queue, unique_key, cancelled)
