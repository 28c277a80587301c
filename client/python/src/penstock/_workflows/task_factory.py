"""Lets the application's task factory take part in a task that must be a `branches.Task`.

A factory chooses the class of its task, so it gets a stand-in: a coroutine with the same name and context variables, which
ends like the handler's. The handler's coroutine starts when the stand-in does, and is cancelled with it.
"""

from __future__ import annotations

import contextvars
from collections.abc import Callable
from typing import Any

from penstock._workflows.branches import AnyTask, Branches, Task


def create_beside_factory(
    create: Callable[..., AnyTask], branches: Branches, coroutine: Any, namesake: Any, options: dict[str, Any]
) -> Task:
    loop = branches.root.get_loop()
    started, ended = loop.create_future(), loop.create_future()

    async def stand_in() -> Any:
        if not started.done():
            started.set_result(None)
        return await ended

    async def run() -> Any:
        await started
        try:
            result = await coroutine
        except Exception as error:
            if not ended.done():
                ended.set_exception(error)
            raise
        if not ended.done():
            ended.set_result(result)
        return result

    def on_task_done(_: object) -> None:
        coroutine.close()  # it may be cancelled before its first step
        ended.cancel()

    def on_stand_in_done(_: object) -> None:
        if not wrapper.cancelled():
            wrapper.exception()  # asyncio reports that of the task
        if not task.done():
            task.cancel()

    def named(new: Any) -> Any:
        new.__name__, new.__qualname__ = (getattr(namesake, name, "task") for name in ("__name__", "__qualname__"))
        return new

    if options.get("context") is None:
        options["context"] = contextvars.copy_context()
    wrapper = create(named(stand_in()), **options)
    if started.done():
        options["eager_start"] = True
    task = Task(branches, named(run()), loop=loop, **options)
    for name, value in getattr(wrapper, "__dict__", {}).items():
        vars(task).setdefault(name, value)
    super(Task, task).add_done_callback(on_task_done)
    wrapper.add_done_callback(on_stand_in_done)
    return task
