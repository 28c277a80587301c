"""Converts a task to a row of the outbox table."""

from __future__ import annotations

import json
import uuid
from collections.abc import Mapping
from typing import Any, NamedTuple

from google.protobuf import json_format

from penstock import _outgoing, _tracing
from penstock._new_task import NewTask, require_new_task
from penstock._proto import task_pb2 as task_pb
from penstock.errors import InvalidArgument

_DAY = 86_400
# The limits of task.proto, in seconds.
_DURATIONS = {
    "delay": (0, 36_500 * _DAY),
    "start_within": (0.001, 365 * _DAY),
    "life_timeout": (0.001, 365 * _DAY),
    "run_timeout": (0.001, 30 * _DAY),
    "result_retention": (0, 365 * _DAY),
}


class OutboxRow(NamedTuple):
    """The values for the outbox columns of the same names."""

    uid: str
    queue: str
    type: str
    payload: bytes
    options: str


def outbox_row(task: NewTask[Any]) -> OutboxRow:
    """The row that `enqueue_in` would insert, for other drivers and for bulk inserts."""
    return to_row(to_spec(require_new_task(task), _tracing.current_headers() if _tracing.enabled else None))


def to_spec(task: NewTask[Any], trace: Mapping[str, str] | None) -> task_pb.TaskSpec:
    """Applies middleware, and validates the task while its transaction can still roll back."""
    spec = task_pb.TaskSpec.FromString(_outgoing.write(task.queue, task.type, task.payload, task.options, trace)[1])
    _check(spec)
    return spec


def _check(spec: task_pb.TaskSpec) -> None:
    if spec.HasField("cache"):
        raise InvalidArgument("cache: is not allowed in an outbox row; pass cache=None", field="cache")
    if len(spec.tags) > 15:
        raise InvalidArgument("tags: must be at most 15, because the row's uid becomes a tag", field="tags")
    for tag in spec.tags:
        _check_size("tags", tag.encode(), 1, 128)
    _check_size("payload", spec.payload, 0, 16 << 20)
    _check_size("key", spec.key.encode(), 0, 256)
    _check_size("group", spec.group.encode(), 0, 256)
    if spec.HasField("unique_key"):
        _check_size("unique_key", spec.unique_key.key.encode(), 1, 256)
    _check_size("content_type", spec.content_type.encode(), 0, 128)
    for name in spec.headers:
        _check_size("headers", name.encode(), 1, 256)
    if spec.HasField("start_within") and spec.HasField("expire_time"):
        raise InvalidArgument("start_within: set start_within or expire_time, not both", field="start_within")
    for field, value in spec.ListFields():
        if field.name in _DURATIONS:
            (low, high), seconds = _DURATIONS[field.name], value.ToNanoseconds() / 1e9
            if not low <= seconds <= high:
                raise InvalidArgument(f"{field.name}: must be {low} to {high:,} s, got {seconds}", field=field.name)


def to_row(spec: task_pb.TaskSpec) -> OutboxRow:
    rest = task_pb.TaskSpec()
    rest.CopyFrom(spec)
    rest.queue, rest.type, rest.payload = "", "", b""
    # Without contentType, the relay assumes JSON. json.dumps writes ASCII, which every connection encoding preserves.
    options = json.dumps({**json_format.MessageToDict(rest), "contentType": spec.content_type}, separators=(",", ":"))
    return OutboxRow(str(uuid.uuid4()), spec.queue, spec.type, spec.payload, options)


def _check_size(field: str, value: bytes, low: int, high: int) -> None:
    if not low <= len(value) <= high:
        raise InvalidArgument(f"{field}: must have {low} to {high:,} bytes, got {len(value):,}", field=field)
