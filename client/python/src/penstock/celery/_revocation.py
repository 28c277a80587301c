"""Stores revocations in the broker, where a task may wait for longer than any worker remembers them.

A waiting task is tagged and made due. A worker then discards it in Celery's usual way, with signals and chord handling.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from kombu.utils.functional import maybe_list

from penstock.celery._envelope import REVOKED_TAG, tag_of
from penstock.celery._http import BrokerError, Http
from penstock.celery._lookup import find_tasks
from penstock.celery._settings import Settings
from penstock.celery._threads import log

_WAITING = ("TASK_STATE_SCHEDULED", "TASK_STATE_AVAILABLE", "TASK_STATE_RETRYABLE")


def extend_broadcast(original: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps Control.broadcast. The sender stores the revocation, because no worker may be running."""

    @functools.wraps(original)
    def broadcast(control: Any, command: str, arguments: Any = None, *args: Any, **options: Any) -> Any:
        replies = original(control, command, arguments, *args, **options)
        if command not in ("revoke", "terminate", "revoke_by_stamped_headers"):
            return replies
        with control.app.connection_or_acquire(options.get("connection")) as connection:
            if connection.transport.driver_type != "penstock":
                return replies
            if command == "revoke_by_stamped_headers":
                _warn("the broker finds tasks only by their IDs")
            else:
                store(connection.transport, list(maybe_list((arguments or {}).get("task_id") or [])))
        return replies

    return broadcast


def store(transport: Any, celery_ids: list[str]) -> None:
    unstored: dict[str, list[str]] = {}
    try:
        with transport.http() as http:
            for name in celery_ids:
                if reason := _tag_tasks(http, transport.settings, tag_of(name)):
                    unstored.setdefault(reason, []).append(name)
    except BrokerError as error:
        _warn(str(error))
        return
    for reason, names in unstored.items():
        others = f" (and {len(names) - 1} more)" if len(names) > 1 else ""
        _warn(f"{reason} the task {names[0]}{others}")


def _tag_tasks(http: Http, settings: Settings, tag: str) -> str | None:
    """Returns why the revocation could not be stored, or None."""
    call = functools.partial(http.call, retry_for=settings.publish_timeout)
    tasks = find_tasks(http, settings, tag, settings.publish_timeout)
    if not tasks:
        return "no queue that this caller may read has"
    is_taken = any(task["state"] == "TASK_STATE_RUNNING" for task in tasks)
    for task in tasks:
        if task["state"] not in _WAITING or task["spec"].get("tags", [])[:1] != [tag]:
            continue
        change = {"spec": {"tags": [tag, REVOKED_TAG], "delay": "0s"}, "updateMask": "tags,delay"}
        try:
            call("TaskService/UpdateTask", {"taskId": task["taskId"], **change})
        except BrokerError as error:
            if error.code not in ("not_found", "failed_precondition"):
                raise
            is_taken = True
    return "a worker has already taken" if is_taken else None


def _warn(reason: str) -> None:
    log.warning("The revocation is not stored, and lasts only while running workers remember it: %s", reason)
