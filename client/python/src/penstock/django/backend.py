"""A backend for Django's Tasks framework: `"BACKEND": "penstock.django.backend.PenstockBackend"`."""

from __future__ import annotations

import math
import secrets
from typing import Any

from django.apps import apps
from django.core import checks
from django.db import connections
from django.tasks import Task, TaskResult, signals
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.exceptions import TaskResultDoesNotExist
from django.utils import timezone
from django.utils.json import normalize_json

from penstock import _payload
from penstock._models import TaskInfo
from penstock._new_task import NewTask
from penstock._options import EnqueueOptions
from penstock._producer.defaults import default_client
from penstock._worker.django_connections import enqueues_immediately
from penstock.django._discovery import discover, project
from penstock.django._on_commit import (
    after_commit,
    awaits_commit,
    enqueue_committed,
    enqueue_immediately,
    pending_notes,
)
from penstock.django._settings import checked
from penstock.django._task_handler import handler_for
from penstock.django._task_results import ID_HEADER, Call, update, update_from_broker
from penstock.errors import FailedPrecondition, InvalidArgument, NotFound, PermissionDenied

__all__ = ["PenstockBackend"]

_OPTIONS = EnqueueOptions.__annotations__.keys() - {
    "content_type",
    "delay",
    "files",
    "keep_input",
    "priority",
    "run_time",
}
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

    def enqueue[**P, R](self, task: Task[P, R], args: Any, kwargs: Any) -> TaskResult[P, R]:
        self.validate_task(task)
        run_after = task.run_after
        if run_after is not None and timezone.is_naive(run_after):
            run_after = timezone.make_aware(run_after, timezone.get_default_timezone())
        plain: Any = normalize_json([args, kwargs])
        call = Call(plain[0], plain[1], self.alias, task.priority, run_after)
        options: dict[str, Any] = self._options | {"priority": _priority(task.priority), "run_time": run_after}
        databases = [each for each in connections.all(initialized_only=True) if awaits_commit(each)]
        if not databases or enqueues_immediately.get():
            with enqueue_immediately():
                task_id = default_client().enqueue(task.queue_name, task.module_path, call, **options)
            result = call.result(task, str(task_id), task.queue_name, None)
            self._announce(result)
            return result
        result = call.result(task, f"{secrets.token_hex(12)}-{task.queue_name}", task.queue_name, None)
        new = self._with_own_id(result, call, options)

        def enqueue(in_outage: bool) -> None:
            enqueue_committed(None, new, False, in_outage)
            self._announce(result)

        after_commit(databases, enqueue, in_tests=True, note=(result.id, task, call))
        return result

    def _with_own_id(self, result: TaskResult[..., Any], call: Call, options: dict[str, Any]) -> NewTask:
        if options.get("unique_key") or options.get("cache"):
            raise FailedPrecondition(
                f"TASKS[{self.alias!r}] has the option unique_key or cache, so only the broker can choose a task's ID; "
                "inside a transaction, call transaction.on_commit(lambda: task.enqueue(...))"
            )
        own: dict[str, Any] = {
            "unique_key": result.id,
            "headers": {**(options.get("headers") or {}), ID_HEADER: result.id},
        }
        payload = _payload.copy_json(call, cached=False)
        new: NewTask = NewTask(result.task.queue_name, result.task.module_path, payload, **options | own)
        new.write()  # an invalid task fails while the transaction can still roll back
        return new

    def _announce(self, result: TaskResult[..., Any]) -> None:
        update(result, enqueued_at=timezone.now())
        signals.task_enqueued.send(type(self), task_result=result)

    def get_result(self, result_id: str) -> TaskResult[..., Any]:
        for pending_id, task, call in pending_notes():
            if pending_id == result_id:
                pending: TaskResult[..., Any] = call.result(task, result_id, task.queue_name, None)
                return pending
        try:
            info = _find(str(result_id))
        except (InvalidArgument, NotFound) as error:
            raise TaskResultDoesNotExist(result_id) from error
        if info.withheld:
            raise PermissionDenied(f"get_result needs the permission read-payloads for queue {info.queue}")
        if info.type not in _tasks:
            discover()
        if info.type not in _tasks:
            raise TaskResultDoesNotExist(f"{result_id} has the type {info.type}, which is not a task of this backend")
        stored: Call = _payload.decode(info.payload, info.content_type, Call)
        result = stored.result(_tasks[info.type], str(result_id), info.queue, info.create_time)
        update_from_broker(result, info)
        return result


def _find(result_id: str) -> TaskInfo:
    """The broker's IDs have no hyphen. One of the backend's own is the task's unique key, and ends in its queue."""
    _, hyphen, queue = result_id.partition("-")
    if hyphen:
        return default_client().get_by_key(queue, result_id, include_payload=True)
    return default_client().get(result_id, include_payload=True)


def _priority(priority: int) -> int:
    """Maps -100..100 to 0..9. Only Django's default maps to Penstock's default."""
    return 5 + (math.ceil(priority / 25) if priority > 0 else math.floor(priority / 20))
