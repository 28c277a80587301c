"""Converts Celery's priorities, whose order depends on the broker, to Penstock's, where 9 is the most urgent."""

from __future__ import annotations

from bisect import bisect
from typing import Any

from celery.exceptions import ImproperlyConfigured

from penstock.celery._settings import Settings

_HIGHEST = 9


class Priorities:
    def __init__(self, settings: Settings) -> None:
        self._order = settings.priority_order or ("redis" if settings.priority_steps else None)
        self._steps = settings.priority_steps or range(_HIGHEST + 1)
        # For the queues of other applications.
        self.default_maximum = 0
        self._maximums: dict[str, int] = {}
        self._quorum_queues: set[str] = set()

    def declare_queue(self, queue: str, arguments: dict[str, Any]) -> None:
        if arguments.get("x-max-priority"):
            if self._order is None:
                raise _ambiguous(f"the queue {queue} has a maximum priority")
            self._maximums[queue] = int(arguments["x-max-priority"])
        if arguments.get("x-queue-type") == "quorum":
            self._quorum_queues.add(queue)

    def convert(self, value: Any, queue: str) -> int:
        try:
            priority = max(int(value), 0)
        except TypeError, ValueError:
            priority = 0  # as on Redis
        if self._order == "rabbitmq":
            maximum = max(self._maximums.get(queue, self.default_maximum), _HIGHEST)
            return round(min(priority, maximum) * _HIGHEST / maximum)
        if priority and self._order is None and queue in self._quorum_queues:
            raise _ambiguous(f"a task for the quorum queue {queue} has a priority")
        # As on Redis, a priority below the first step gets the last one.
        step = self._steps[bisect(self._steps, min(priority, _HIGHEST)) - 1]
        return _HIGHEST - min(max(step, 0), _HIGHEST)


def _ambiguous(reason: str) -> ImproperlyConfigured:
    return ImproperlyConfigured(
        f"{reason}, but Redis and RabbitMQ order priorities in opposite ways; set priority_order in "
        "broker_transport_options to 'redis' (0 runs first) or 'rabbitmq' (the highest number runs first)"
    )
