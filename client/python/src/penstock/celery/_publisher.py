"""Sends a message to the queues that its exchange selects."""

from __future__ import annotations

import dataclasses
import functools

from celery import _state

from penstock._proto import task_service_pb2 as pb
from penstock.celery._envelope import Envelope, new_id, to_spec
from penstock.celery._http import BrokerError, Http
from penstock.celery._routing import Routes, is_result_queue, unsupported
from penstock.celery._settings import Settings
from penstock.celery._threads import log

# A running task outwaits an outage, since a failed publish would break its chain or lose its retry. With kombu's three
# retries, this stays within the 10 minutes for which the broker remembers a request ID.
_TASK_PUBLISH_TIMEOUT = 120
_PUBLISH_ID = "penstock_publish_id"


def is_in_task() -> bool:
    return vars(_state)["get_current_worker_task"]() is not None


def publish(http: Http, settings: Settings, routes: Routes, envelope: Envelope, exchange: str, key: str) -> None:
    if exchange in routes.event_exchanges:
        # After an exception, Celery would buffer events without limit. Every worker sends heartbeats by default.
        if not key.startswith("worker."):
            _warn_about_events()
        return
    queues = routes.queues_for(exchange, key)
    routes.check_supported(exchange, queues)
    if not exchange and is_result_queue(key) and not envelope.task_fields():
        raise unsupported("the rpc:// result backend")
    if not queues:
        raise BrokerError(
            f"no queue is bound to the exchange {exchange!r} with the routing key {key!r}; "
            "add the queue to task_queues in the sending application",
            "not_found",
        )

    # kombu passes the same properties to each of its retries, so they share this ID.
    publish_id = envelope.properties.setdefault(_PUBLISH_ID, new_id())
    properties = {name: value for name, value in envelope.properties.items() if name != _PUBLISH_ID}
    properties.update(delivery_tag=publish_id, delivery_info={"exchange": exchange, "routing_key": key})
    envelope = dataclasses.replace(envelope, properties=properties)
    timeout = _TASK_PUBLISH_TIMEOUT if is_in_task() else settings.publish_timeout

    for index, queue in enumerate(queues):
        spec = to_spec(envelope, queue, routes.max_priorities.get(queue), settings)
        _enqueue(http, pb.EnqueueRequest(request_id=f"{publish_id}.{index}", task=spec), timeout)


@functools.cache
def _warn_about_events() -> None:
    log.warning("Dropping task events: %s", unsupported("events"))


def _enqueue(http: Http, request: pb.EnqueueRequest, timeout: float) -> None:
    try:
        http.call("TaskService/Enqueue", request, retry_for=timeout)
    except BrokerError as error:
        error.args = (f"cannot enqueue {request.task.type} ({len(request.task.payload):,} bytes): {error}",)
        raise
