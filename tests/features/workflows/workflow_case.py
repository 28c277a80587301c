"""Helpers that only the workflow tests use."""

import json
import zlib
from collections.abc import Iterable
from typing import Any

from harness.messages import Json, child, encode, word
from harness.task_case import TaskCase


def page(items: Iterable[Any], start: int = 0, end: int | None = None, queue: str = "q", **fields: Any) -> Json:
    """The page of a fan-out with items[start:end]. Without `end`, it is the last."""
    tasks, fingerprints = [], [0]
    for item in items:
        tasks.append(child(queue=queue, payload=encode(item)))
        fingerprints.append(zlib.crc32(json.dumps(item).encode(), fingerprints[-1]))
    part = slice(start, end)
    return {"offset": start, "tasks": tasks[part], "fingerprints": fingerprints[1:][part], "last": not end, **fields}


class WorkflowCase(TaskCase):
    def assert_steps(self, task: str, /, **states: str) -> None:
        self.assertEqual({name: word(one["state"]) for name, one in self.steps(task).items()}, states)
