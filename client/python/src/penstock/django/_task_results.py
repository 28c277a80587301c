"""Converts between Penstock tasks and the `TaskResult` of Django's Tasks framework."""

from __future__ import annotations

import builtins
import datetime
import re
from dataclasses import dataclass, field
from typing import Any

from django.conf import settings
from django.tasks import Task, TaskResult, TaskResultStatus
from django.tasks.base import TaskError
from django.utils import timezone

from penstock import _models as models
from penstock._producer.waits import describe_dead_reason

ID_HEADER = "django-result-id"
"""The ID of a result that was returned before its task was enqueued."""

_STATUSES = {
    "running": TaskResultStatus.RUNNING,
    "completed": TaskResultStatus.SUCCESSFUL,
    "cancelled": TaskResultStatus.FAILED,
    "dead": TaskResultStatus.FAILED,
}


@dataclass
class Call:
    """The payload: the arguments, and what `Task.using` may have changed."""

    args: list[Any] = field(default_factory=list)
    kwargs: dict[str, Any] = field(default_factory=dict)
    backend: str | None = None
    priority: int | None = None
    run_after: datetime.datetime | None = None

    def result[**P, R](
        self, task: Task[P, R], task_id: str, queue: str, enqueued_at: datetime.datetime | None
    ) -> TaskResult[P, R]:
        """The result before the first attempt."""
        task = task.using(
            backend=self.backend, queue_name=queue, priority=self.priority, run_after=_local(self.run_after)
        )
        return TaskResult(
            task=task,
            id=task_id,
            status=TaskResultStatus.READY,
            enqueued_at=_local(enqueued_at),
            started_at=None,
            finished_at=None,
            last_attempted_at=None,
            args=self.args,
            kwargs=self.kwargs,
            backend=task.backend,
            errors=[],
            worker_ids=[],
        )


def update(result: TaskResult[..., Any], **fields: Any) -> None:
    """`TaskResult` is frozen for applications; Django's own backends update it this way too."""
    for name, value in fields.items():
        object.__setattr__(result, name, value)


def update_from_broker(result: TaskResult[..., Any], info: models.TaskInfo) -> None:
    attempts = [attempt for attempt in info.attempts if attempt.outcome not in ("snoozed", "released", "stopped")]
    status = _STATUSES.get(info.state, TaskResultStatus.READY)
    errors = [_error(attempt.error) for attempt in attempts if attempt.error is not None]
    if status == TaskResultStatus.FAILED and not errors:
        name = "TaskDead" if info.state == "dead" else "TaskCancelled"
        reason = describe_dead_reason(info) if info.state == "dead" else info.cancel_reason
        errors = [TaskError(exception_class_path=f"penstock.errors.{name}", traceback=f"{name}: {reason}")]
    update(
        result,
        status=status,
        started_at=_local(attempts[0].start_time) if attempts else None,
        last_attempted_at=_local(attempts[-1].start_time) if attempts else None,
        finished_at=_local(info.end_time),
        errors=errors,
        worker_ids=[attempt.worker for attempt in attempts],
        _return_value=info.value() if info.state == "completed" else None,
    )


def _error(error: models.TaskError) -> TaskError:
    # The broker stores the name of the class. Its module is in the traceback, unless it is a built-in.
    paths = re.findall(rf"^[ |]*([\w.]+\.{re.escape(error.type)})(?::|$)", error.detail, re.MULTILINE)
    if paths:
        path = paths[-1]
    elif error.type in ("Reject", "Retry"):
        path = f"penstock.{error.type}"
    elif isinstance(getattr(builtins, error.type, None), type):
        path = f"builtins.{error.type}"
    else:  # a timeout or a lost worker
        path = "penstock.errors.Error"
    return TaskError(exception_class_path=path, traceback=error.detail or f"{error.type}: {error.message}")


def _local(time: datetime.datetime | None) -> datetime.datetime | None:
    if time is None or settings.USE_TZ:
        return time
    return timezone.make_naive(time, timezone.get_default_timezone())
