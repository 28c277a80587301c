"""Sends a message to the queues or the broadcast channel that its exchange selects."""

from __future__ import annotations

from contextvars import ContextVar

from celery import _state
from kombu.exceptions import EncodeError

from penstock._proto import task_service_pb2 as pb
from penstock.celery import _broadcast
from penstock.celery._envelope import SHARED_ID_SUFFIX, Envelope, new_id, to_spec
from penstock.celery._http import BrokerError, Http
from penstock.celery._routing import Routes, is_control, is_result_queue
from penstock.celery._settings import Settings
from penstock.celery._threads import log, warn_once

_RESULT_RETENTION = 86_400
_CONTROL_RETENTION = 300
# A running task outwaits an outage, since a failed publish would break its chain or lose its retry. With kombu's three
# retries, this stays within the 10 minutes for which the broker remembers a request ID.
_TASK_PUBLISH_TIMEOUT = 120
_MAX_KEY_CONFLICTS = 20

# The last publish that failed on this thread or greenlet: its headers, its body and destination, and its ID.
_failed: ContextVar[tuple[object, object, str]] = ContextVar("failed_publish", default=(None, None, ""))


def is_in_task() -> bool:
    return vars(_state)["get_current_worker_task"]() is not None


def publish(http: Http, settings: Settings, routes: Routes, envelope: Envelope, exchange: str, key: str) -> None:
    """The retries of kombu and Celery pass the same headers object again. They keep their ID, to be deduplicated."""
    content = (envelope.body, exchange, key)
    failed_headers, failed_content, publish_id = _failed.get()
    if failed_headers is envelope.headers and failed_content == content:
        _failed.set((None, None, ""))
    else:
        publish_id = new_id()
    try:
        _route(http, settings, routes, envelope, exchange, key, publish_id)
    except BrokerError:
        _failed.set((envelope.headers, content, publish_id))
        raise


def _route(
    http: Http, settings: Settings, routes: Routes, envelope: Envelope, exchange: str, key: str, publish_id: str
) -> None:
    properties = dict(envelope.properties)
    properties.update(delivery_tag=publish_id, delivery_info={"exchange": exchange, "routing_key": key})
    envelope = Envelope(envelope.body, envelope.content_type, envelope.content_encoding, envelope.headers, properties)
    timeout = _TASK_PUBLISH_TIMEOUT if is_in_task() else settings.publish_timeout

    def broadcast(name: str, retention: int) -> None:
        _broadcast.publish(http, settings.channel_name(name), [_broadcast.encode(key, envelope)], retention, timeout)

    if exchange in routes.event_exchanges:
        _broadcast.event_senders.get(settings).send(settings.channel_name(exchange), _broadcast.encode(key, envelope))
    elif is_control(exchange):
        broadcast(exchange, _CONTROL_RETENTION)
    elif not exchange and is_result_queue(key) and "task" not in envelope.headers:
        try:
            broadcast(_broadcast.RESULTS, _RESULT_RETENTION)
        except BrokerError as error:
            if error.code not in ("invalid_argument", "resource_exhausted") or error.retry_after:
                raise
            # Celery sends this kind of error to the caller in place of the result.
            raise EncodeError(f"cannot send the result ({len(envelope.body):,} bytes): {error}") from error
    else:
        queues = routes.queues_for(exchange, key)
        stored = [queue for queue in queues if not routes.is_subscription(queue, exchange)]
        if routes.is_fanout(exchange) and (not queues or stored != queues):
            if not queues and "task" in envelope.headers:
                warn_once(f"No queue in task_queues is bound to {exchange!r}, so only Broadcast queues get its tasks")
            broadcast(exchange, _CONTROL_RETENTION)
        elif not queues:
            raise BrokerError(
                f"no queue is bound to the exchange {exchange!r} with the routing key {key!r}; "
                "add the queue to task_queues in the sending application",
                "not_found",
            )
        envelope = _inherit_group(envelope, settings.group_header)
        for index, queue in enumerate(stored):
            spec = to_spec(envelope, queue, routes.max_priorities.get(queue), settings)
            _enqueue(http, pb.EnqueueRequest(request_id=f"{publish_id}.{index}", task=spec), timeout)


def _inherit_group(envelope: Envelope, header: str) -> Envelope:
    """Chains, chords and subtasks stay in the group of the running task that sends them."""
    task = vars(_state)["get_current_worker_task"]()
    if task is None or header in envelope.headers or (group := task.request.get(header)) is None:
        return envelope
    headers = {**envelope.headers, header: group}
    return Envelope(envelope.body, envelope.content_type, envelope.content_encoding, headers, envelope.properties)


def _enqueue(http: Http, request: pb.EnqueueRequest, timeout: float) -> None:
    request_id, key = request.request_id, request.task.unique_key.key
    try:
        for conflicts in range(_MAX_KEY_CONFLICTS + 2):
            response = pb.EnqueueResponse.FromString(http.call("TaskService/Enqueue", request, retry_for=timeout))
            if not response.result.duplicate:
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
        error.args = (f"cannot enqueue {request.task.type} ({len(request.task.payload):,} bytes): {error}",)
        raise
