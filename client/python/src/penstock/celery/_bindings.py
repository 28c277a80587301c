"""The bindings that the broker stores, through which a sender finds the queues of other applications."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, NamedTuple

from penstock.celery._http import BrokerError, Http
from penstock.celery._permissions import is_permitted


class Binding(NamedTuple):
    """Has the broker's names. The exchange is named like its channel."""

    exchange: str
    queue: str
    routing_key: str
    topic: bool = False


def readers_of(channel: str) -> Binding:
    """Tells senders that a fanout exchange has Broadcast queues, which read its channel."""
    return Binding(channel, channel, "#", topic=True)


def may_bind(http: Http, binding: Binding, retry_for: float) -> bool:
    return is_permitted(http, "work", [binding.exchange, binding.queue], retry_for)


def bind(http: Http, binding: Binding, retry_for: float) -> None:
    http.call("BroadcastService/BindQueue", {"binding": binding._asdict()}, retry_for=retry_for)


def unbind(http: Http, binding: Binding, retry_for: float) -> None:
    http.call("BroadcastService/UnbindQueue", {"binding": binding._asdict()}, retry_for=retry_for)


def list_bindings(http: Http, exchange: str, retry_for: float) -> list[Binding]:
    """An empty name selects all exchanges."""
    return [
        Binding(found["exchange"], found["queue"], found.get("routingKey", ""), found.get("topic", False))
        for page in _pages(http, {"exchange": exchange}, retry_for)
        for found in page.get("bindings", ())
    ]


def bound_queues(http: Http, exchange: str, key: str, retry_for: float) -> set[str]:
    queues: set[str] = set()
    for page in _pages(http, {"exchange": exchange, "routingKey": key}, retry_for):
        if page.get("withheld"):
            raise BrokerError(
                f"the routing key {key!r} of {exchange} is bound to a queue for which this sender has no permission, "
                "so nothing was sent; an administrator can find the queue with ListBindings, and then grant submit "
                "(work for the channel of a Broadcast queue) or call UnbindQueue",
                "permission_denied",
            )
        queues.update(found["queue"] for found in page.get("bindings", ()))
    return queues


def _pages(http: Http, request: dict[str, str], retry_for: float) -> Iterator[dict[str, Any]]:
    while True:
        yield (page := http.call("BroadcastService/ListBindings", request, retry_for=retry_for))
        if "nextPageToken" not in page:
            return
        request["pageToken"] = page["nextPageToken"]
