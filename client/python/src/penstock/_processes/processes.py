"""The worker's side of handlers in child processes: a crash costs one attempt, and a cancelled handler can be killed.

A child is spawned, or forked from a spawned template (`preload`), so it shares no threads or connections with the worker.
It leads a process group, which is killed when the child ends. `child` is its main program.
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
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from multiprocessing.connection import Connection
from multiprocessing.process import BaseProcess
from typing import TYPE_CHECKING, Any, Literal

from penstock import _timer
from penstock._clock import monotonic
from penstock._context import Context
from penstock._handlers.binding import BoundHandler
from penstock._handlers.references import refer
from penstock._outcome import Limits, Outcome
from penstock._processes import child as _child
from penstock._processes import message_pipe
from penstock._processes.child_setup import ChildSetup
from penstock._processes.preload.forked import ForkedProcess
from penstock._warnings import warn
from penstock._worker import signals
from penstock._worker.checkpoint import Checkpoint
from penstock._workflows.transport import ReplyWriter
from penstock.errors import InvalidArgument

if TYPE_CHECKING:
    from penstock._processes.preload.preloader import Preloader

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
        self,
        handlers: Iterable[BoundHandler],
        setup: ChildSetup,
        recycling: Recycling,
        limits: Limits,
        preload: bool | Literal["force"] = False,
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
        self._draining = False
        self._pid = os.getpid()
        self._measure = recycling.max_memory is not None
        self._preloader = self._preload(force=preload == "force") if preload else None
        atexit.register(self.close)  # multiprocessing would wait forever for the children of a running worker

    def _preload(self, *, force: bool) -> Preloader | None:
        if sys.platform != "linux":
            warn("skipped-preload", "platform", "preload needs Linux, so child processes are spawned; omit it", _log)
            return None
        from penstock._processes.preload import generators, preloader, template

        handlers = list(self._references.values())
        options = template.Options(self._setup, handlers, self._measure, force, generators.fingerprints())
        return preloader.Preloader(options)

    def run(self, handler: BoundHandler, context: Context) -> Outcome:
        """Blocks until the attempt or its process has ended."""
        context._ended = True  # only hooks see this context; the handler has its own
        child = self._take_idle() or self._fork(context)
        if child is None:
            if context.cancelled:
                return Outcome("cancelled")
            child = self._take_idle() or self._spawn()
        try:
            if self._draining:
                child.drain()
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
        if context._run.output is not None:  # a child that has died could not wait for its writes
            flushed = threading.Event()
            context._reporter.flush_output(context._run, lambda _: flushed.set())
            flushed.wait()
        return outcome

    def drain(self) -> None:
        with self._lock:
            self._draining, children = True, list(self._all)
        for child in children:
            child.drain()

    def _take_idle(self) -> _Process | None:
        while True:
            with self._lock:
                if self._stopped or not self._idle:
                    return None
                child = self._idle.pop()
            if child.is_alive():
                return child
            self._retire(child, 0)

    def _fork(self, context: Context) -> _Process | None:
        if self._preloader is None:
            return None
        with _pipes() as (ours, theirs):
            process = self._preloader.fork(theirs, lambda: context.cancelled)
        if process is None:
            for pipe in ours:
                pipe.close()
            return None
        child = _Process(process, ours)
        with self._lock:
            if not self._stopped:
                self._all.add(child)
                return child
        self._retire(child, 0)
        return None

    def _spawn(self) -> _Process:
        with self._lock, _pipes() as (ours, theirs):
            if self._stopped:
                raise RuntimeError("the worker has stopped")
            # A daemon in the sense of multiprocessing could not have children.
            process = multiprocessing.get_context("spawn").Process(
                target=_child.serve, args=(*theirs, self._setup, self._measure), name="penstock-handler", daemon=False
            )
            with signals.stop_blocked():
                process.start()
            child = _Process(process, ours)
            self._all.add(child)
            return child

    def _retire(self, child: _Process, wait: float) -> None:
        child.end(wait)
        child.close_pipes()
        with self._lock:
            self._all.discard(child)

    def close(self) -> None:
        if self._pid != os.getpid():  # a fork of the worker inherits the exit handler
            return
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
        if self._preloader is not None:
            self._preloader.close()


@contextlib.contextmanager
def _pipes() -> Iterator[tuple[Sequence[Connection], Sequence[Connection]]]:
    """Yields the worker's and the child's ends in the order of `child.serve`, and then closes the child's."""
    requests, reports, cancels, replies = (multiprocessing.Pipe(duplex=False) for _ in range(4))
    with requests[0], reports[1], cancels[0], replies[0]:
        yield (requests[1], reports[0], cancels[1], replies[1]), (requests[0], reports[1], cancels[0], replies[0])


class _Process:
    def __init__(self, process: BaseProcess | ForkedProcess, pipes: Sequence[Connection]) -> None:
        self._process = process
        self._requests, self._reports, self._cancels, replies = pipes
        self._send = message_pipe.sender(self._requests)
        self._receive = message_pipe.receiver(self._reports)
        self._replies = ReplyWriter(replies)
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
        tasks: list[bytes] = []
        try:
            self._send(self._request(reference, context, limits))
            while True:
                kind, values = self._receive()
                if kind == "ended":
                    return Outcome.unpack(values[0]), values[1], values[2]
                if kind in ("step_call", "file_call"):
                    method, request, call_id = values
                    values = (method, request, functools.partial(self._replies.send, call_id))
                elif kind == "checkpoint":
                    data, start, added, task_bytes = values
                    tasks[start : start + len(added)] = added
                    values = (Checkpoint(data, tasks, start + len(added), task_bytes),)
                elif kind == "flush_output":
                    values = (functools.partial(self._replies.send, *values),)
                getattr(context._reporter, kind)(context._run, *values)
        except EOFError, OSError:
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
        code = self._process.take_exit_code() if isinstance(self._process, ForkedProcess) else self._process.exitcode
        if code is None:
            return "the handler's process ended with an unknown exit code"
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

    def drain(self) -> None:
        with self._lock, contextlib.suppress(OSError):  # it has died or been retired
            self._cancels.send(_child.DRAIN)

    def is_alive(self) -> bool:
        return self._process.is_alive()

    def _watch(self) -> None:
        if not self.is_alive():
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
            self._send(None)

    def end(self, wait: float) -> None:
        """Waits up to `wait` seconds for the child's exit, then kills its group."""
        self._process.join(wait)
        self._kill()
        deadline = monotonic() + _EXIT_WAIT
        while self.is_alive() and monotonic() < deadline:  # another thread may be reaping it
            self._process.join(_POLL)

    def close_pipes(self) -> None:
        with self._lock:
            for pipe in (self._requests, self._reports, self._cancels):
                pipe.close()
        self._replies.close()
        if isinstance(self._process, ForkedProcess):
            self._process.close()
