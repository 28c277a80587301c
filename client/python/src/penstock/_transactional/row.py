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
from penstock._transactional.check import check_row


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
    spec = task_pb.TaskSpec.FromString(_outgoing.write(task.queue, task.type, task.payload, task.options, trace)[2])
    check_row(spec)
    return spec


def to_row(spec: task_pb.TaskSpec) -> OutboxRow:
    rest = task_pb.TaskSpec()
    rest.CopyFrom(spec)
    rest.queue, rest.type, rest.payload = "", "", b""
    # Without contentType, the relay assumes JSON. json.dumps writes ASCII, which every connection encoding preserves.
    options = json.dumps({**json_format.MessageToDict(rest), "contentType": spec.content_type}, separators=(",", ":"))
    return OutboxRow(str(uuid.uuid4()), spec.queue, spec.type, spec.payload, options)
