"""`enqueue_many`: builds one request for all tasks."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain
from typing import Any

from penstock import _tracing
from penstock._clock import monotonic
from penstock._files.inputs import Inputs
from penstock._modes.mode import Mode
from penstock._new_task import NewTask, require_new_task
from penstock._options import varint
from penstock._producer import outgoing
from penstock._producer.core import Core, check_transaction
from penstock._producer.frames import Part
from penstock._times import Seconds
from penstock.errors import InvalidArgument

_TASKS_MAX = 10_000


class AtomicEnqueue:
    """One call. A generator may reuse a path or close a file, so a task's files are read before the next is taken."""

    def __init__(self, tasks: Iterable[NewTask[Any]]) -> None:
        self.taken: list[NewTask[Any]] = []
        """Empty only if there are no tasks."""
        self.result_types: list[Any] = []
        self._rest: Iterator[NewTask[Any]] | None = None
        is_lazy = not isinstance(tasks, list | tuple)
        for task in (items := iter(tasks)):
            self.taken.append(task if type(task) is NewTask else require_new_task(task))
            if is_lazy and "files" in task.options:
                self._rest = map(require_new_task, items)
                break

    async def build(self, core: Core, mode: Mode, timeout: Seconds | None, done: Any) -> Part:
        if len(self.taken) > _TASKS_MAX:
            raise _too_many(f"{len(self.taken):,}")
        check_transaction(self.taken[0].type)
        seconds = core.deadline(timeout) - monotonic()
        parts: list[bytes] = []
        queues: list[str] = []
        types: list[str] = []
        count = len(self.taken) if self._rest is None else 0
        span = _tracing.EnqueueSpan(self.taken[0].queue, count) if _tracing.enabled else None
        headers = span.headers if span else None
        try:
            async with Inputs() as inputs:
                for index, task in enumerate(chain(self.taken, self._rest or ())):
                    if index == _TASKS_MAX:
                        raise _too_many("more")
                    try:
                        queue, type_, data, sources = outgoing.write(
                            task.queue, task.type, task.payload, task.options, headers
                        )
                        if sources:
                            inputs.add(index, queue, sources)
                    except InvalidArgument as error:
                        raise type(error)(f"tasks[{index}].{error}", field=f"tasks[{index}].{error.field}") from None
                    if sources and self._rest is not None:
                        await inputs.read(core, mode, seconds)
                    parts += (b"\x12", varint(len(data)), data)
                    queues.append(queue)
                    types.append(type_)
                    self.result_types.append(task._result)
        except Exception as error:
            if span:
                span.end(error)
            raise
        done = span.before(done) if span else done
        return Part(b"".join(parts), queues, monotonic() + seconds, done, types, inputs if inputs.files else None)


def _too_many(count: str) -> InvalidArgument:
    problem = f"must be at most {_TASKS_MAX:,} in a call, got {count}"
    return InvalidArgument(f"tasks: {problem}; use client.enqueue_all, which splits them", field="tasks")
