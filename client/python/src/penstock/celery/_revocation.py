"""Stores revocations in the broker, where a task may wait for longer than any worker remembers them.

A waiting task is tagged and made due. A worker then discards it in Celery's usual way, with signals and chord handling.
"""

from __future__ import annotations

import functools
from typing import Any

from kombu.exceptions import DecodeError
from kombu.serialization import loads
from kombu.utils.functional import maybe_list

from penstock.celery._envelope import REVOKED_TAG, Envelope, tag_of
from penstock.celery._http import BrokerError, Http
from penstock.celery._lookup import find_tasks
from penstock.celery._role import is_in_worker
from penstock.celery._settings import Settings
from penstock.celery._threads import log, warn_once

_WAITING = ("TASK_STATE_SCHEDULED", "TASK_STATE_AVAILABLE", "TASK_STATE_RETRYABLE")


def on_command(transport: Any, exchange: str, message: Envelope) -> None:
    """Follows the publication of a control message. The sender stores a revocation, as no worker may be running."""
    if exchange.startswith("reply."):
        return
    try:
        # This process has just serialized the message, so any format is safe.
        command = loads(message.body, message.content_type or "", message.content_encoding or "", force=True)
    except DecodeError as error:
        warn_once(f"Revocations are not stored, because the sender cannot read its own commands: {error}")
        return
    method = command.get("method") if isinstance(command, dict) else None
    if method == "revoke_by_stamped_headers":
        _warn("the broker finds tasks only by their IDs")
    elif method in ("revoke", "terminate"):
        store(transport, list(maybe_list((command.get("arguments") or {}).get("task_id") or [])))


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
        # When a chord fails, the worker revokes its body, which was never sent.
        return None if is_in_worker() else "no queue that this caller may read has"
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
