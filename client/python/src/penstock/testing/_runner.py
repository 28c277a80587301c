"""Serves the calls of intercepted clients from a `Store`, and runs its tasks on the caller's thread.

Every operation is a generator of attempts, so that synchronous and asynchronous callers share its logic.
"""

from __future__ import annotations

import asyncio
import contextvars
import threading
from collections.abc import Generator, Sequence
from concurrent.futures import Future
from contextlib import closing
from dataclasses import dataclass, field
from itertools import zip_longest
from typing import Any

from penstock._context import Context
from penstock._convert import read
from penstock._current import running
from penstock._handlers import registry
from penstock._handlers.binding import BoundHandler
from penstock._handlers.registry import Handlers
from penstock._models import TaskInfo
from penstock._outcome import Outcome
from penstock._producer.waits import result_of
from penstock._proto import file_service_pb2 as file_pb
from penstock._proto import task_pb2 as pb
from penstock._proto import task_service_pb2 as service_pb
from penstock._worker.attempt import run_inline, run_inline_async
from penstock.errors import DeadlineExceeded, NotFound, TaskDead
from penstock.testing._files import create_link
from penstock.testing._steps import NotModeled
from penstock.testing._store import Changes, Store

_ATTEMPTS_MAX = 10_000
_NOT_FOUND = 5
_GET = "TaskService/GetTask"
_WAIT = "TaskService/WaitTask"


@dataclass(eq=False)
class Attempt:
    """One call of a handler. Whoever runs it fills in the outcomes."""

    handler: BoundHandler
    contexts: list[Context]
    outcomes: list[Outcome] = field(default_factory=list)
    ended: Future[None] = field(default_factory=Future)


# A step is an attempt to run, or the end of another caller's attempt to wait for.
Steps = Generator[Attempt | Future[None]]


class Runner:
    def __init__(self, store: Store, handlers: list[Handlers], *, inline: bool) -> None:
        self._store = store
        self.handlers = handlers
        self._lock = threading.Lock()
        self._in_flight: list[Attempt] = []
        self._inline = inline
        self.django = False

    # The interface of `intercept`.

    def enqueue(self, specs: list[pb.TaskSpec], uids: Sequence[str] = ()) -> list[service_pb.EnqueueResult]:
        results = self._store.add(specs, uids)
        self.run(self._inline_attempts())
        return results

    async def aenqueue(self, specs: list[pb.TaskSpec], uids: Sequence[str] = ()) -> list[service_pb.EnqueueResult]:
        results = self._store.add(specs, uids)
        await self.arun(self._inline_attempts())
        return results

    async def before_wait(self, task_id: str) -> None:
        await self.arun(self.attempts(raise_dead=False, until=self._store.get(task_id)))

    def watch(self, request: bytes) -> _Watch:
        task = self._store.select(service_pb.WatchTaskRequest.FromString(request))
        return _Watch(self, task, self._store.watch(task))

    def call(self, path: str, request: bytes) -> bytes:
        if path == _GET:
            task = self._store.select(service_pb.GetTaskRequest.FromString(request))
            return service_pb.GetTaskResponse(task=task).SerializeToString()
        if path == "TaskService/Enqueue":  # from `fetch`, whose wait runs the task
            (result,) = self._store.add([service_pb.EnqueueRequest.FromString(request).task])
            return service_pb.EnqueueResponse(result=result).SerializeToString()
        if path == "TaskService/InvalidateCache":
            return service_pb.InvalidateCacheResponse(found=False).SerializeToString()
        if path == "FileService/CreateFileLink":
            link = file_pb.CreateFileLinkRequest.FromString(request)
            return create_link(link, self._store.get, self._store._now()).SerializeToString()
        if path.startswith("FileService/"):
            return self._store.files.call(path.removeprefix("FileService/"), request, self._store.get)
        if path == "TaskService/WaitTasks":
            return self._wait_for_all(service_pb.WaitTasksRequest.FromString(request)).SerializeToString()
        if path != _WAIT:
            raise NotModeled(path)
        wait = service_pb.WaitTaskRequest.FromString(request)
        task = self._store.select(wait)
        if wait.unique_key:  # the client continues by ID
            return service_pb.WaitTaskResponse(task=task).SerializeToString()
        self._run_until_finished(task)
        return service_pb.WaitTaskResponse(task=task, finished=True).SerializeToString()

    def _wait_for_all(self, request: service_pb.WaitTasksRequest) -> service_pb.WaitTasksResponse:
        response = service_pb.WaitTasksResponse()
        for index, task_id in enumerate(request.task_ids):
            try:
                task = self._store.get(task_id)
            except NotFound as error:
                response.entries.add(index=index, error_code=_NOT_FOUND, error_message=error.message)
            else:
                self._run_until_finished(task)
                response.entries.add(index=index, task=task)
        return response

    def _run_until_finished(self, task: pb.Task) -> None:
        self.run(self.attempts(raise_dead=False, until=task))
        if not task.HasField("end_time"):
            raise _nothing_to_run(task)

    # Choosing attempts.

    def _inline_attempts(self) -> Steps:
        # What a handler enqueues runs after that handler.
        if self._inline and running.get() is None:
            yield from self.attempts(raise_dead=True)

    def attempts(self, *, raise_dead: bool, until: pb.Task | None = None) -> Steps:
        limit = len(self._store) + _ATTEMPTS_MAX
        for _ in range(limit):
            with self._lock:
                if until is not None and until.HasField("end_time"):
                    return
                step = self._start() or self._blocker_of(until)
            if step is None:
                return
            if isinstance(step, Future):
                yield step
                continue
            try:
                yield step
            finally:
                self._finish(step)
            for context, outcome in zip(step.contexts, step.outcomes, strict=True):
                _check(self._store.get(context.id), outcome, raise_dead)
        if runnable := self._store.next_runnable():
            raise RuntimeError(
                f"TestQueue is not idle after {limit:,} attempts; does {runnable[0].spec.type} enqueue or "
                "release itself without a delay?"
            )

    def _start(self) -> Attempt | None:
        runnable = self._store.next_runnable()
        if not runnable:
            return None
        type_ = runnable[0].spec.type
        if runnable[0].spec.HasField("workflow"):
            raise NotModeled(f"running a graph ({type_})")
        preferred = (handlers._resolve().get(type_) for handlers in self.handlers)
        handler = next(filter(None, preferred), None) or registry.find_handler(type_)
        if handler is None:
            raise LookupError(f"no handler for task type {type_!r}; import its module or pass it to TestQueue(...)")
        tasks = self._store.next_runnable(handler.batch_size or 1, type_)
        self._in_flight.append(Attempt(handler, [self._store.start(task) for task in tasks]))
        return self._in_flight[-1]

    def _blocker_of(self, task: pb.Task | None) -> Future[None] | None:
        """Another thread or coroutine may be running the task, or its predecessor with the same FIFO key."""
        if task is None or running.get() is not None:
            return None
        for attempt in self._in_flight:
            if any(each.id == task.task_id or each.key == task.spec.key != "" for each in attempt.contexts):
                return attempt.ended
        return None

    def _finish(self, attempt: Attempt) -> None:
        with self._lock:
            self._in_flight.remove(attempt)
            attempt.ended.set_result(None)
            # There are no outcomes if the caller was interrupted or a hook raised.
            for context, outcome in zip_longest(attempt.contexts, attempt.outcomes):
                self._store.finish(self._store.get(context.id), outcome or Outcome("release"))

    # Running them. As in a worker, a handler inherits no context variables.

    def run(self, steps: Steps) -> None:
        with closing(steps):
            for step in steps:
                if (self.django or isinstance(step, Future)) and _on_event_loop():
                    raise RuntimeError(
                        "TestQueue cannot run this task from a blocking call on an event loop; await aenqueue() or "
                        "arun_until_idle() instead"
                    )
                if isinstance(step, Future):
                    step.result()
                else:
                    step.outcomes = contextvars.Context().run(self._run, step)

    async def arun(self, steps: Steps) -> None:
        with closing(steps):
            for step in steps:
                if isinstance(step, Future):
                    await asyncio.shield(asyncio.wrap_future(step))
                else:
                    step.outcomes = await asyncio.create_task(self._arun(step), context=contextvars.Context())

    # Under Django, asgiref keeps ORM calls on the thread that has the test's transaction.

    def _run(self, attempt: Attempt) -> list[Outcome]:
        if self.django and attempt.handler.where == "loop":
            from asgiref.sync import async_to_sync

            return async_to_sync(run_inline_async)(attempt.handler, attempt.contexts)
        return run_inline(attempt.handler, attempt.contexts)

    async def _arun(self, attempt: Attempt) -> list[Outcome]:
        if attempt.handler.where == "loop":
            return await run_inline_async(attempt.handler, attempt.contexts)
        if self.django:
            from asgiref.sync import sync_to_async

            return await sync_to_async(run_inline)(attempt.handler, attempt.contexts)
        return run_inline(attempt.handler, attempt.contexts)


@dataclass
class _Watch:
    """Replays the changes of a task. When none is left, it runs the queue as a wait does."""

    runner: Runner
    task: pb.Task
    changes: Changes

    def read(self) -> bytes:
        if not self.changes:
            self.runner.run(self.runner.attempts(raise_dead=False, until=self.task))
        return self._take()

    async def aread(self) -> bytes:
        if not self.changes:
            await self.runner.arun(self.runner.attempts(raise_dead=False, until=self.task))
        return self._take()

    def _take(self) -> bytes:
        if not self.changes:
            raise _nothing_to_run(self.task)
        return self.changes.popleft()


def _nothing_to_run(task: pb.Task) -> DeadlineExceeded:
    return DeadlineExceeded(
        f"task {task.task_id} ({task.spec.type}) is {read(TaskInfo, task).state}, and TestQueue has nothing "
        "to run; call advance() to make delayed and snoozed tasks due"
    )


def _on_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def _check(task: pb.Task, outcome: Outcome, raise_dead: bool) -> None:
    # A retry must not hide Ctrl-C, a cancellation of the test, pytest.fail() or a failed assertion.
    error = outcome.error
    if error is not None and (
        isinstance(error, AssertionError | NotModeled) or not isinstance(error, Exception | SystemExit)
    ):
        raise error
    if outcome.cool:
        raise NotModeled("cooldowns (cool=)")
    if raise_dead and task.state == pb.TASK_STATE_DEAD:
        try:
            result_of(read(TaskInfo, task), Any)
        except TaskDead as dead:
            raise dead from error
