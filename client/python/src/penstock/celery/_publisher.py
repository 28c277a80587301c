"""Sends a message to the queues or the broadcast channel that its exchange selects."""

from __future__ import annotations

import zlib
from contextvars import ContextVar

from celery import _state
from kombu.exceptions import EncodeError

from penstock.celery import _broadcast
from penstock.celery._bindings import bound_queues
from penstock.celery._enqueue import enqueue
from penstock.celery._envelope import Envelope, new_id, to_spec
from penstock.celery._http import BrokerError, Http
from penstock.celery._routing import Routes, is_control, is_result_queue
from penstock.celery._settings import Settings
from penstock.celery._threads import warn_once

_RESULT_RETENTION = 86_400
_CONTROL_RETENTION = 300
# A running task outwaits an outage, since a failed publish would break its chain or lose its retry. With kombu's three
# retries, this stays within the 10 minutes for which the broker remembers a request ID.
_TASK_PUBLISH_TIMEOUT = 120

# The last publish that failed on this thread or greenlet: its headers, its body and destination, and its ID.
_failed: ContextVar[tuple[object, object, str]] = ContextVar("failed_publish", default=(None, None, ""))


def is_in_task() -> bool:
    return vars(_state)["get_current_worker_task"]() is not None


def send_timeout(settings: Settings) -> float:
    return _TASK_PUBLISH_TIMEOUT if is_in_task() else settings.publish_timeout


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
    timeout = send_timeout(settings)

    def broadcast(name: str, retention: int) -> None:
        _broadcast.send(http, settings.channel_name(name), key, envelope, retention, timeout)

    if exchange in routes.event_exchanges:
        _broadcast.event_senders.get(settings).send(settings.channel_name(exchange), key, envelope)
    elif is_control(exchange):
        broadcast(exchange, _CONTROL_RETENTION)
    elif not exchange and is_result_queue(key) and "task" not in envelope.headers:
        try:
            broadcast(_broadcast.RESULTS, _RESULT_RETENTION)
        except BrokerError as error:
            if error.code not in ("invalid_argument", "resource_exhausted") or error.retry_after:
                raise
            # Celery sends this kind of error to the caller in place of the result.
            raise EncodeError(f"cannot send the result: {error}") from error
    else:
        queues, has_readers = _destinations(http, settings, routes, exchange, key) if exchange else ([key], False)
        if not queues and not has_readers:
            if not routes.is_fanout(exchange):
                raise BrokerError(
                    f"no queue is bound to the exchange {exchange!r} with the routing key {key!r}; "
                    "start a worker for the queue, or add the queue to task_queues in the sending application",
                    "not_found",
                )
            if "task" in envelope.headers:
                warn_once(
                    f"No queue is bound to {exchange!r}, so only running Broadcast consumers get its tasks; to store "
                    "them, add a queue of this exchange to task_queues"
                )
        grouped, priority = _inherit_group(envelope, settings.group_header), properties["priority"]
        specs = [to_spec(grouped, queue, routes.priorities.convert(priority, queue), settings) for queue in queues]
        if has_readers or not queues:
            broadcast(exchange, _CONTROL_RETENTION)
        for spec in specs:
            # A retry may find other queues, so the ID must not depend on the position in the list.
            enqueue(http, spec, grouped, f"{publish_id}.{zlib.crc32(spec.queue.encode())}", timeout, is_in_task())


def _destinations(http: Http, settings: Settings, routes: Routes, exchange: str, key: str) -> tuple[list[str], bool]:
    """Returns the queues that are bound to the key, and whether the exchange has Broadcast queues."""
    configured = routes.queues_for(exchange, key)
    own = sorted(queue for queue in configured if not routes.is_subscription(queue, exchange))
    channel = settings.channel_name(exchange)
    stored = bound_queues(http, channel, key, send_timeout(settings))
    others = sorted(stored - {channel, *map(settings.queue_name, own)})
    has_readers = len(own) < len(configured) or (
        channel in stored and routes.exchange_types.get(exchange, "fanout") == "fanout"
    )
    # The other queues come first, because they are the ones for which a sender may lack the submit permission.
    return [queue.removeprefix(settings.queue_name("")) for queue in others] + own, has_readers


def _inherit_group(envelope: Envelope, header: str) -> Envelope:
    """Chains, chords and subtasks stay in the group of the running task that sends them."""
    task = vars(_state)["get_current_worker_task"]()
    if task is None or header in envelope.headers or (group := task.request.get(header)) is None:
        return envelope
    headers = {**envelope.headers, header: group}
    return Envelope(envelope.body, envelope.content_type, envelope.content_encoding, headers, envelope.properties)
