"""Collects the tasks of `enqueue_many`, which reads their files only after it has all of them."""

from __future__ import annotations

import os
import stat
import zlib
from collections.abc import Iterable, Mapping
from typing import Any, TypeVar

from penstock._files.models import Upload
from penstock._new_task import NewTask, require_new_task
from penstock.errors import InvalidArgument

T = TypeVar("T")

# Two quick writes can have the same modification time.
_COMPARED_BYTES = 4 << 10


def collect(tasks: Iterable[NewTask[T]]) -> list[NewTask[T]]:
    """Refuses a generator that writes the content of several tasks to one path."""
    if isinstance(tasks, list | tuple):
        return [task if type(task) is NewTask else require_new_task(task) for task in tasks]
    collected: list[NewTask[T]] = []
    versions: dict[str, object] = {}
    for task in tasks:
        collected.append(task if type(task) is NewTask else require_new_task(task))
        for path in _paths(task.options["files"]) if "files" in task.options else ():
            if versions.setdefault(path, version := _version(path)) != version:
                field = f"tasks[{len(collected) - 1}].files"
                problem = f"{path!r} has changed since an earlier task named it, and enqueue_many has not read it yet"
                raise InvalidArgument(f"{field}: {problem}; use a path for each task, or enqueue_all", field=field)
    return collected


def _paths(files: Any) -> list[str]:
    sources = files.values() if isinstance(files, Mapping) else ()
    contents = (each.source if isinstance(each, Upload) else each for each in sources)
    return [os.fspath(each) for each in contents if isinstance(each, str | os.PathLike)]


def _version(path: str) -> object:
    try:
        if not stat.S_ISREG((status := os.stat(path)).st_mode):
            return None
        with open(path, "rb") as file:
            return status.st_size, status.st_mtime_ns, zlib.crc32(file.read(_COMPARED_BYTES))
    except (OSError, ValueError):  # the validation of the task reports it
        return None
