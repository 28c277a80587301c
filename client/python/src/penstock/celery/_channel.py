"""kombu's channel interface, which follows AMQP."""

from __future__ import annotations

import functools
import os
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple

from kombu.transport import base

from penstock.celery._envelope import Envelope, from_spec, is_withheld, new_id
from penstock.celery._http import BrokerError
from penstock.celery._lease import Lease
from penstock.celery._message import Message
from penstock.celery._prefetch import Prefetcher
from penstock.celery._publisher import publish
from penstock.celery._routing import is_result_queue, unsupported
from penstock.celery._threads import log

if TYPE_CHECKING:
    from penstock.celery._transport import Transport


class _DeclaredQueue(NamedTuple):
    queue: str
    message_count: int
    consumer_count: int = 0


class _Consumer(NamedTuple):
    queue: str
    no_ack: bool
    callback: Callable[[Message], None]


class Channel(base.StdChannel):
    def __init__(self, transport: Transport, channel_id: int) -> None:
        self.connection: Transport | None = transport
        self.channel_id = channel_id
        self.transport = transport
        self._settings = transport.settings
        self._pid = os.getpid()
        self._consumers: dict[str, _Consumer] = {}
        self._task_consumers: dict[str, _Consumer] = {}  # by the queue's name in the broker
        self._messages: weakref.WeakValueDictionary[str, Message] = weakref.WeakValueDictionary()

    @functools.cached_property
    def _prefetcher(self) -> Prefetcher:
        return Prefetcher(self._settings, self.transport.waker.wake)

    def close(self) -> None:
        if self.connection is None:
            return
        self.connection = None
        self.transport.channels.remove(self)
        if self._pid == os.getpid():
            for tag in list(self._consumers):
                self.basic_cancel(tag)
            if "_prefetcher" in vars(self):
                self._prefetcher.close()

    def exchange_declare(self, exchange: str, type: str = "direct", **_: Any) -> None:
        if type not in ("direct", "topic", "fanout"):
            raise BrokerError(f"exchange {exchange!r}: the type must be direct, topic or fanout, got {type!r}")
        self.transport.routes.exchange_types[exchange] = type

    def exchange_delete(self, exchange: str, **_: Any) -> None:
        self.transport.routes.bindings.pop(exchange, None)

    def prepare_queue_arguments(self, arguments: Any, **options: Any) -> Any:
        return {"x-max-priority": options.get("max_priority"), **arguments}

    def queue_declare(self, queue: str = "", passive: bool = False, **options: Any) -> _DeclaredQueue:
        queue = queue or f"amq.gen-{new_id()}"
        is_temporary = bool(options.get("auto_delete") or options.get("exclusive"))
        if is_temporary and is_result_queue(queue):
            raise unsupported("the rpc:// result backend")
        self.transport.routes.declare_queue(queue, is_temporary, options.get("arguments"))
        # Celery declares all the time and ignores the count, which requires the read permission.
        return _DeclaredQueue(queue, self._size(queue) if passive else 0)

    def queue_bind(self, queue: str, exchange: str = "", routing_key: str = "", **_: Any) -> None:
        self.transport.routes.check_supported(exchange, [queue])
        self.transport.routes.bindings[exchange].add((queue, routing_key))

    def queue_unbind(self, queue: str, exchange: str = "", routing_key: str = "", **_: Any) -> None:
        self.transport.routes.bindings[exchange].discard((queue, routing_key))

    def queue_purge(self, queue: str, **_: Any) -> int:
        return int(self._call_for_queue("PurgeQueue", queue).get("purged", 0))

    def queue_delete(self, queue: str, if_empty: bool = False, **_: Any) -> None:
        if not if_empty:
            self.queue_purge(queue)

    def prepare_message(
        self,
        body: str | bytes,
        priority: int | None = None,
        content_type: str | None = None,
        content_encoding: str | None = None,
        headers: dict[str, Any] | None = None,
        properties: dict[str, Any] | None = None,
    ) -> Envelope:
        properties = {} if properties is None else properties
        properties["priority"] = priority or 0
        data = body.encode() if isinstance(body, str) else bytes(body)
        return Envelope(data, content_type, content_encoding, headers or {}, properties)

    def basic_publish(self, message: Envelope, exchange: str = "", routing_key: str = "", **_: Any) -> None:
        with self.transport.http() as http:
            publish(http, self._settings, self.transport.routes, message, exchange or "", routing_key or "")

    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, apply_global: bool = False) -> None:
        self._prefetcher.set_limit(prefetch_count)

    def basic_consume(
        self, queue: str, no_ack: bool, callback: Callable[[Message], None], consumer_tag: str, **_: Any
    ) -> None:
        self._consumers[consumer_tag] = _Consumer(queue, no_ack, callback)
        self._update_task_consumers()

    def basic_cancel(self, consumer_tag: str) -> None:
        if self._consumers.pop(consumer_tag, None) is not None and self._pid == os.getpid():
            self._update_task_consumers()

    def basic_get(self, queue: str, no_ack: bool = False, **_: Any) -> Message | None:
        with self.transport.http() as http:
            leases = self._prefetcher.lease(http, self._prefetcher.request([self._settings.queue_name(queue)], 1))
        return self._message_of(leases[0], no_ack) if leases else None

    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:
        if (message := self._messages.get(delivery_tag)) is not None:
            message.settle(accepted=True)

    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:
        if (message := self._messages.get(delivery_tag)) is not None:
            message.settle(accepted=False, requeue=requeue)

    def message_to_python(self, message: Message) -> Message:
        return message

    def deliver_task(self) -> bool:
        if not self._task_consumers:
            return False
        self._prefetcher.poll()
        while self._prefetcher.ready:
            lease = self._prefetcher.ready.popleft()
            consumer = self._task_consumers.get(lease.delivery.spec.queue)
            if consumer is None or not lease.is_active:
                lease.release()
            elif (message := self._message_of(lease, consumer.no_ack)) is not None:
                consumer.callback(message)
                return True
        return False

    def _message_of(self, lease: Lease, no_ack: bool) -> Message | None:
        if is_withheld(lease.delivery.spec):  # by a broker before storage format 6
            lease.release()
            problem = f"the worker lacks the read-payloads permission for the queue {lease.delivery.spec.queue}"
            raise BrokerError(problem, "permission_denied")
        try:
            envelope = from_spec(lease.delivery.spec)
        except ValueError as error:
            log.error("Rejecting task %s: %s", lease.delivery.task_id, error)
            lease.fail("invalid message", str(error))
            return None
        message = self._messages[lease.tag] = Message(self, envelope, lease)
        lease.can_withdraw = False
        if no_ack:
            lease.complete()
        return message

    def _update_task_consumers(self) -> None:
        consumers = self._consumers.values()
        self._task_consumers = {self._settings.queue_name(consumer.queue): consumer for consumer in consumers}
        self._prefetcher.set_queues(list(self._task_consumers))

    def _size(self, queue: str) -> int:
        return int(self._call_for_queue("GetQueue", queue).get("queue", {}).get("stats", {}).get("available", 0))

    def _call_for_queue(self, method: str, queue: str) -> Any:
        """A queue does not exist before its first task. The response is then empty."""
        try:
            with self.transport.http() as http:
                return http.call(f"AdminService/{method}", {"name": self._settings.queue_name(queue)})
        except BrokerError as error:
            if error.code != "not_found":
                raise
            return {}
