"""Functions that a worker calls when it starts or stops, and when an attempt fails."""

from __future__ import annotations

import contextvars
import inspect
import logging
import queue
import threading
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any

from penstock._context import Context
from penstock._current import running
from penstock._outcome import Outcome
from penstock._proto import task_pb2
from penstock._worker import django_connections
lazy from penstock._worker.event_loop import EventLoop

_log = logging.getLogger("penstock.worker")
_BACKLOG_MAX = 10_000

Hook = Callable[..., Any]


@dataclass(frozen=True)
class Failure:
    """Why an attempt failed or a task is dead, as `on_failed` and `on_dead` hooks receive it."""

    type: str
    message: str
    detail: str
    """The traceback, if there is one."""
    exception: BaseException | None
    """None if the handler raised nothing, as after a timeout, or if it ran in another process."""
    dead: bool
    """No further attempt follows."""


def failure_of(context: Context, outcome: Outcome) -> Failure:
    dead = outcome.kind == "reject" or (1 if context._attempts_reset else context.attempt) >= context.max_attempts
    return Failure(outcome.error_type, outcome.message, outcome.detail, outcome.error, dead and not outcome.stop)


@dataclass
class Hooks:
    start: list[Hook] = field(default_factory=list)
    stop: list[Hook] = field(default_factory=list)
    failed: list[Hook] = field(default_factory=list)
    dead: list[Hook] = field(default_factory=list)

    @staticmethod
    def merge(parts: Iterable[Hooks]) -> Hooks:
        merged = Hooks()
        for part in parts:
            for name, hooks in vars(merged).items():
                hooks += [hook for hook in getattr(part, name) if hook not in hooks]
        return merged

    def run_start(self, loop: EventLoop) -> None:
        for hook in self.start:
            call(hook, loop)

    def run_stop(self, loop: EventLoop) -> None:
        _call_logged(reversed(self.stop), loop)

    def for_failure(self, failure: Failure) -> list[Hook]:
        return [*self.failed, *self.dead] if failure.dead else self.failed


def call(hook: Hook, loop: EventLoop, *arguments: Any) -> None:
    if inspect.isawaitable(value := hook(*arguments)):
        loop.wait(value)


def _call_logged(hooks: Iterable[Hook], loop: EventLoop, *arguments: Any) -> None:
    for hook in hooks:
        try:
            call(hook, loop, *arguments)
        except BaseException:
            _log.exception("hook failed hook=%s", getattr(hook, "__qualname__", hook))


class FailureHooks:
    """Calls the hooks for failures in order, on a thread that neither handlers nor the session depend on."""

    def __init__(self, by_type: dict[str, Hooks], loop: EventLoop) -> None:
        self._by_type = by_type
        self._loop = loop
        self._backlog: queue.Queue[tuple[list[Hook], Context, Failure] | None] = queue.Queue()
        self._thread = threading.Thread(target=self._run, name="penstock-hooks", daemon=True)
        self._thread.start()

    def post(self, context: Context, outcome: Outcome) -> None:
        failure = failure_of(context, outcome)
        self._post(self._by_type[context.type].for_failure(failure), context, failure)

    def post_death(self, context: Context, error: task_pb2.TaskError) -> None:
        """For a dead task that the broker has sent."""
        failure = Failure(error.type, error.message, error.detail, exception=None, dead=True)
        self._post(self._by_type[context.type].dead, context, failure)

    def _post(self, hooks: list[Hook], context: Context, failure: Failure) -> None:
        if self._backlog.qsize() >= _BACKLOG_MAX:
            _log.error(
                "hooks skipped task=%s: %d failures are waiting; make the hooks faster", context.id, _BACKLOG_MAX
            )
        else:
            self._backlog.put((hooks, context, failure))

    def _run(self) -> None:
        for hooks, context, failure in iter(self._backlog.get, None):
            variables = contextvars.Context()
            variables.run(running.set, context)
            variables.run(django_connections.around, _call_logged, hooks, self._loop, context, failure)

    def close(self, timeout: float) -> None:
        self._backlog.put(None)
        self._thread.join(timeout)
        if self._thread.is_alive():
            _log.warning("stopping before the hooks have finished failures=%d", self._backlog.qsize())
