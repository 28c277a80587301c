"""A replacement for the broker and its workers in unit tests."""

from __future__ import annotations

import datetime
import sys
from contextlib import ExitStack
from typing import Any, Unpack

from penstock._convert import read
from penstock._handlers.registry import Handlers
from penstock._models import TaskInfo
from penstock._new_task import NewTask
from penstock._options import EnqueueOptions
from penstock._rpc import intercept
from penstock._task import Task
from penstock._times import Seconds, to_seconds
from penstock.testing._matching import Pattern, describe
from penstock.testing._runner import Runner
from penstock.testing._store import Store


class TestQueue:
    """Inside its `with` block, records the enqueues of every client in this process and runs them on request.

    Handlers are looked up in `handlers` first, then in everything that has been imported. With `inline`, each enqueue
    runs its task before it returns.
    """

    __test__ = False  # pytest must not collect this class

    def __init__(self, *handlers: Handlers, inline: bool = False) -> None:
        self._store = Store()
        self._runner = Runner(self._store, list(handlers), inline=inline)
        self._cleanup = ExitStack()

    def __enter__(self) -> TestQueue:
        if "django.apps" in sys.modules and sys.modules["django.apps"].apps.ready:
            from penstock.django._testing import test_project

            self._runner.handlers.append(self._cleanup.enter_context(test_project()))
            self._runner.django = True
        self._cleanup.callback(setattr, intercept, "current", intercept.current)
        intercept.current = self._runner
        return self

    def __exit__(self, *error: object) -> None:
        self._cleanup.close()

    @property
    def tasks(self) -> list[TaskInfo]:
        """The current state of every task, including finished ones, in the order of their enqueues."""
        return [read(TaskInfo, task) for task in self._store.tasks()]

    def output(self, task: str) -> list[Any]:
        """The values that a task has emitted, without those that a retry has made obsolete."""
        return self._store.outputs[self._store.get(task).task_id].values()

    def reported_costs(self, task: str) -> dict[str, int]:
        """The totals that a task has reported in all its runs."""
        return dict(self._store.outputs[self._store.get(task).task_id].costs)

    def assert_enqueued(
        self, task: NewTask[Any] | Task[..., Any] | str, *, count: int = 1, **options: Unpack[EnqueueOptions]
    ) -> None:
        """Asserts that exactly `count` matching tasks were enqueued, whether or not they have run.

        `task.with_args(...)` matches queue, type, arguments and options. A task function or a type name matches any
        arguments. In both cases the task must also have the given `options`.
        """
        __tracebackhide__ = True
        pattern = Pattern(task, options)
        specs = [each.spec for each in self._store.tasks()]
        found = sum(map(pattern.matches, specs))
        if found != count:
            enqueued = "".join(f"\n  {describe(spec)}" for spec in specs) or " nothing"
            raise AssertionError(f"expected {count}, found {found} of:\n  {pattern.describe()}\nenqueued:{enqueued}")

    def run_until_idle(self, *, raise_dead: bool = True) -> None:
        """Runs all due tasks on this thread, including follow-up tasks and retries, which skip their backoff.

        Raises `errors.TaskDead` for the first task that dies, unless `raise_dead` is false.
        """
        self._require_active()
        self._runner.run(self._runner.attempts(raise_dead=raise_dead))

    async def arun_until_idle(self, *, raise_dead: bool = True) -> None:
        """`run_until_idle` for async tests. Async handlers run on the caller's event loop."""
        self._require_active()
        await self._runner.arun(self._runner.attempts(raise_dead=raise_dead))

    def advance(self, by: Seconds) -> None:
        """Advances the queue's clock, so that delayed and snoozed tasks become due. Does not run them."""
        seconds = to_seconds(by, "by")
        if seconds < 0:
            raise ValueError(f"by: must not be negative, got {by}")
        self._store.advance(datetime.timedelta(seconds=seconds))

    def _require_active(self) -> None:
        if intercept.current is not self._runner:
            raise RuntimeError("this TestQueue is not active; run tasks inside `with TestQueue() as queue:`")
