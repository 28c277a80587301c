"""The worker's side of handlers in child processes: a crash costs one attempt, and a cancelled handler can be killed.

A child is spawned, not forked, so it shares no threads or connections with the worker. It leads a process group, which is
killed when the child ends. `_child` is its main program.
"""

from __future__ import annotations

import atexit
import contextlib
import copy
import functools
import logging
import multiprocessing
import os
import signal
import sys
import threading
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from penstock import _child, _signals, _timer
from penstock._binding import BoundHandler
from penstock._child_setup import ChildSetup
from penstock._clock import monotonic
from penstock._context import Context
from penstock._outcome import Limits, Outcome
from penstock._references import refer
from penstock._workflows.transport import ReplyWriter
from penstock.errors import InvalidArgument

_log = logging.getLogger("penstock.worker")
# How long an idle child may take for its stop hooks and its exit.
_EXIT_WAIT = 5.0
# A process that the handler forked keeps the pipes open after the child's death, so the child is also polled.
_POLL = 0.5


@dataclass(frozen=True)
class Recycling:
    """When a child is replaced after an attempt."""

    max_tasks: int | None = None
    max_memory: int | None = None

    def __post_init__(self) -> None:
        if self.max_tasks is not None and self.max_tasks < 1:
            raise InvalidArgument(
                f"max_tasks_per_child: must be at least 1, got {self.max_tasks}", field="max_tasks_per_child"
            )
        if self.max_memory is not None and self.max_memory < 8 << 20:
            raise InvalidArgument(
                f"max_memory_per_child: must be at least 8 MiB, got {self.max_memory:,} bytes",
                field="max_memory_per_child",
            )
        if self.max_memory is not None and os.name == "nt":
            raise InvalidArgument(
                "max_memory_per_child: is not supported on Windows; use max_tasks_per_child",
                field="max_memory_per_child",
            )

    def is_due(self, tasks: int, memory: int) -> bool:
        return tasks == self.max_tasks or (self.max_memory is not None and memory > self.max_memory)


class Processes:
    """A pool of children that grows on demand. Any thread may call it."""

    def __init__(
        self, handlers: Iterable[BoundHandler], setup: ChildSetup, recycling: Recycling, limits: Limits
    ) -> None:
        if "gevent.monkey" in sys.modules and sys.modules["gevent.monkey"].is_module_patched("threading"):
            raise InvalidArgument(
                "processes: not supported with gevent; run these handlers in a worker without monkey patching",
                field="processes",
            )
        self._references = {
            each.type: _child.HandlerReference(
                refer(each.type, each.function),
                each.signature.fields,
                each.unknown_fields,
                [refer("middleware", middleware) for middleware in each.middleware],
            )
            for each in handlers
        }
        self._setup = setup
        self._recycling = recycling
        self._limits = limits
        self._lock = threading.Lock()
        self._idle: list[_Process] = []
        self._all: set[_Process] = set()
        self._stopped = False
        atexit.register(self.close)  # multiprocessing would wait forever for the children of a running worker

    def run(self, handler: BoundHandler, context: Context) -> Outcome:
        """Blocks until the attempt or its process has ended."""
        child = self._take()
        try:
            outcome, state, memory = child.run(self._references[handler.type], handler, context, self._limits)
        except BaseException:
            self._retire(child, 0)
            raise
        child.tasks += state == "ran"
        context._tasks = outcome.tasks
        if state == "broken" or (state == "ran" and context.cancelled):
            # Its programs must be gone before another attempt can start.
            self._retire(child, 0)
        elif self._recycling.is_due(child.tasks, memory):
            _log.info("recycling a child process pid=%s tasks=%d memory=%s", child.pid, child.tasks, memory or "-")
            child.ask_to_exit()
            threading.Thread(target=self._retire, args=(child, _EXIT_WAIT), name="penstock-retire", daemon=True).start()
        else:
            with self._lock:
                self._idle.append(child)
        return outcome

    def _take(self) -> _Process:
        while True:
            with self._lock:
                if self._stopped:
                    raise RuntimeError("the worker has stopped")
                if not self._idle:
                    child = _Process(self._setup, measure=self._recycling.max_memory is not None)
                    self._all.add(child)
                    return child
                child = self._idle.pop()
            if child.exit_code() is None:
                return child
            self._retire(child, 0)

    def _retire(self, child: _Process, wait: float) -> None:
        child.end(wait)
        child.close_pipes()
        with self._lock:
            self._all.discard(child)

    def close(self) -> None:
        atexit.unregister(self.close)
        with self._lock:
            self._stopped = True
            idle, self._idle, children = self._idle, [], list(self._all)
        for child in idle:
            child.ask_to_exit()
        deadline = monotonic() + _EXIT_WAIT
        for child in sorted(children, key=lambda each: each.exiting):
            child.end(max(deadline - monotonic(), 0) if child.exiting else 0)
        for child in idle:
            child.close_pipes()


class _Process:
    def __init__(self, setup: ChildSetup, measure: bool) -> None:
        spawn = multiprocessing.get_context("spawn")
        requests, self._requests = spawn.Pipe(duplex=False)
        self._reports, reports = spawn.Pipe(duplex=False)
        cancels, self._cancels = spawn.Pipe(duplex=False)
        replies, reply_pipe = spawn.Pipe(duplex=False)
        self._replies = ReplyWriter(reply_pipe)
        # A daemon in the sense of multiprocessing could not have children.
        self._process = spawn.Process(
            target=_child.serve,
            args=(requests, reports, cancels, replies, setup, measure),
            name="penstock-handler",
            daemon=False,
        )
        with requests, reports, cancels, replies, _signals.stop_blocked():
            self._process.start()
        assert self._process.pid is not None
        self.pid = self._process.pid
        self.tasks = 0
        self.exiting = False
        self._types: set[str] = set()
        self._limits: Limits | None = None
        self._lock = threading.Lock()
        self._running: Context | None = None
        self._killed = False
        self._watch()

    def run(
        self, reference: _child.HandlerReference, handler: BoundHandler, context: Context, limits: Limits
    ) -> tuple[Outcome, _child.State, int]:
        """Returns the outcome, the child's state and its resident memory."""
        self._running = context
        context.on_cancel(lambda: self._cancel(context, handler.kill_grace))
        try:
            self._requests.send(self._request(reference, context, limits))
            while True:
                kind, values = self._reports.recv()
                if kind == "ended":
                    return Outcome.unpack(values[0]), values[1], values[2]
                if kind == "step_call":
                    method, request, call_id = values
                    values = (method, request, functools.partial(self._replies.send, call_id))
                getattr(context._reporter, kind)(context._run, *values)
        except (EOFError, OSError):
            self.end(_POLL)
            return Outcome("retry", error_type="process", message=self._describe_end(), surprise=True), "broken", 0
        finally:
            with self._lock:
                self._running = None

    def _request(self, reference: _child.HandlerReference, context: Context, limits: Limits) -> tuple[Any, ...]:
        """Leaves out what the child already has."""
        is_new, changed = context.type not in self._types, limits != self._limits
        self._types.add(context.type)
        if changed:
            self._limits = copy.copy(limits)
        return context._delivery.SerializeToString(), reference if is_new else None, self._limits if changed else None

    def _describe_end(self) -> str:
        code = self.exit_code() or 0
        if code >= 0:
            return f"the handler's process exited with code {code}"
        names = {each.value: each.name for each in signal.Signals}
        return f"the handler's process was killed by {names.get(-code, f'signal {-code}')}"

    def _cancel(self, context: Context, grace: float) -> None:
        with self._lock:
            if self._running is context:
                _timer.call_at(monotonic() + grace, lambda: self._kill() if self._running is context else None)
                with contextlib.suppress(BrokenPipeError):  # it has died, which `run` reports
                    self._cancels.send(context.cancel_reason)

    def exit_code(self) -> int | None:
        return self._process.exitcode

    def _watch(self) -> None:
        if self._process.exitcode is not None:
            self._kill()
        elif not self._killed:
            _timer.call_at(monotonic() + _POLL, self._watch)

    def _kill(self) -> None:
        with self._lock:
            if self._killed:  # the process id may have been reused since
                return
            self._killed = True
            self._process.kill()  # a child that is still starting has no group
            if sys.platform != "win32":
                with contextlib.suppress(ProcessLookupError, PermissionError):  # no member is left that we may kill
                    os.killpg(self.pid, signal.SIGKILL)

    def ask_to_exit(self) -> None:
        self.exiting = True
        with contextlib.suppress(BrokenPipeError):
            self._requests.send(None)

    def end(self, wait: float) -> None:
        """Waits up to `wait` seconds for the child's exit, then kills its group."""
        self._process.join(wait)
        self._kill()
        deadline = monotonic() + _EXIT_WAIT
        while self.exit_code() is None and monotonic() < deadline:  # another thread may be reaping it
            self._process.join(_POLL)

    def close_pipes(self) -> None:
        for pipe in (self._requests, self._reports, self._cancels):
            pipe.close()
        self._replies.close()
