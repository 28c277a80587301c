"""kombu's channel interface, which follows AMQP."""

from __future__ import annotations

import functools
import os
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, NamedTuple

from celery.exceptions import ImproperlyConfigured
from celery.worker import state
from kombu.transport import base

from penstock.celery import _bindings, _lost_results, _revocation
from penstock.celery._broadcast import RESULTS, Subscription, result_queues
from penstock.celery._cancellation import NOTICE_TYPE, Watcher
from penstock.celery._downloads import Downloads, read_message
from penstock.celery._envelope import REVOKED_TAG, Envelope, from_spec, is_in_file, new_id
from penstock.celery._http import BrokerError, BrokerUnavailable
from penstock.celery._lease import Lease
from penstock.celery._message import Message
from penstock.celery._prefetch import Prefetcher
from penstock.celery._publisher import publish, send_timeout
from penstock.celery._routing import apps_of, check_exchange_type, is_control, is_result_queue
from penstock.celery._threads import log, warn_once

if TYPE_CHECKING:
    from penstock.celery._transport import Transport

_RESULT_QUEUES_KEPT = 10_000


class _DeclaredQueue(NamedTuple):
    queue: str
    message_count: int
    consumer_count: int = 0


class _Consumer(NamedTuple):
    queue: str
    no_ack: bool
    callback: Callable[[Message], None]
    subscription: Subscription | None


class Channel(base.StdChannel):
    def __init__(self, transport: Transport, channel_id: int) -> None:
        self.connection: Transport | None = transport
        self.channel_id = channel_id
        self.transport = transport
        self._settings = transport.settings
        self._pid = os.getpid()
        self._consumers: dict[str, _Consumer] = {}
        self._task_consumers: dict[str, _Consumer] = {}  # by the queue's name in the broker
        self._subscriptions: dict[str, Subscription] = {}
        self._watcher: Watcher | None = None
        self._messages: weakref.WeakValueDictionary[str, Message] = weakref.WeakValueDictionary()

    @functools.cached_property
    def prefetcher(self) -> Prefetcher:
        return Prefetcher(self._settings, self.transport.waker.wake)

    @functools.cached_property
    def _downloads(self) -> Downloads:
        return Downloads(self._settings, self.transport.waker.wake)

    def close(self) -> None:
        if self.connection is None:
            return
        self.connection = None
        self.transport.channels.remove(self)
        if self._pid == os.getpid():
            for tag in list(self._consumers):
                self.basic_cancel(tag)
            if self._watcher is not None:
                self._watcher.stop()
            if "_downloads" in vars(self):
                self._downloads.close()
            if "prefetcher" in vars(self):
                self.prefetcher.close()

    def exchange_declare(self, exchange: str, type: str = "direct", passive: bool = False, **_: Any) -> None:
        check_exchange_type(exchange, type)
        if not passive or type != "direct":  # a passive declaration need not state the type
            self.transport.routes.exchange_types[exchange] = type

    def exchange_delete(self, exchange: str, **_: Any) -> None:
        self.transport.routes.bindings.pop(exchange, None)
        self._unbind(self._stored_bindings(self._settings.channel_name(exchange)))

    def prepare_queue_arguments(self, arguments: Any, **options: Any) -> Any:
        return vars(base)["to_rabbitmq_queue_arguments"](arguments, **options)

    def queue_declare(self, queue: str = "", passive: bool = False, **options: Any) -> _DeclaredQueue:
        queue = queue or f"amq.gen-{new_id()}"
        is_temporary = bool(options.get("auto_delete") or options.get("exclusive"))
        if is_temporary and is_result_queue(queue):
            self._subscribe_to_results(queue)
        else:
            self.transport.routes.declare_queue(queue, is_temporary, options.get("arguments"))
        # Celery declares all the time and ignores the count, which requires the read permission.
        return _DeclaredQueue(queue, self._size(queue) if passive else 0)

    def queue_bind(self, queue: str, exchange: str = "", routing_key: str | None = "", **_: Any) -> None:
        routes, key = self.transport.routes, routing_key or ""
        if not routes.is_subscription(queue, exchange):
            binding = routes.stored_form(queue, exchange, key)
            routes.bindings[exchange].add((queue, key))
            if binding is None:
                return
            if self._settings.queue_name(queue) in self._task_consumers:
                self._bind(binding)
            elif binding not in routes.declared and not routes.is_automatic(queue, exchange, key):
                self._bind_if_permitted(binding)
        elif queue not in self._subscriptions:
            self._subscriptions[queue] = self._subscribe(exchange, "#" if routes.is_fanout(exchange) else key)
            if not is_control(exchange) and exchange not in routes.event_exchanges:
                self._bind(_bindings.readers_of(self._settings.channel_name(exchange)))

    def queue_unbind(self, queue: str, exchange: str = "", routing_key: str | None = "", **_: Any) -> None:
        routes, key = self.transport.routes, routing_key or ""
        routes.bindings[exchange].discard((queue, key))
        if exchange and not routes.is_subscription(queue, exchange):
            name = self._settings.queue_name(queue)
            stored = self._stored_bindings(self._settings.channel_name(exchange))
            stored_key = "#" if routes.is_fanout(exchange) else key
            self._unbind([one for one in stored if (one.queue, one.routing_key) == (name, stored_key)])

    def queue_purge(self, queue: str, **_: Any) -> int:
        if (subscription := self._subscription(queue)) is None:
            return int(self._call_for_queue("PurgeQueue", queue).get("purged", 0))
        count = len(subscription.messages)
        subscription.messages.clear()
        return count

    def queue_delete(self, queue: str, if_empty: bool = False, **_: Any) -> None:
        if queue in self._subscriptions:
            self.after_reply_message_received(queue)
            return
        if not if_empty:
            self.queue_purge(queue)
        if self._subscription(queue) is None and not (if_empty and self._size(queue)):
            for bound in self.transport.routes.bindings.values():
                bound.difference_update([pair for pair in bound if pair[0] == queue])
            name = self._settings.queue_name(queue)
            self._unbind([binding for binding in self._stored_bindings("") if binding.queue == name])

    def queue_stats(self, queue: str) -> Any:
        return self._call_for_queue("GetQueue", queue).get("queue", {}).get("stats", {})

    def after_reply_message_received(self, queue: str) -> None:
        self.transport.routes.temporary_queues.discard(queue)
        if (subscription := self._subscriptions.pop(queue, None)) is not None:
            subscription.stop()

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
        return Envelope(data, content_type, content_encoding, {} if headers is None else headers, properties)

    def basic_publish(self, message: Envelope, exchange: str = "", routing_key: str = "", **_: Any) -> None:
        with self.transport.http_for_send() as http:
            publish(http, self._settings, self.transport.routes, message, exchange or "", routing_key or "")
        if is_control(exchange or ""):
            _revocation.on_command(self.transport, exchange, message)

    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, apply_global: bool = False) -> None:
        self.prefetcher.set_limit(prefetch_count)

    def basic_consume(
        self, queue: str, no_ack: bool, callback: Callable[[Message], None], consumer_tag: str, **_: Any
    ) -> None:
        if (subscription := self._subscription(queue)) is None:
            for binding in self.transport.routes.bindings_of(queue):
                self._bind(binding)
        consumer = self._consumers[consumer_tag] = _Consumer(queue, no_ack, callback, subscription)
        if consumer.subscription is not None:
            consumer.subscription.listen(self.transport.waker)
        else:
            self._update_task_consumers()

    def basic_cancel(self, consumer_tag: str) -> None:
        if (consumer := self._consumers.pop(consumer_tag, None)) is None or self._pid != os.getpid():
            return
        if consumer.subscription is not None:
            consumer.subscription.stop()
        else:
            self._update_task_consumers()

    def basic_get(self, queue: str, no_ack: bool = False, **_: Any) -> Message | None:
        with self.transport.http() as http:
            if (subscription := self._subscription(queue)) is not None:
                if not subscription.messages:
                    subscription.read(http, retry_for=self._settings.publish_timeout)
                return self._next_broadcast(subscription)
            leases = self.prefetcher.lease(http, self.prefetcher.request([self._settings.queue_name(queue)], 1))
            return self._message_of(leases[0], no_ack, lambda: read_message(http, leases[0])) if leases else None

    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:
        if (message := self._messages.get(delivery_tag)) is not None:
            message.settle(accepted=True)

    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:
        if (message := self._messages.get(delivery_tag)) is not None:
            message.settle(accepted=False, requeue=requeue)

    def message_to_python(self, message: Message) -> Message:
        return message

    def deliver_broadcast(self) -> bool:
        for consumer in list(self._consumers.values()):
            if consumer.subscription is not None and (message := self._next_broadcast(consumer.subscription)):
                consumer.callback(message)
                return True
        return False

    def deliver_task(self) -> bool:
        if not self._task_consumers:
            return False
        self.prefetcher.poll()
        is_worker = self.prefetcher.keeper.is_worker
        if is_worker and self._watcher is None:
            self._watcher = Watcher(self._settings, lambda: list(self._task_consumers))
        while self.prefetcher.ready:
            lease = self.prefetcher.ready.popleft()
            spec = lease.delivery.spec
            consumer = self._task_consumers.get(spec.queue)
            is_notice = is_worker and spec.type == NOTICE_TYPE
            read = self._downloads.take if is_notice or is_in_file(spec) else None
            if consumer is None or not lease.is_active:
                lease.release()
            elif read is not None and not self._downloads.is_ready(lease, is_notice):
                self.prefetcher.ready.appendleft(lease)
                return False
            elif is_notice:
                self._deliver_cancellation(lease, consumer)
                return True
            elif (message := self._message_of(lease, consumer.no_ack, read)) is not None:
                consumer.callback(message)
                self.prefetcher.on_delivered(lease)
                return True
        return False

    def _deliver_cancellation(self, notice: Lease, consumer: _Consumer) -> None:
        try:
            envelope = self._downloads.take()
        except (BrokerError, ValueError) as error:
            log.warning("Cannot tell Celery about a cancelled task: %s", error)
            notice.fail(type(error).__name__, str(error))
            return
        if envelope is not None and (celery_id := envelope.task_fields().get("id")):
            was_revoked = celery_id in state.revoked
            state.revoked.add(celery_id)
            consumer.callback(Message(self, envelope, None))
            if not was_revoked:  # an operator may run the task again
                state.revoked.discard(celery_id)
        notice.complete()

    def _next_broadcast(self, subscription: Subscription) -> Message | None:
        if not subscription.messages:
            return None
        message = Message(self, subscription.messages.popleft(), None)
        message.put_back = subscription.requeue
        self._messages[str(message.delivery_tag)] = message
        return message

    def _message_of(self, lease: Lease, no_ack: bool, read: Callable[[], Envelope | None] | None) -> Message | None:
        """`read` returns the message, if the delivery may not contain it."""
        try:
            envelope = from_spec(lease.delivery.spec) if read is None else read()
        except BrokerUnavailable:
            lease.release()
            raise
        except (BrokerError, ValueError) as error:
            log.error("Rejecting task %s: %s", lease.delivery.task_id, error)
            lease.fail("invalid message", str(error))
            return None
        if envelope is None or not self.prefetcher.keeper.hand_over(lease):
            return None
        message = self._messages[lease.tag] = Message(self, envelope, lease)
        if REVOKED_TAG in lease.delivery.spec.tags[1:]:
            state.revoked.add(envelope.task_fields().get("id"))
        if no_ack:
            lease.complete()
        return message

    def _update_task_consumers(self) -> None:
        consumers = [consumer for consumer in self._consumers.values() if consumer.subscription is None]
        if self._settings.queue_order_strategy == "sorted":
            consumers.sort(key=lambda consumer: consumer.queue)
        self._task_consumers = {self._settings.queue_name(consumer.queue): consumer for consumer in consumers}
        self.prefetcher.set_queues(list(self._task_consumers))

    def _bind(self, binding: _bindings.Binding) -> None:
        """After a refusal, the queue still gets the tasks of the senders that have it in task_queues."""
        try:
            with self.transport.http() as http:
                _bindings.bind(http, binding, send_timeout(self._settings))
        except BrokerUnavailable:
            raise
        except BrokerError as error:
            if error.retry_after:
                raise BrokerUnavailable(str(error), error.code) from error
            warn_once(
                f"Cannot store the binding of {binding.queue} to {binding.exchange}, so senders need the queue in "
                f"their task_queues: {error}"
            )

    def _bind_if_permitted(self, binding: _bindings.Binding) -> None:
        """Senders declare their queues too, but usually leave storing the bindings to the workers."""
        with self.transport.http_for_send() as http:
            is_permitted = _bindings.may_bind(http, binding, send_timeout(self._settings))
        if is_permitted:
            self._bind(binding)
        self.transport.routes.declared.add(binding)

    def _stored_bindings(self, exchange: str) -> list[_bindings.Binding]:
        with self.transport.http() as http:
            return _bindings.list_bindings(http, exchange, send_timeout(self._settings))

    def _unbind(self, bindings: list[_bindings.Binding]) -> None:
        self.transport.routes.declared.difference_update(bindings)
        with self.transport.http() as http:
            for binding in bindings:
                _bindings.unbind(http, binding, send_timeout(self._settings))

    def _subscription(self, queue: str) -> Subscription | None:
        return self._subscriptions.get(queue) or result_queues.get(self._settings).get(queue)

    def _subscribe(self, exchange: str, pattern: str) -> Subscription:
        with self.transport.http() as http:
            return Subscription(self._settings, http, self._settings.channel_name(exchange), pattern)

    def _subscribe_to_results(self, queue: str) -> None:
        queues = result_queues.get(self._settings)
        if queue not in queues:
            if any(app.conf.result_persistent for app in apps_of(self._settings)):
                raise ImproperlyConfigured(
                    "Penstock keeps rpc:// results in memory; unset result_persistent, or use another result backend"
                )
            queues.setdefault(queue, self._subscribe(RESULTS, queue))
            _lost_results.watch(self._settings)
        queues.move_to_end(queue)
        if len(queues) > _RESULT_QUEUES_KEPT:
            queues.popitem(last=False)

    def _size(self, queue: str) -> int:
        if (subscription := self._subscription(queue)) is not None:
            return len(subscription.messages)
        return int(self.queue_stats(queue).get("available", 0))

    def _call_for_queue(self, method: str, queue: str) -> Any:
        """A queue does not exist before its first task. The response is then empty."""
        try:
            with self.transport.http() as http:
                return http.call(f"AdminService/{method}", {"name": self._settings.queue_name(queue)})
        except BrokerError as error:
            if error.code != "not_found":
                raise
            return {}
