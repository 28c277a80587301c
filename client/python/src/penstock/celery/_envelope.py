"""Converts kombu messages to tasks and back. A body is opaque unless it is plain JSON."""

from __future__ import annotations

import json
import os
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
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
_REFUSAL = "text/x-celery-refusal"
# What the dashboard shows of metadata that does not fit in the header.
_SUMMARY_FIELDS = ("task", "shadow", "id", "retries", "argsrepr", "kwargsrepr")
_SUMMARY_CHARACTERS = 200
# A message in a file requires these labels, so it waits for a worker whose library can download it.
WORKER_LABELS = {"celery-files": "yes"}
# A worker whose clock is behind must still see that a task has expired.
_EXPIRY_MARGIN = timedelta(seconds=5)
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


def parse_time(text: object) -> datetime:
    """A naive time is UTC, as in Celery."""
    time = datetime.fromisoformat(str(text))
    return time.replace(tzinfo=time.tzinfo or UTC)


def tag_of(celery_id: object) -> str:
    return str(celery_id).encode()[:128].decode(errors="ignore")


def unpack(data: bytes) -> Envelope:
    """Raises ValueError if this transport did not write the data."""
    metadata, _, body = data.partition(b"\n")
    return _parse(metadata.decode(), body)


def is_in_file(spec: task_pb2.TaskSpec) -> bool:
    return spec.content_type == _PACKED and bool(spec.files)


def from_spec(spec: task_pb2.TaskSpec) -> Envelope:
    """Raises ValueError if the task has no message. Of a message in a file, returns only what the task shows."""
    if spec.content_type == _PACKED:
        return _outline(spec) if spec.files else unpack(spec.payload)
    if spec.content_type == _REFUSAL:
        raise ValueError(spec.payload.decode(errors="replace"))
    return _parse(spec.headers.get(_HEADER, ""), spec.payload)


def _outline(spec: task_pb2.TaskSpec) -> Envelope:
    eta = spec.run_time.ToDatetime(UTC).isoformat() if spec.HasField("run_time") else None
    headers = {"task": spec.type, "id": next(iter(spec.tags), None), "eta": eta}
    if _HEADER not in spec.headers:
        return Envelope(b"", None, None, headers, {"delivery_info": {}})
    shown = _parse(spec.headers[_HEADER], b"")
    return Envelope(b"", None, None, headers | shown.headers, shown.properties)


def _parse(metadata: str, body: bytes) -> Envelope:
    try:
        fields = loads(metadata)
        properties = {**fields["properties"], "delivery_info": {**fields["properties"]["delivery_info"]}}
        return Envelope(body, fields["content_type"], fields["content_encoding"], {**fields["headers"]}, properties)
    except Exception as error:  # kombu's JSON decoder also calls the application's decoders
        raise ValueError(f"not a Celery message ({error!r}); send it with Celery, or use another queue") from error


def to_spec(envelope: Envelope, queue: str, priority: int, settings: Settings) -> task_pb2.TaskSpec:
    fields = envelope.task_fields()
    spec = task_pb2.TaskSpec(
        queue=settings.queue_name(queue),
        type=INVALID_IN_NAME.sub("_", str(fields.get("task") or "celery.message"))[:256],
        priority=priority,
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
        due = parse_time(fields["eta"])
        if fields.get("expires"):  # the callers of a task that will never run should not wait for its ETA
            due = min(due - _EXPIRY_MARGIN, parse_time(fields["expires"])) + _EXPIRY_MARGIN
        spec.run_time.FromDatetime(due)
    if (group := envelope.headers.get(settings.group_header)) is not None:
        spec.group = str(group)
    if len(metadata := envelope.metadata()) > _HEADER_BYTES:
        _pack_into(spec, envelope)
    else:
        spec.payload, spec.headers[_HEADER] = envelope.body, metadata
        readable_type = None if envelope.headers.get("compression") else envelope.content_type
        spec.content_type = readable_type or "application/octet-stream"
    return spec


def shrink_headers(spec: task_pb2.TaskSpec, envelope: Envelope) -> bool:
    """Replaces the metadata in the header with a summary, or removes the summary. False: there is no header."""
    if _HEADER not in spec.headers:
        return False
    if spec.content_type == _PACKED:
        del spec.headers[_HEADER]
    else:
        _pack_into(spec, envelope)
    return True


def move_to_file(spec: task_pb2.TaskSpec, file: task_pb2.TaskFile) -> None:
    """`file` has the packed message."""
    spec.payload, spec.content_type = b"", _PACKED
    del spec.files[:]
    spec.files.append(file)
    spec.worker_labels.update(WORKER_LABELS)


def refusal_spec(spec: task_pb2.TaskSpec, reason: str) -> task_pb2.TaskSpec:
    """A task that a worker makes dead with the reason why `spec` was not enqueued."""
    text = f"the message {' '.join(spec.tags)} was not sent: {reason}"
    return task_pb2.TaskSpec(queue=spec.queue, type=spec.type, payload=text.encode(), content_type=_REFUSAL, priority=9)


def _pack_into(spec: task_pb2.TaskSpec, envelope: Envelope) -> None:
    headers = {name: _abbreviate(envelope.headers[name]) for name in _SUMMARY_FIELDS if name in envelope.headers}
    properties = {name: envelope.properties.get(name) for name in ("delivery_info", "priority")}
    spec.headers[_HEADER] = Envelope(b"", None, None, headers, properties).metadata()
    spec.payload, spec.content_type = envelope.pack(), _PACKED


def _abbreviate(value: object) -> object:
    text = str(value)
    return value if len(text) <= _SUMMARY_CHARACTERS else text[:_SUMMARY_CHARACTERS] + "..."
