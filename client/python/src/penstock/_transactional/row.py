"""Converts a task to a row of the outbox table."""

from __future__ import annotations

import json
import secrets
import uuid
from typing import Any, NamedTuple

from google.protobuf import json_format

from penstock import _tracing
from penstock._clock import wall_time
from penstock._modes.mode import BLOCKING, block_on
from penstock._new_task import NewTask, require_new_task
from penstock._proto import task_pb2 as task_pb
from penstock._transactional.check import check_row
from penstock._transactional.prepared import prepare, upload


class OutboxRow(NamedTuple):
    """The values for the outbox columns of the same names."""

    uid: str
    queue: str
    type: str
    payload: bytes
    options: str


def outbox_row(task: NewTask[Any]) -> OutboxRow:
    """The row that `enqueue_in` would insert, for other drivers. It uploads the task's files."""
    prepared = prepare(require_new_task(task), _tracing.current_headers() if _tracing.enabled else None)
    check_row(prepared.spec)
    block_on(upload(prepared, BLOCKING))
    return to_row(prepared.spec)


def to_row(spec: task_pb.TaskSpec) -> OutboxRow:
    rest = task_pb.TaskSpec()
    rest.CopyFrom(spec)
    rest.queue, rest.type, rest.payload = "", "", b""
    # Without contentType, the relay assumes JSON. json.dumps writes ASCII, which every connection encoding preserves.
    options = json.dumps({**json_format.MessageToDict(rest), "contentType": spec.content_type}, separators=(",", ":"))
    return OutboxRow(_new_uid(), spec.queue, spec.type, spec.payload, options)


def _new_uid() -> str:
    """A UUID of version 7, which starts with the time in milliseconds."""
    time = int(wall_time() * 1000)
    return str(uuid.UUID(int=time << 80 | 0x7 << 76 | secrets.randbits(12) << 64 | 0b10 << 62 | secrets.randbits(62)))
