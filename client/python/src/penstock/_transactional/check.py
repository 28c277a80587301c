"""Rejects what any broker would reject, while the task's transaction can still roll back."""

from __future__ import annotations

import re
from typing import Any, NoReturn

from penstock._proto import task_pb2 as task_pb
from penstock.errors import InvalidArgument

_DAY = 86_400
# The limits of task.proto, in seconds.
_DURATIONS = {
    "delay": (0, 36_500 * _DAY),
    "start_within": (0.001, 365 * _DAY),
    "life_timeout": (0.001, 365 * _DAY),
    "run_timeout": (0.001, 30 * _DAY),
    "result_retention": (0, 365 * _DAY),
    "initial_backoff": (0.001, 30 * _DAY),
    "max_backoff": (0.001, 365 * _DAY),
    "window": (0, 365 * _DAY),
}
_LABEL = re.compile(r"[A-Za-z0-9._:/-]{1,64}")


def check_row(spec: task_pb.TaskSpec) -> None:
    if spec.HasField("cache"):
        _reject("cache", "is not allowed in an outbox row; pass cache=None")
    if len(spec.tags) > 15:
        _reject("tags", "must be at most 15, because the row's uid becomes a tag")
    _check_task(spec)


def _check_task(spec: task_pb.TaskSpec) -> None:
    _check_sizes(spec)
    _check_durations(spec)
    _check_combinations(spec)
    if len(spec.worker_labels) > 8:
        _reject("worker_labels", f"must be at most 8, got {len(spec.worker_labels)}")
    for text in (*spec.worker_labels, *spec.worker_labels.values()):
        if not _LABEL.fullmatch(text):
            _reject("worker_labels", f"keys and values must be 1 to 64 of A-Z a-z 0-9 . _ : - /, got {text!r:.80}")
    for step in spec.workflow.steps:
        _check_task(step.task)


def _check_sizes(spec: task_pb.TaskSpec) -> None:
    if len(spec.tags) > 16:
        _reject("tags", f"must be at most 16, got {len(spec.tags)}")
    for tag in spec.tags:
        _check_size("tags", tag.encode(), 1, 128)
    _check_size("payload", spec.payload, 0, 16 << 20, "; pass large data in files={name: source}")
    _check_size("key", spec.key.encode(), 0, 256)
    _check_size("group", spec.group.encode(), 0, 256)
    if spec.HasField("unique_key"):
        _check_size("unique_key", spec.unique_key.key.encode(), 1, 256)
    _check_size("content_type", spec.content_type.encode(), 0, 128)
    for name in spec.headers:
        _check_size("headers", name.encode(), 1, 256)
    _check_size("headers", "".join((*spec.headers, *spec.headers.values())).encode(), 0, 1 << 20)


def _check_durations(spec: task_pb.TaskSpec) -> None:
    for field, value in (*spec.ListFields(), *spec.retry_policy.ListFields(), *spec.unique_key.ListFields()):
        if field.name in _DURATIONS:
            (low, high), seconds = _DURATIONS[field.name], _seconds(value)
            if not low <= seconds <= high:
                option = "unique_window" if field.name == "window" else field.name
                _reject(option, f"must be {low} to {high:,} s, got {seconds}")


def _check_combinations(spec: task_pb.TaskSpec) -> None:
    policy = spec.retry_policy
    if spec.HasField("expire_time"):
        if spec.HasField("start_within"):
            _reject("start_within", "set start_within or expire_time, not both")
        if spec.HasField("run_time") and _seconds(spec.expire_time) <= _seconds(spec.run_time):
            _reject("expire_time", "must be after run_time")
    if policy.HasField("max_backoff") and _seconds(policy.max_backoff) < _seconds(policy.initial_backoff):
        _reject("max_backoff", "must be at least initial_backoff")
    if policy.multiplier and policy.backoff not in (task_pb.BACKOFF_UNSPECIFIED, task_pb.BACKOFF_EXPONENTIAL):
        _reject("backoff_multiplier", "applies only to exponential backoff; omit it")
    if spec.unique_key.scope and _seconds(spec.unique_key.window):
        _reject("unique_while_waiting", "applies only to keys without a unique_window")


def _seconds(value: Any) -> float:
    return float(value.seconds + value.nanos / 1e9)


def _check_size(field: str, value: bytes, low: int, high: int, advice: str = "") -> None:
    if not low <= len(value) <= high:
        _reject(field, f"must have {low} to {high:,} bytes, got {len(value):,}{advice}")


def _reject(field: str, problem: str) -> NoReturn:
    raise InvalidArgument(f"{field}: {problem}", field=field)
