"""Tells the prefetcher how many tasks a Celery worker can run at once, and which tasks wait for its pool."""

from __future__ import annotations

import functools
import logging
from typing import Any

from celery.worker import state

from penstock.celery import _request
from penstock.celery._lease import Lease


def attach(consumer: Any) -> None:
    """Call it whenever the worker has a new task consumer."""
    consumer.task_consumer.channel.prefetcher.use_slots(Slots(consumer))


def prepare(consumer: Any) -> None:
    if _disables_prefetch(consumer):
        logging.getLogger("celery.worker.consumer.tasks").addFilter(_is_true_here)


def _disables_prefetch(consumer: Any) -> bool:
    return bool(consumer.app.conf.get("worker_disable_prefetch"))


def _is_true_here(record: logging.LogRecord) -> bool:
    """Celery warns that it ignores the option, which this transport applies."""
    message = str(record.msg)
    return not (message.startswith("worker_disable_prefetch") and "penstock" in message)


class Slots:
    """Any thread may call the methods."""

    def __init__(self, consumer: Any) -> None:
        self.allows_prefetch = not _disables_prefetch(consumer)
        self._consumer = consumer
        self._pool = consumer.pool
        self._call_soon = _request.scheduler_of(consumer, consumer.connection.transport)

    def count(self) -> int:
        if (autoscaler := getattr(self._consumer.controller, "autoscaler", None)) is not None:
            return int(autoscaler.max_concurrency)  # the pool grows only for tasks that it has received
        # In older versions of Celery, a green pool's num_processes counts its running tasks.
        return int(self._pool._pool.size if self._pool.is_green else self._pool.num_processes)

    def has_reached_pool(self, lease: Lease) -> bool:
        """False while Celery holds a received task for its rate_limit or ETA, or leaves it to a custom strategy."""
        return lease.started_at is not None or (
            lease.request is not None and lease.request() in state.reserved_requests
        )

    def forget(self, lease: Lease) -> None:
        """Undoes Celery's bookkeeping for a task that has returned to its queue."""
        if lease.request is not None and (request := lease.request()) is not None:
            self._call_soon(functools.partial(self._forget, request))

    def _forget(self, request: Any) -> None:
        request.penstock_run.drop(request)
        # Otherwise a busy worker could spend every token of a rate_limit on tasks that it then returns.
        if (bucket := self._consumer.task_buckets.get(request.name)) is not None:
            bucket._tokens = bucket.capacity
