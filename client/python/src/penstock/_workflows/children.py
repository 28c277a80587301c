"""Describes the children of a workflow, which inherit its queue if they have none."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from penstock._codecs.resolve import needs_type
from penstock._new_task import NewTask, new_task, require_new_task
from penstock._task import Task
from penstock.errors import InvalidArgument


def queue_of(task: Task[..., Any]) -> str:
    """Empty if the definition has no queue."""
    try:
        return task._queue()
    except InvalidArgument:
        return ""


def child_task(task: Any, args: tuple[Any, ...], kwargs: dict[str, Any], parent_queue: str) -> NewTask:
    if isinstance(task, Task):
        child: NewTask = NewTask(
            queue_of(task), task.type, task._signature.write(args, kwargs), **task._options_for(args)
        )
        child._result = task._signature.result
    else:
        child = new_task(require_new_task(task), None, None, {})
        if args or kwargs:
            raise TypeError("this task already has its arguments; pass them to with_args(...) instead")
    child.queue = child.queue or parent_queue
    return child


def child_factory(task: Callable[..., Any], parent_queue: str, wanted: Any) -> Callable[[Any], NewTask]:
    """`task` is a definition that takes the item as its first argument, or a function from the item to a NewTask."""
    if isinstance(task, Task):
        return lambda item: child_task(task, (item,), {}, parent_queue)

    def make(item: Any) -> NewTask:
        child = child_task(require_new_task(task(item)), (), {}, parent_queue)
        if wanted is Any and needs_type(child._result):  # a replay reads the results without calling `task`
            problem = f"without a type, the results of {child.type} would become plain JSON"
            raise InvalidArgument(f"type: {problem}; pass its return type, as in map(..., type=...)", field="type")
        return child

    return make
