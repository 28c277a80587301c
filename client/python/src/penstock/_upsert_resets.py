"""Warns if an upsert has reset a setting that its caller did not mention, and that an operator may have chosen."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from penstock._admin import ScheduleSettings, Times
from penstock._admin_models import ThrottleSettings
from penstock._costs import normalize_costs
from penstock._new_task import NewTask
from penstock._options import OPTION_NAMES, PLACES
from penstock._proto.schedule_service_pb2 import Schedule
from penstock._proto.throttle_service_pb2 import Throttle
from penstock._warnings import warn


def of_throttle(old: Throttle, new: Throttle, given: Mapping[str, Any]) -> None:
    names = _changed(old, new, ThrottleSettings.__annotations__.keys() - given.keys())
    for setting in ("rate", "circuit_breaker"):
        if given.get(setting) is not None and old.HasField(setting):
            before, after = getattr(old, setting), getattr(new, setting)
            parts = _changed(before, after, before.DESCRIPTOR.fields_by_name)
            if given[setting].keys().isdisjoint(parts):  # otherwise, defaults follow the fields that have changed
                names += [f"{setting}.{part}" for part in parts]
    _warn("throttle", old.name, names)


def of_schedule(old: Schedule, new: Schedule, task: NewTask, given: Mapping[str, Any]) -> None:
    omitted = ScheduleSettings.__annotations__.keys() - given.keys() - task.options.keys() - {"cron", "interval"}
    if not (old.times.cron and new.times.cron):
        omitted.discard("time_zone")
    times = Times.__annotations__.keys()
    names = _changed(old, new, omitted - times) + _changed(old.times, new.times, omitted & times)
    options = normalize_costs(task.options)
    for option in OPTION_NAMES - options.keys() - {"content_type", "timeout", "unique_while_waiting"}:
        part, field = PLACES.get(option, ("", option))
        if _changed(getattr(old.task, part, old.task), getattr(new.task, part, new.task), [field]):
            names.append(option)
    _warn("schedule", old.name, names)


def _changed(old: Any, new: Any, names: Iterable[str]) -> list[str]:
    before, after = ({field.name: value for field, value in each.ListFields()} for each in (old, new))
    return [name for name in names if name in before and (name not in after or before[name] != after[name])]


def _warn(kind: str, name: str, settings: list[str]) -> None:
    if settings:
        effect = f"the upsert of {kind} {name} has reset {', '.join(sorted(settings))}"
        warn("upsert-resets-setting", name, f"{effect}; pass each setting to keep it, or pass None to reset it")
