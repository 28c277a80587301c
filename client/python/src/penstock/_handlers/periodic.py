"""Turns the periodic declarations of a worker's tasks into schedules."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, NamedTuple

from penstock._new_task import NewTask
from penstock._options import check_name
from penstock._producer.client import Client
from penstock._rpc import backoff
from penstock._status import is_refused_for_now
from penstock.errors import (
    Cancelled,
    DeadlineExceeded,
    Error,
    InvalidArgument,
    PermissionDenied,
    Unauthenticated,
    Unavailable,
)
lazy from penstock._admin import admin
lazy from penstock._admin import upsert as _upsert
lazy from penstock._admin.admin import ScheduleSettings

if TYPE_CHECKING:
    from penstock._handlers.handlers import Handler

_log = logging.getLogger("penstock.worker")


class Declaration(NamedTuple):
    name: str | None
    task: Callable[[], NewTask]
    """Called when a worker starts, after all modules are imported."""
    settings: ScheduleSettings


class Periodic:
    def __init__(self, handlers: Iterable[Handler]) -> None:
        """Raises for every invalid declaration that can be detected without the broker."""
        self._schedules: dict[str, tuple[NewTask, ScheduleSettings]] = {}
        for handler in handlers:
            for declaration in handler.signature.periodic:
                task = declaration.task()
                name = check_name(f"{task.queue}/{task.type}" if declaration.name is None else declaration.name, "name")
                schedule = (task, declaration.settings)
                if self._schedules.setdefault(name, schedule) != schedule:
                    raise InvalidArgument(f"name: two periodic tasks are named {name}; pass name= to one", field="name")
                admin.create_schedule(name, task, False, declaration.settings)

    @property
    def names(self) -> list[str]:
        return list(self._schedules)

    def __bool__(self) -> bool:
        return bool(self._schedules)

    def upsert(self, client: Client) -> None:
        """Blocks until the schedules are stored or the client is closed. Raises if the broker rejects one."""
        for name, (task, settings) in self._schedules.items():
            try:
                _upsert_until_answered(client, name, task, _upsert.SCHEDULE_DEFAULTS | settings)
            except Cancelled:
                return
            except PermissionDenied as error:
                _log.error(
                    "periodic task %s is not scheduled: %s. Give the worker's token the permission `administer` for "
                    "queue %s, or call schedules.upsert in a deploy step",
                    name,
                    error,
                    task.queue,
                )
            except Error as error:
                raise type(error)(f"periodic task {name}: {error}", field=error.field, limit=error.limit) from None


def _upsert_until_answered(client: Client, name: str, task: NewTask, settings: ScheduleSettings) -> None:
    failures = 0
    while True:
        try:
            client.schedules.upsert(name, task, reset=["times", "task"], **settings)
            return
        except Error as error:
            # The session reports a rejected token, and decides whether the worker stops.
            if not (isinstance(error, Unavailable | DeadlineExceeded | Unauthenticated) or is_refused_for_now(error)):
                raise
        failures += 1
        client._core.connection.closing.wait(backoff.pause(failures))
