"""What happens to every task before it is sent: enqueue middleware and trace context."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from typing import Any, cast

from penstock import _tracing
from penstock._new_task import NewTask
from penstock._options import GRAPH, EnqueueOptions, keep_positional, write_task
from penstock.errors import InvalidArgument
lazy from penstock._files.sources import ATTACH_FIRST, Source, parse_files, require_stored, with_files

EnqueueMiddleware = Callable[[NewTask[Any]], NewTask[Any]]

_middleware: list[EnqueueMiddleware] = []


def on_enqueue(middleware: EnqueueMiddleware) -> EnqueueMiddleware:
    """Registers a function that receives every task that this process enqueues, and returns the task to send.

    It runs in the caller's thread and context, in the order of registration. An exception fails the enqueue.
    """
    if inspect.iscoroutinefunction(middleware):
        raise TypeError("enqueue middleware must be a plain function, because synchronous enqueues also call it")
    if middleware not in _middleware:
        _middleware.append(middleware)
    return middleware


def write(
    queue: str, type: str, payload: Any, options: EnqueueOptions, trace: Mapping[str, str] | None
) -> tuple[str, str, bytes, list[Source] | None]:
    """Returns the queue and the type, which middleware may have changed, the serialized TaskSpec, and its files.

    The caller must add the files to the TaskSpec.
    """
    if _middleware:
        task = _apply_middleware(NewTask(queue, type, payload, **options))
        queue, type, payload, options = task.queue, task.type, task.payload, task.options
    sources = None
    if "files" in options and options["files"] is not None:
        sources, options = parse_files(options["files"]), {**options, "files": None}
    if trace:
        options = _tracing.with_headers(options, trace)
    return queue, type, write_task(queue, type, payload, options), sources


def _apply_middleware(task: NewTask) -> NewTask:
    # Copies, so that changes do not leak into the task definition.
    options, original = task.options, dict(task.options)
    options["headers"] = dict(options.get("headers") or {})
    options["worker_labels"] = dict(options.get("worker_labels") or {})
    if not isinstance(tags := options.get("tags"), str):
        options["tags"] = list(tags or ())
    if isinstance(cache := options.get("cache"), dict):
        options["cache"] = cache.copy()
    if isinstance(costs := options.get("named_costs"), dict):
        options["named_costs"] = costs.copy()
    if isinstance(files := options.get("files"), dict):
        options["files"] = files.copy()
    graph = cast("dict[str, Any]", options).pop(GRAPH, None)
    for middleware in _middleware:
        task = middleware(task)
        if not isinstance(task, NewTask):
            raise TypeError(f"enqueue middleware {middleware!r} must return the task, but returned {task!r:.60}")
    keep_positional(original, cast("dict[str, Any]", task.options))
    if graph is not None:
        cast("dict[str, Any]", task.options)[GRAPH] = graph.map_tasks(task.queue, _apply_middleware)
    return task


def write_follow_up(task: NewTask) -> bytes:
    """For a task that a handler enqueues with its completion. It continues the handler's trace."""
    if task.options.get("cache") is not None:
        raise InvalidArgument("cache: is not allowed in a follow-up or child task; pass cache=None", field="cache")
    if task.options.get("signal") is not None:
        raise InvalidArgument("signal: is not allowed in a follow-up or child task; use a client", field="signal")
    trace = _tracing.current_headers() if _tracing.enabled else None
    _, _, spec, sources = write(task.queue, task.type, task.payload, task.options, trace)
    return with_files(spec, require_stored(sources, ATTACH_FIRST)) if sources else spec
