"""A backend for Django's Tasks framework: `"BACKEND": "penstock.django.backend.PenstockBackend"`."""

from __future__ import annotations

import datetime
import math
from typing import Any

from django.apps import apps
from django.core import checks
from django.utils import timezone

from penstock import _payload
from penstock._defaults import default_client
from penstock._options import EnqueueOptions
from penstock.django._discovery import discover, project
from penstock.django._settings import checked
from penstock.django._task_handler import handler_for
from penstock.django._task_results import Call, update_from_broker
from penstock.django._tasks_api import (
    BaseTaskBackend,
    Task,
    TaskResult,
    TaskResultDoesNotExist,
    normalize_json,
    signals,
)
from penstock.errors import InvalidArgument, NotFound, PermissionDenied

__all__ = ["PenstockBackend"]

_OPTIONS = EnqueueOptions.__annotations__.keys() - {"content_type", "delay", "keep_input", "priority", "run_time"}
# Tasks by type. A name that comes from the broker is only looked up here, never imported.
_tasks: dict[str, Task[..., Any]] = {}


class PenstockBackend(BaseTaskBackend):
    """Enqueues with the default client. `OPTIONS` are enqueue options for all tasks of the backend."""

    supports_async_task = True
    supports_defer = True
    supports_get_result = True
    supports_priority = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        super().__init__(alias, checked(params, ("BACKEND", "OPTIONS", "QUEUES"), f"TASKS[{alias!r}]"))
        # Django's tasks do not expect retries, and get_result() returns the arguments of finished tasks.
        defaults: dict[str, Any] = {"max_attempts": 1, "keep_input": True}
        self._options = defaults | checked(self.options, _OPTIONS, f"TASKS[{alias!r}]['OPTIONS']")

    def check(self, **kwargs: Any) -> list[checks.CheckMessage]:
        if apps.is_installed("penstock.django"):
            return []
        return [checks.Error("PenstockBackend needs 'penstock.django' in INSTALLED_APPS.", id="penstock.E001")]

    def validate_task(self, task: Task[..., Any]) -> None:
        """Django calls this when a task is defined, so it also registers the handler."""
        super().validate_task(task)
        project._named_queues.update(self.queues, [task.queue_name])
        if task.module_path not in _tasks:
            project.handler(task.module_path)(handler_for(task))
            _tasks[task.module_path] = task

    def enqueue(self, task: Task[..., Any], args: Any, kwargs: Any) -> TaskResult[Any]:
        self.validate_task(task)
        run_after = task.run_after
        if run_after is not None and timezone.is_naive(run_after):
            run_after = timezone.make_aware(run_after, timezone.get_default_timezone())
        call = Call(normalize_json(args), normalize_json(kwargs), self.alias, task.priority, run_after)
        task_id = default_client().enqueue(
            task.queue_name,
            task.module_path,
            call,
            priority=_priority(task.priority),
            run_time=run_after,
            **self._options,
        )
        result = call.result(task, str(task_id), task.queue_name, datetime.datetime.now(datetime.UTC))
        signals.task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> TaskResult[Any]:
        try:
            info = default_client().get(str(result_id), include_payload=True)
        except (InvalidArgument, NotFound) as error:
            raise TaskResultDoesNotExist(result_id) from error
        if info.withheld:
            raise PermissionDenied(f"get_result needs the permission read-payloads for queue {info.queue}")
        if info.type not in _tasks:
            discover()
        if info.type not in _tasks:
            raise TaskResultDoesNotExist(f"{result_id} has the type {info.type}, which is not a task of this backend")
        call: Call = _payload.decode(info.payload, info.content_type, Call)
        result = call.result(_tasks[info.type], info.id, info.queue, info.create_time)
        update_from_broker(result, info)
        return result


def _priority(priority: int) -> int:
    """Maps -100..100 to 0..9. Only Django's default maps to Penstock's default."""
    return 5 + (math.ceil(priority / 25) if priority > 0 else math.floor(priority / 20))
