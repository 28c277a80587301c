"""Stores revocations in the broker, where a task may wait for longer than any worker remembers them.

A waiting task is tagged and made due. A worker then discards it in Celery's usual way, with signals and chord handling.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any

from kombu.utils.functional import maybe_list

from penstock.celery._envelope import REVOKED_TAG, tag_of
from penstock.celery._http import BrokerError, Http
from penstock.celery._lookup import find_tasks
from penstock.celery._settings import Settings
from penstock.celery._threads import log

_WAITING = ("TASK_STATE_SCHEDULED", "TASK_STATE_AVAILABLE", "TASK_STATE_RETRYABLE")

_is_failing_chord = ContextVar("is_failing_chord", default=False)


def extend_broadcast(original: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps Control.broadcast. The sender stores the revocation, because no worker may be running."""

    @functools.wraps(original)
    def broadcast(control: Any, command: str, arguments: Any = None, *args: Any, **options: Any) -> Any:
        if command == "revoke" and _is_failing_chord.get() and _are_unsent(control.app, arguments["task_id"]):
            return None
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


def extend_chord_error(original: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps Backend._handle_group_chord_error, which revokes a chord's body and then fails it with the header's error.

    Workers of Celery 5.6 would record the revocation instead of that error, so a body that was not sent is not revoked.
    """

    @functools.wraps(original)
    def handle(*args: Any, **options: Any) -> Any:
        token = _is_failing_chord.set(True)
        try:
            return original(*args, **options)
        finally:
            _is_failing_chord.reset(token)

    return handle


def _are_unsent(app: Any, celery_ids: Any) -> bool:
    with app.connection_or_acquire() as connection:
        transport = connection.transport
        if transport.driver_type != "penstock":
            return False
        try:
            with transport.http() as http:
                return not any(find_tasks(http, transport.settings, tag_of(name)) for name in maybe_list(celery_ids))
        except BrokerError:
            return False  # the revocation goes ahead, and reports the error if it persists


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
