"""Avoids a false warning when a chord whose body is a group fails.

Celery fails the body with the header's error and revokes it. Revoking an unknown task logs that the revocation is not
stored, so a body that was not sent is not revoked.
"""

from __future__ import annotations

import functools
from collections.abc import Callable
from contextvars import ContextVar
from fnmatch import fnmatchcase
from typing import Any

from celery.backends.base import Backend
from celery.result import GroupResult, ResultSet

from penstock.celery._envelope import tag_of
from penstock.celery._http import BrokerError, Http
from penstock.celery._lookup import find_tasks

_failing_body: ContextVar[Any] = ContextVar("failing_body", default=None)


def install() -> None:
    backend: Any = Backend
    backend._handle_group_chord_error = _extend_error_handler(backend._handle_group_chord_error)
    GroupResult.revoke = _extend_revoke(GroupResult.revoke)  # type: ignore[method-assign]


def _extend_error_handler(original: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(original)
    def handle(self: Any, group_callback: Any, *args: Any, **options: Any) -> Any:
        token = _failing_body.set(group_callback)
        try:
            return original(self, group_callback, *args, **options)
        finally:
            _failing_body.reset(token)

    return handle


def _extend_revoke(original: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(original)
    def revoke(result: Any, *args: Any, **options: Any) -> None:
        body = _failing_body.get()
        if body is None or result.id != body.id or _may_be_sent(result):
            original(result, *args, **options)

    return revoke


def _may_be_sent(result: Any) -> bool:
    with result.app.connection_or_acquire() as connection:
        transport = connection.transport
        if transport.driver_type != "penstock":
            return True
        settings = transport.settings
        try:
            with transport.http() as http:
                if not _may_read(http, [settings.queue_name(queue) for queue in list(result.app.amqp.queues)]):
                    return True
                return any(find_tasks(http, settings, tag_of(task_id)) for task_id in _task_ids(result))
        except BrokerError:
            return True  # the revocation goes ahead, and reports the error if it persists


def _may_read(http: Http, queues: list[str]) -> bool:
    """A search omits the tasks of the queues that the caller may not read."""
    rules = http.call("AccessService/GetCaller", {}).get("rules", [])
    patterns = [pattern for rule in rules if "read" in rule["rights"] for pattern in rule["queues"]]
    return all(any(fnmatchcase(queue, pattern) for pattern in patterns) for queue in queues)


def _task_ids(root: Any) -> set[str]:
    """Includes the earlier tasks of chains and chords, which are sent first."""
    visited: dict[str, Any] = {}
    pending = [root]
    while pending:
        result = pending.pop()
        if result is not None and result.id not in visited:
            visited[result.id] = result
            pending += [result.parent, *getattr(result, "results", ())]
    return {task_id for task_id, result in visited.items() if not isinstance(result, ResultSet)}
