"""Runs a task of Django's Tasks framework as a Penstock handler, and sends the framework's signals."""

from __future__ import annotations

import inspect
import socket
import traceback
from collections.abc import Callable
from typing import Any

from django.tasks import Task, TaskContext, TaskResultStatus, signals
from django.tasks.base import TaskError
from django.utils import timezone
from django.utils.json import normalize_json

from penstock._codecs.untyped import to_plain
from penstock._context import Context
from penstock._outcome import Cancelled, Reject, Release, Snooze
from penstock.django._task_results import ID_HEADER, Call, update


def handler_for(task: Task[..., Any]) -> Callable[..., Any]:
    # Signals are sent robustly: a failing receiver is logged, and must not repeat or fail the task.
    def run(context: Context, call: Call) -> Any:
        attempt = _Attempt(task, context, call)
        signals.task_started.send_robust(attempt.sender, task_result=attempt.result)
        try:
            return attempt.succeed(attempt.call())
        except Exception as error:
            attempt.fail(error)
            raise
        finally:
            if attempt.result.is_finished:
                signals.task_finished.send_robust(attempt.sender, task_result=attempt.result)

    async def run_async(context: Context, call: Call) -> Any:
        attempt = _Attempt(task, context, call)
        await signals.task_started.asend_robust(attempt.sender, task_result=attempt.result)
        try:
            return attempt.succeed(await attempt.call())
        except Exception as error:
            attempt.fail(error)
            raise
        finally:
            if attempt.result.is_finished:
                await signals.task_finished.asend_robust(attempt.sender, task_result=attempt.result)

    return run_async if inspect.iscoroutinefunction(task.func) else run


class _Attempt:
    def __init__(self, task: Task[..., Any], context: Context, call: Call) -> None:
        self._is_last = context.attempt >= context.max_attempts
        self.result = call.result(task, context.headers.get(ID_HEADER, context.id), context.queue, context.create_time)
        self.sender = type(self.result.task.get_backend())
        now = timezone.now()
        # Django counts attempts by this list. A delivery does not name earlier workers.
        workers = [""] * (context.attempt - 1) + [socket.gethostname()]
        update(self.result, status=TaskResultStatus.RUNNING, started_at=now, last_attempted_at=now, worker_ids=workers)

    def call(self) -> Any:
        result = self.result
        context: list[Any] = [TaskContext(task_result=result)] if result.task.takes_context else []
        return result.task.func(*context, *result.args, **result.kwargs)

    def succeed(self, value: Any) -> Any:
        try:
            value = to_plain(normalize_json(value), "result")  # Django specifies a JSON round trip
        except (TypeError, ValueError) as error:
            raise Reject(f"the task ran, but its return value is not JSON: {error}") from error
        update(self.result, status=TaskResultStatus.SUCCESSFUL, finished_at=timezone.now(), _return_value=value)
        return value

    def fail(self, error: Exception) -> None:
        if isinstance(error, Reject) or (self._is_last and not isinstance(error, Snooze | Release | Cancelled)):
            path = f"{type(error).__module__}.{type(error).__qualname__}"
            errors = [TaskError(exception_class_path=path, traceback="".join(traceback.format_exception(error)))]
            update(self.result, status=TaskResultStatus.FAILED, finished_at=timezone.now(), errors=errors)
