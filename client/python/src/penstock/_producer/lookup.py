"""The calls that select a task by queue and unique key."""

from __future__ import annotations

import uuid
from collections.abc import Callable
from typing import Any, NamedTuple

from penstock import _models as models
from penstock._convert import assign, read
from penstock._options import check_name
from penstock._producer import operations
from penstock._producer.core import Core
from penstock._producer.operations import CANCEL, EXPLAIN, GET, Operation
from penstock._producer.waits import WAIT
from penstock._proto import task_pb2 as task_pb
from penstock._proto import task_service_pb2 as pb
from penstock._rpc.calls import Method
from penstock._rpc.streams import Stream
from penstock.errors import InvalidArgument


class Key(NamedTuple):
    """None matches any type or group. An empty group matches the tasks without a group."""

    queue: str
    unique_key: str
    task_type: str | None
    group: str | None

    def fill[T](self, request: T) -> T:
        for name, value in (("queue", self.queue), ("unique_key", self.unique_key)):
            if not isinstance(value, str) or not value:
                raise InvalidArgument(f"{name}: must be a nonempty str, got {value!r}", field=name)
            assign(request, name, value)
        if self.task_type is not None:
            assign(request, "type", check_name(self.task_type, "task_type"))
        if self.group is not None:
            assign(request, "group", self.group)
        return request


def by_key[T](method: Method[Any], request: Any, key: Key, read: Callable[[Any], T]) -> Operation[T]:
    return Operation(method, key.fill(request), read)


def _task(response: Any) -> models.TaskInfo:
    return read(models.TaskInfo, response.task)


def get(key: Key, include_payload: bool) -> Operation[models.TaskInfo]:
    return by_key(GET, pb.GetTaskRequest(include_payload=include_payload), key, _task)


def start_wait(key: Key) -> Operation[models.TaskInfo]:
    """Returns immediately, and needs only the permission to wait. Continuing by ID keeps retries on the same task."""
    request = pb.WaitTaskRequest()
    request.timeout.SetInParent()
    return by_key(WAIT, request, key, _task)


def watch(core: Core, key: Key) -> Stream[models.TaskInfo]:
    return operations.watch(core, key.fill(pb.WatchTaskRequest()))


def explain(key: Key) -> Operation[models.Explanation]:
    request = pb.ExplainTaskRequest()
    return by_key(EXPLAIN, request, key, lambda response: read(models.Explanation, response))


def cancel(key: Key, reason: str, force: bool) -> Operation[bool]:
    request = pb.CancelTaskRequest(reason=reason, force=force, request_id=uuid.uuid4().hex)
    return by_key(CANCEL, request, key, lambda response: response.state == task_pb.TASK_STATE_CANCELLED)
