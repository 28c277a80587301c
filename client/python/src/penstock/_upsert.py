"""Creates or updates schedules and throttles. Every step is idempotent, so it is retried after a disconnect."""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Callable, Generator, Iterator, Mapping
from typing import Any

from penstock import _admin as admin
from penstock import _admin_models as models
from penstock._new_task import NewTask, require_new_task
from penstock._operations import Operation, T
from penstock._times import to_seconds
from penstock.errors import AlreadyExists, InvalidArgument, NotFound

Steps = Generator[Operation[Any], Any, T]
"""Yields calls. The client sends back the result of each, or throws in its error."""

SCHEDULE_DEFAULTS: admin.ScheduleSettings = {"start_within": 0, "catch_up": "one", "overlap": "allow", "note": ""}
_THROTTLE_DEFAULTS = {"per": "all", "note": ""}


def throttle(name: str, settings: Mapping[str, Any]) -> Steps[models.Throttle]:
    settings = {key: list(value) if isinstance(value, Iterator) else value for key, value in settings.items()}
    create = admin.create_throttle(name, settings)
    # An empty list means "all" in a create request, but "unchanged" in an update request.
    given = {key: value for key, value in settings.items() if value or value in (0, {})}
    update = admin.update_throttle(name, {key: _THROTTLE_DEFAULTS.get(key) for key in settings} | given)
    return _upsert(lambda: _call(update), create)


def schedule(name: str, task: NewTask, settings: Mapping[str, Any]) -> Steps[models.Schedule]:
    create = admin.create_schedule(name, require_new_task(task), False, settings)
    change = {key: value for key, value in SCHEDULE_DEFAULTS.items() if key in settings}
    change |= {key: value for key, value in settings.items() if value is not None}
    if "cron" not in change and "interval" not in change:
        raise InvalidArgument("times: a schedule needs cron or interval", field="times")
    return _upsert(lambda: _update_schedule(name, task, change), create)


def _call(operation: Operation[T]) -> Steps[T]:
    result: T = yield operation
    return result


def _upsert(update: Callable[[], Steps[T]], create: Operation[T]) -> Steps[T]:
    create.method = copy.copy(create.method)
    create.method.once = False
    while True:
        with contextlib.suppress(NotFound):
            return (yield from update())
        with contextlib.suppress(AlreadyExists):
            return (yield from _call(create))


def _update_schedule(name: str, task: NewTask, change: Mapping[str, Any]) -> Steps[models.Schedule]:
    try:
        return (yield from _call(admin.update_schedule(name, task, change)))
    except InvalidArgument as error:
        # The broker rejects times that have no tick left, even if the schedule already has them.
        if error.field != "times.end_time":
            raise
        existing = yield from _call(admin.get_schedule(name))
        if not _same_times(existing.times, change):
            raise
    without_times = {key: value for key, value in change.items() if key in SCHEDULE_DEFAULTS}
    return (yield from _call(admin.update_schedule(name, task, without_times)))


def _same_times(times: models.ScheduleTimes, definition: Mapping[str, Any]) -> bool:
    return (
        times.cron == definition.get("cron", "")
        and to_seconds(times.interval or 0, "interval") == to_seconds(definition.get("interval", 0), "interval")
        and (times.time_zone or "UTC") == (definition.get("time_zone") or "UTC")
        and (times.start_time, times.end_time) == (definition.get("start_time"), definition.get("end_time"))
    )
