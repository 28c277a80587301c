"""Enqueues a message in a form that the broker's limits allow.

A producer may not read those limits, so it learns them from refusals. An ordinary message costs one call.
"""

from __future__ import annotations

import contextlib

from penstock._proto import task_pb2
from penstock._proto import task_service_pb2 as pb
from penstock.celery._envelope import SHARED_ID_SUFFIX, Envelope, move_to_file, refusal_spec, shrink_headers
from penstock.celery._files import uploaded
from penstock.celery._http import BrokerError, Http
from penstock.celery._threads import log

_MAX_KEY_CONFLICTS = 20
# The highest value of limits.payload.
_MAX_PAYLOAD = 16 << 20


def exceeds(error: BrokerError, *limits: str) -> bool:
    """Whether the broker has refused a request for one of these limits, or a proxy has for its size."""
    if not error.code:
        return "limits.message" in limits and "HTTP 413" in str(error)
    return any(f"({limit})" in str(error) for limit in limits)


def enqueue(
    http: Http, spec: task_pb2.TaskSpec, envelope: Envelope, request_id: str, timeout: float, is_in_task: bool
) -> None:
    request, key = pb.EnqueueRequest(request_id=request_id, task=spec), spec.unique_key.key
    try:
        for conflicts in range(_MAX_KEY_CONFLICTS + 2):
            if not _send_inline_or_as_file(http, request, envelope, timeout).duplicate:
                return
            # Celery lets tasks share an ID. This key is free again at once, but stays in the index for revocations.
            request.task.ClearField("unique_key")
            if conflicts < _MAX_KEY_CONFLICTS:
                request.task.unique_key.key = key + SHARED_ID_SUFFIX
                request.task.unique_key.window.FromMilliseconds(1)
            else:
                log.warning("Too many tasks were sent at once with the ID %s; a revocation may miss this one", key)
            request.request_id = f"{request_id}.{conflicts}"
    except BrokerError as error:
        error.args = (f"cannot enqueue {spec.type} ({len(envelope.body):,} bytes): {error}",)
        if is_in_task and exceeds(error, "limits.file"):
            _record_refusal(http, refusal_spec(spec, str(error)), f"{request_id}.refused")
        raise


def _send_inline_or_as_file(
    http: Http, request: pb.EnqueueRequest, envelope: Envelope, timeout: float
) -> pb.EnqueueResult:
    """Each call uploads anew, because the broker deletes the file of a duplicate."""
    if len(envelope.body) <= _MAX_PAYLOAD and not request.task.files:
        try:
            return _send(http, request, envelope, timeout)
        except BrokerError as error:
            if not exceeds(error, "limits.payload", "limits.message"):
                raise
    with uploaded(http, request.task.queue, envelope.pack(), timeout) as file:
        move_to_file(request.task, file)
        return _send(http, request, envelope, timeout)


def _send(http: Http, request: pb.EnqueueRequest, envelope: Envelope, timeout: float) -> pb.EnqueueResult:
    while True:
        try:
            return pb.EnqueueResponse.FromString(http.call("TaskService/Enqueue", request, retry_for=timeout)).result
        except BrokerError as error:
            if not exceeds(error, "limits.headers") or not shrink_headers(request.task, envelope):
                raise


def _record_refusal(http: Http, spec: task_pb2.TaskSpec, request_id: str) -> None:
    """Leaves a dead task, because the task that sends a chord's body succeeds even if that send fails."""
    with contextlib.suppress(BrokerError):  # the sender still gets the refusal
        http.call("TaskService/Enqueue", pb.EnqueueRequest(request_id=request_id, task=spec))
