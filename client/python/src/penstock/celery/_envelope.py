"""Converts kombu messages to tasks and back. A body is opaque unless it is plain JSON."""

from __future__ import annotations

import json
import os
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from kombu.utils.json import dumps, loads

from penstock._proto import task_pb2
from penstock.celery._settings import INVALID_IN_NAME, Settings

# Follows the tag with Celery's ID.
REVOKED_TAG = "revoked"
# Ends the unique key of a task that was sent while another with the same Celery ID was waiting.
SHARED_ID_SUFFIX = "/shared"
_HEADER = "celery"
# A task's headers are limited to 8 KiB. Larger metadata precedes the body in the payload.
_HEADER_BYTES = 6 << 10
_PACKED = "application/x-celery-message"
_RUN_TIMEOUT_SECONDS = 30 * 86_400
# Celery does its own retries. Only an expired lease uses an attempt, even if the task was merely prefetched.
_MAX_ATTEMPTS = 100


@dataclass
class Envelope:
    body: bytes
    content_type: str | None
    content_encoding: str | None
    headers: dict[str, Any]
    properties: dict[str, Any]

    def metadata(self) -> str:
        return str(dumps({name: value for name, value in vars(self).items() if name != "body"}))

    def pack(self) -> bytes:
        return self.metadata().encode() + b"\n" + self.body

    def json_body(self) -> Any:
        """None for other serializers and for compressed bodies."""
        try:
            return json.loads(self.body) if self.content_type == "application/json" else None
        except ValueError:
            return None

    def task_fields(self) -> dict[str, Any]:
        """Celery's fields `task`, `id` and `eta`, which version 1 of its protocol has in the body."""
        fields = self.headers if "task" in self.headers else self.json_body()
        return fields if isinstance(fields, dict) and "task" in fields else {}


def new_id() -> str:
    return os.urandom(16).hex()


def tag_of(celery_id: object) -> str:
    return str(celery_id).encode()[:128].decode(errors="ignore")


def unpack(data: bytes) -> Envelope:
    """Raises ValueError if this transport did not write the data."""
    metadata, _, body = data.partition(b"\n")
    return _parse(metadata.decode(), body)


def is_withheld(spec: task_pb2.TaskSpec) -> bool:
    """Whether this transport enqueued the task, and the broker has left out its content."""
    has_our_limits = (spec.retry_policy.max_attempts, spec.run_timeout.seconds) == (_MAX_ATTEMPTS, _RUN_TIMEOUT_SECONDS)
    return has_our_limits and not spec.payload and not spec.headers


def from_spec(spec: task_pb2.TaskSpec) -> Envelope:
    """Raises ValueError if this transport did not enqueue the task."""
    return unpack(spec.payload) if spec.content_type == _PACKED else _parse(spec.headers.get(_HEADER, ""), spec.payload)


def _parse(metadata: str, body: bytes) -> Envelope:
    try:
        fields = loads(metadata)
        properties = {**fields["properties"], "delivery_info": {**fields["properties"]["delivery_info"]}}
        return Envelope(body, fields["content_type"], fields["content_encoding"], {**fields["headers"]}, properties)
    except Exception as error:  # kombu's JSON decoder also calls the application's decoders
        raise ValueError(f"not a Celery message ({error!r}); send it with Celery, or use another queue") from error


def to_spec(envelope: Envelope, queue: str, max_priority: int | None, settings: Settings) -> task_pb2.TaskSpec:
    fields = envelope.task_fields()
    spec = task_pb2.TaskSpec(
        queue=settings.queue_name(queue),
        type=INVALID_IN_NAME.sub("_", str(fields.get("task") or "celery.message"))[:256],
        priority=_priority(int(envelope.properties["priority"]), max_priority, settings.priority_order),
    )
    spec.run_timeout.seconds = _RUN_TIMEOUT_SECONDS
    spec.retry_policy.max_attempts = _MAX_ATTEMPTS
    if fields.get("id"):
        spec.tags.append(tag := tag_of(fields["id"]))
        # Unique keys have an index, in which a revocation finds the task.
        spec.unique_key.key, spec.unique_key.scope = settings.prefix + tag, task_pb2.UNIQUE_SCOPE_WAITING
    if settings.keep_input:
        spec.keep_input = True
    if fields.get("eta"):
        spec.run_time.FromDatetime(datetime.fromisoformat(str(fields["eta"])))  # a naive time is UTC, as in Celery
    if (group := envelope.headers.get(settings.group_header)) is not None:
        spec.group = str(group)
    if len(metadata := envelope.metadata()) > _HEADER_BYTES:
        spec.payload, spec.content_type = envelope.pack(), _PACKED
    else:
        spec.payload, spec.headers[_HEADER] = envelope.body, metadata
        readable_type = None if envelope.headers.get("compression") else envelope.content_type
        spec.content_type = readable_type or "application/octet-stream"
    return spec


def _priority(priority: int, max_priority: int | None, order: str | None) -> int:
    if order == "redis" or (order is None and not max_priority):
        return 9 - min(max(priority, 0), 9)
    highest = max(max_priority or 0, 9)
    return round(min(max(priority, 0), highest) * 9 / highest)
