"""Exchanges and bindings. This is what a process knows from its own configuration and declarations."""

from __future__ import annotations

import functools
import re
from collections import defaultdict
from typing import Any

from celery import _state
from celery.utils.nodenames import WORKER_DIRECT_EXCHANGE, worker_direct

from penstock.celery._bindings import Binding
from penstock.celery._http import BrokerError
from penstock.celery._priority import Priorities
from penstock.celery._settings import Settings, settings_of
from penstock.celery._threads import warn_once

_HARMLESS_ARGUMENTS = {"x-max-priority", "x-queue-type", "x-queue-mode"}
_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


def topic_matches(pattern: str, key: str) -> bool:
    return pattern in ("#", key) or _topic_regex(pattern).fullmatch("." + key) is not None


@functools.lru_cache(maxsize=1_024)
def _topic_regex(pattern: str) -> re.Pattern[str]:
    wildcards = {"*": r"\.[^.]*", "#": r"(\..*)?"}
    return re.compile("".join(wildcards.get(word, re.escape("." + word)) for word in pattern.split(".")))


def is_control(exchange: str) -> bool:
    return exchange.endswith(".pidbox")


def check_exchange_type(exchange: str, kind: str) -> None:
    if kind not in ("direct", "topic", "fanout"):
        raise BrokerError(f"exchange {exchange!r}: the type must be direct, topic or fanout, got {kind!r}")


def is_result_queue(queue: str) -> bool:
    """The rpc:// result backend has a queue for each client thread, and names it with a UUID."""
    return _UUID.fullmatch(queue) is not None


def apps_of(settings: Settings) -> list[Any]:
    """The Celery applications in this process that use these brokers."""
    found = []
    for app in list(vars(_state)["_apps"]):
        if app.configured and "penstock" in f"{app.conf.broker_write_url} {app.conf.broker_transport}":
            for other in map(settings_of, (app.connection_for_write(), app.connection_for_read())):
                if (other.addresses, other.prefix) == (settings.addresses, settings.prefix):
                    found.append(app)
                    break
    return found


class Routes:
    def __init__(self, settings: Settings) -> None:
        self.exchange_types: dict[str, str] = {}
        self.event_exchanges = {"celeryev"}
        self.temporary_queues: set[str] = set()
        self.priorities = Priorities(settings)
        # For each exchange, pairs of a queue and its routing key.
        self.bindings: defaultdict[str, set[tuple[str, str]]] = defaultdict(set)
        # kombu declares a temporary queue for every send, but one attempt to store its binding is enough.
        self.declared: set[Binding] = set()
        self._default_exchanges: set[str] = set()
        self._settings = settings
        for app in apps_of(settings):
            self.event_exchanges.add(app.conf.event_exchange)
            if app.conf.task_queue_max_priority:
                self.priorities.default_maximum = int(app.conf.task_queue_max_priority)
            self._default_exchanges.add(app.amqp.default_exchange.name)
            for queue in list(app.amqp.queues.values()):
                self._add_configured(queue)

    def declare_queue(self, queue: str, is_temporary: bool, arguments: dict[str, Any] | None) -> None:
        self.priorities.declare_queue(queue, arguments or {})
        if is_temporary:
            self.temporary_queues.add(queue)
        elif ignored := sorted(set(arguments or ()) - _HARMLESS_ARGUMENTS):
            warn_once(f"Penstock ignores {', '.join(ignored)} of the queue {queue}; see `penstock queue update --help`")

    def stored_form(self, queue: str, exchange: str, key: str) -> Binding | None:
        """None if senders find the queue by its name."""
        if not exchange or queue == _direct_queue(exchange, key):
            return None
        kind = self.exchange_types.get(exchange)
        if kind is None and {"*", "#"} & set(key.split(".")):
            raise BrokerError(f"cannot tell whether {key!r} is a pattern; declare the exchange {exchange!r} first")
        names = self._settings.channel_name(exchange), self._settings.queue_name(queue)
        return Binding(*names, "#" if kind == "fanout" else key, topic=kind in ("topic", "fanout"))

    def bindings_of(self, queue: str) -> list[Binding]:
        pairs = [(exchange, key) for exchange, bound in self.bindings.items() for name, key in bound if name == queue]
        return list(filter(None, (self.stored_form(queue, exchange, key) for exchange, key in pairs)))

    def is_automatic(self, queue: str, exchange: str, key: str) -> bool:
        """Whether Celery gives this binding to a queue that asks for none. Its tasks bypass the exchange."""
        is_direct = self.exchange_types.get(exchange) == "direct"
        return is_direct and key == exchange and (exchange == queue or exchange in self._default_exchanges)

    def is_fanout(self, exchange: str) -> bool:
        return self.exchange_types.get(exchange) == "fanout"

    def is_subscription(self, queue: str, exchange: str) -> bool:
        """Whether the queue listens to a broadcast channel, instead of being a queue in the broker."""
        if is_control(exchange) or exchange in self.event_exchanges:
            return True
        return self.is_fanout(exchange) and queue in self.temporary_queues

    def queues_for(self, exchange: str, key: str) -> set[str]:
        check_exchange_type(exchange, kind := self.exchange_types.get(exchange, "direct"))
        queues = {
            queue
            for queue, pattern in self.bindings[exchange]
            if kind == "fanout" or pattern == key or (kind == "topic" and topic_matches(pattern, key))
        }
        return queues | {direct} if (direct := _direct_queue(exchange, key)) else queues

    def _add_configured(self, queue: Any) -> None:
        arguments = {"x-max-priority": queue.max_priority, **(queue.queue_arguments or {})}
        self.declare_queue(queue.name, queue.auto_delete or queue.exclusive, arguments)
        for binding in (queue, *queue.bindings):
            if binding.exchange is not None and (exchange := binding.exchange.name):
                self.exchange_types[exchange] = binding.exchange.type
                self.bindings[exchange].add((queue.name, binding.routing_key or ""))


def _direct_queue(exchange: str, key: str) -> str | None:
    """The queue of `worker_direct`. Storing its binding would leave one behind for every host name."""
    return str(worker_direct(key).name) if key and exchange == WORKER_DIRECT_EXCHANGE.name else None
