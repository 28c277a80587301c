"""Creates or updates schedules and throttles. Every step is idempotent, so it is retried after a disconnect."""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Generator, Iterable, Iterator, Mapping
from typing import Any

from penstock import _admin_models as models
from penstock._admin import admin
from penstock._new_task import NewTask, require_new_task
from penstock._producer.operations import Operation
from penstock.errors import AlreadyExists, InvalidArgument, NotFound

type Steps[T] = Generator[Operation[Any], Any, T]
"""Yields calls. The client sends back the result of each, or throws in its error."""

SCHEDULE_DEFAULTS: admin.ScheduleSettings = {"start_within": 0, "catch_up": "one", "overlap": "allow", "note": ""}
_THROTTLE_DEFAULTS = {"per": "all", "note": ""}


def throttle(name: str, settings: Mapping[str, Any]) -> Steps[models.Throttle]:
    settings = {key: list(value) if isinstance(value, Iterator) else value for key, value in settings.items()}
    create = admin.create_throttle(name, settings)
    # An empty list means "all" in a create request, but "unchanged" in an update request.
    given = {key: value for key, value in settings.items() if value or value in (0, {})}
    update = admin.update_throttle(name, {key: _THROTTLE_DEFAULTS.get(key) for key in settings} | given)
    return _upsert(update, create)


def schedule(name: str, task: NewTask, reset: Iterable[str], settings: Mapping[str, Any]) -> Steps[models.Schedule]:
    create = admin.create_schedule(name, require_new_task(task), False, settings)
    if settings.get("cron") is None and settings.get("interval") is None:
        raise InvalidArgument("times: a schedule needs cron or interval", field="times")
    change = {key: SCHEDULE_DEFAULTS.get(key) if value is None else value for key, value in settings.items()}
    return _upsert(admin.update_schedule(name, task, reset, change), create)


def _call[T](operation: Operation[T]) -> Steps[T]:
    result: T = yield operation
    return result


def _upsert[T](update: Operation[T], create: Operation[T]) -> Steps[T]:
    create.method = copy.copy(create.method)
    create.method.once = False
    while True:
        with contextlib.suppress(NotFound):
            return (yield from _call(update))
        with contextlib.suppress(AlreadyExists):
            return (yield from _call(create))
