"""Raises an error for an rpc:// result that the broker has dropped, instead of leaving it pending forever.

A result is lost if its channel has had a gap, its task has ended, and the rest of the channel does not contain it.
"""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable, Iterator
from typing import Any

from celery import states
from celery.backends.rpc import RPCBackend
from celery.result import ResultSet

from penstock._clock import monotonic
from penstock.celery._broadcast import result_queues
from penstock.celery._cancellation import awaits_notice
from penstock.celery._envelope import tag_of
from penstock.celery._http import BrokerError, BrokerUnavailable, Http
from penstock.celery._lookup import find_tasks
from penstock.celery._routing import apps_of
from penstock.celery._settings import Settings
from penstock.celery._threads import warn_once

_CHECK_INTERVAL = 1
_COMPLETED, _DEAD, _CANCELLED = "TASK_STATE_COMPLETED", "TASK_STATE_DEAD", "TASK_STATE_CANCELLED"


def watch(settings: Settings) -> None:
    """Extends this thread's rpc:// backends of the applications that use these brokers."""
    for app in apps_of(settings):
        backend: Any = app._backend
        if isinstance(app._backend, RPCBackend) and "get_task_meta" not in vars(backend):
            backend._wait_for_pending = _extend_wait(backend, backend._wait_for_pending)
            backend.get_task_meta = _extend_poll(backend, backend.get_task_meta)


def _extend_wait(backend: Any, original: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps RPCBackend._wait_for_pending, which serves `get` and `join`."""

    @functools.wraps(original)
    def wait(result: Any, timeout: Any = None, on_interval: Any = None, **options: Any) -> Any:
        next_check = monotonic() + _CHECK_INTERVAL

        def check() -> None:
            nonlocal next_check
            if on_interval:
                on_interval()
            # A group needs all its results, so the first missing one is enough.
            if monotonic() >= next_check and (first := next(_missing(result), None)) is not None:
                error = _loss_of(backend, [node.id for node in (first, *first._parents())])
                if error is not None and not first._cache:  # another greenlet may have received it
                    raise error
                next_check = monotonic() + _CHECK_INTERVAL

        return original(result, timeout=timeout, on_interval=check, **options)

    return wait


def _extend_poll(backend: Any, original: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps RPCBackend.get_task_meta, which serves `ready` and `state`."""

    @functools.wraps(original)
    def get_task_meta(task_id: str, *args: Any, **options: Any) -> Any:
        meta = original(task_id, *args, **options)
        if meta["status"] not in states.READY_STATES and (error := _loss_of(backend, [task_id])) is not None:
            raise error
        return meta

    return get_task_meta


def _missing(result: Any) -> Iterator[Any]:
    if isinstance(result, ResultSet):
        for member in result.results or ():
            yield from _missing(member)
    elif not result._cache:
        yield result


def _loss_of(backend: Any, chain: list[str]) -> BrokerError | None:
    """`chain` has the ID of the awaited task, followed by those of its predecessors."""
    subscription = next((queues[backend.oid] for queues in result_queues.all() if backend.oid in queues), None)
    if subscription is None or not subscription.has_gap:
        return None
    try:
        with contextlib.closing(Http(subscription.settings)) as http:
            task = _ended_task(http, subscription.settings, chain)
            if task is None:
                return None
            if not subscription.is_drained(http) or backend._pending_messages.get(chain[0]):
                return None
    except BrokerUnavailable:
        return None  # the next check tries again
    except BrokerError as error:
        warn_once(f"Cannot check whether rpc:// results were lost: {error}")
        return None
    return BrokerError(
        f"the rpc:// result of {chain[0]} was lost, because the broker restarted or dropped unread results; "
        f"`penstock task get {task['taskId']}` shows how the task ended",
        "data_loss",
    )


def _has_result(http: Http, task: dict[str, Any]) -> bool:
    """A task that has replaced itself has none."""
    return "resultContentType" in http.call("TaskService/GetTask", {"taskId": task["taskId"]})["task"]


def _ended_task(http: Http, settings: Settings, chain: list[str]) -> dict[str, Any] | None:
    """Returns the task that has sent the result, if any has."""
    for celery_id in chain:
        if not (tasks := find_tasks(http, settings, tag_of(celery_id))):
            continue
        if any(task["state"] not in (_COMPLETED, _DEAD, _CANCELLED) for task in tasks):
            return None
        newest = tasks[0]
        if newest["state"] == _COMPLETED:
            return newest if celery_id == chain[0] and _has_result(http, newest) else None
        return None if newest["state"] == _CANCELLED and awaits_notice(http, newest) else newest
    return None
