"""The task that the calling code runs for, and its fields in log records."""

from __future__ import annotations

import logging
from contextvars import ContextVar

from penstock._context import Context

running: ContextVar[Context | list[Context] | None] = ContextVar("penstock.task", default=None)
"""A list in a batch handler."""


def current_task() -> Context | None:
    """Returns the context of the running task, or None outside a handler and in a batch handler."""
    task = running.get()
    return None if isinstance(task, list) else task


class TaskLogFilter(logging.Filter):
    """Adds `task_id`, `task_type`, `task_queue` and `task_attempt` to log records. Add it to a logging handler.

    Outside a task the values are "-". In a batch handler they describe the first task, and `task_id` ends with the number
    of other tasks, as in "+9". Values that a record already has are kept.
    """

    def filter(self, record: logging.LogRecord) -> bool:
        task, fields = running.get(), vars(record)
        if isinstance(task, list):
            fields.setdefault("task_id", f"{task[0].id}+{len(task) - 1}")
            task = task[0]
        for name in ("id", "type", "queue", "attempt"):
            fields.setdefault(f"task_{name}", getattr(task, name, "-"))
        return True


def enable_loggers() -> None:
    """By default, `dictConfig` and `fileConfig` disable every existing logger that their configuration does not name."""
    for name in list(logging.root.manager.loggerDict):
        if name.partition(".")[0] == "penstock":
            logging.getLogger(name).disabled = False


def log_to_stderr(level: int | str) -> None:
    """Configures logging with task ids, unless the root logger already has a handler."""
    handler = logging.StreamHandler()
    handler.addFilter(TaskLogFilter())
    logging.basicConfig(
        level=level, format="%(asctime)s %(levelname)s [%(task_id)s] %(name)s: %(message)s", handlers=[handler]
    )
