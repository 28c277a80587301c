"""Handlers in processes of their own: one that crashes costs its task, not the worker, and one that is cancelled is ended.

A child is started anew, not forked, so that it shares nothing with the worker's threads and connections. It imports the
handler by its name, runs one task after the other, and ends with the worker.
"""

from __future__ import annotations

import contextlib
import importlib
import logging
import multiprocessing
import os
import pickle
import signal
import threading
import time
from collections.abc import Callable
from multiprocessing.connection import Connection
from typing import Any

from penstock import _timer
from penstock._context import Context, Reporter
from penstock._handlers import Handler, Middleware, Signature, ended_early, run_plain
from penstock._outcome import Cancelled, Outcome
from penstock._proto import worker_service_pb2 as pb

_log = logging.getLogger("penstock.worker")
_CANCEL = getattr(signal, "SIGUSR1", signal.SIGTERM)


def reference(handler: Handler, middleware: list[Middleware]) -> bytes:
    """What a child finds the handler by."""
    function = handler.function
    module, name = getattr(function, "__module__", None), getattr(function, "__qualname__", "")
    if not module or "<" in name:
        raise TypeError(
            f"{handler.type}: a handler in a process is found by its name: define {name or function!r} at the top of a module"
        )
    try:
        return pickle.dumps((handler.type, module, name, handler.signature.fields, middleware))
    except Exception as error:
        raise TypeError(f"{handler.type}: a middleware of handlers in processes needs a name: {error}") from None


class Processes:
    """Children that wait for tasks."""

    def __init__(self, reporter: Reporter, references: dict[str, bytes]) -> None:
        self._reporter = reporter
        self._references = references
        self._lock = threading.Lock()
        self._idle: list[_Child] = []
        self._all: set[_Child] = set()

    def run(self, handler: Handler, context: Context) -> Outcome:
        """Blocks its thread until the task has ended, or its process."""
        with self._lock:
            child = self._idle.pop() if self._idle else None
        if child is None or not child.process.is_alive():
            child = _Child()
            with self._lock:
                self._all.add(child)
        outcome, goes_on = child.run(self._references[handler.type], handler, context, self._reporter)
        with self._lock:
            if goes_on:
                self._idle.append(child)
            else:
                self._all.discard(child)
        if not goes_on:
            child.close()
        return outcome

    def stop(self) -> None:
        with self._lock:
            children, self._all = list(self._all), set()
        for child in children:
            child.process.kill()
        for child in children:
            child.close()


class _Child:
    def __init__(self) -> None:
        spawn = multiprocessing.get_context("spawn")
        self.pipe, childs_pipe = spawn.Pipe()
        # No daemon in the sense of multiprocessing: those may have no children of their own.
        self.process = spawn.Process(target=_serve, args=(childs_pipe,), name="penstock-handler", daemon=False)
        self.process.start()
        childs_pipe.close()
        self._known: set[str] = set()
        self._runs: Context | None = None

    def run(self, reference: bytes, handler: Handler, context: Context, reporter: Reporter) -> tuple[Outcome, bool]:
        """How the task ended, and whether the process takes another."""
        try:
            delivery = context._delivery.SerializeToString()
            self.pipe.send((None if handler.type in self._known else reference, handler.type, delivery))
            self._known.add(handler.type)
            self._runs = context
            context.on_cancel(lambda: self._cancel(context, handler.kill_grace))
            while True:
                kind, value = self.pipe.recv()
                if kind == "ended":
                    self._runs = None
                    values, context._tasks = value
                    outcome = Outcome("done")
                    for name, each in values.items():
                        setattr(outcome, name, each)
                    # One that was interrupted may have left anything behind.
                    return outcome, not context.cancelled
                getattr(reporter, kind)(context._run, *value)
        except (EOFError, OSError):
            self._runs = None
            self.process.join()
            code = self.process.exitcode or 0
            how = f"by {signal.Signals(-code).name}" if code < 0 else f"with exit code {code}"
            message = f"the handler's process ended {how}"
            return Outcome("retry", error_type="process", message=message, surprise=True), False

    def _cancel(self, context: Context, grace: float) -> None:
        pid = self.process.pid
        if self._runs is not context or pid is None or self.process.exitcode is not None:
            return
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, _CANCEL)
        _timer.call_at(time.monotonic() + grace, self.process.kill)

    def close(self) -> None:
        self.pipe.close()
        self.process.join(5)


# In the child.


class _Reports:
    """Sends the handler's words to the worker."""

    def __init__(self, pipe: Connection) -> None:
        self._pipe = pipe
        self._lock = threading.Lock()

    def send(self, kind: str, *value: Any) -> None:
        with self._lock:
            self._pipe.send((kind, value))

    def progress(self, run: Any, percent: float, text: str) -> None:
        self.send("progress", percent, text)

    def log(self, run: Any, line: str) -> None:
        self.send("log", line)

    def checkpoint(self, run: Any, data: bytes) -> None:
        self.send("checkpoint", data)


def _serve(pipe: Connection) -> None:
    """The child's life."""
    handlers: dict[str, tuple[Handler, list[Middleware]]] = {}
    running: list[Context] = []

    def cancel(number: int, frame: Any) -> None:
        if running:
            running[0]._cancel("cancelled")
            raise Cancelled("cancelled")

    # Signals to the whole group, as Ctrl-C sends them, are the worker's business: it drains.
    signal.signal(signal.SIGINT, lambda number, frame: None)
    if _CANCEL is not signal.SIGTERM:
        signal.signal(signal.SIGTERM, lambda number, frame: None)
    signal.signal(_CANCEL, cancel)
    parent = multiprocessing.parent_process()
    if parent is not None:
        threading.Thread(target=_end_with, args=(parent.join,), daemon=True).start()
    reports = _Reports(pipe)
    while True:
        try:
            reference, type_, data = pipe.recv()
        except (EOFError, OSError):
            return
        if reference is not None:
            handlers[type_] = _load(reference)
        handler, middleware = handlers[type_]
        context = Context(pb.Delivery.FromString(data), reports)
        running.append(context)
        try:
            outcome = run_plain(handler, context, middleware)
        except Cancelled:  # in the moment in which it ended
            outcome = Outcome("cancelled")
        running.clear()
        outcome = ended_early(context, outcome)
        values = {name: getattr(outcome, name) for name in Outcome.__slots__}
        reports.send("ended", values, context._tasks)


def _end_with(parent_ends: Callable[[], None]) -> None:
    parent_ends()
    os._exit(1)


def _load(reference: bytes) -> tuple[Handler, list[Middleware]]:
    type_, module, name, fields, middleware = pickle.loads(reference)
    found: Any = importlib.import_module(module)
    for part in name.split("."):
        found = getattr(found, part)
    function = getattr(found, "__wrapped__", found)  # the decorator of a task leaves a Task in its place
    return Handler(type_, function, Signature(function, fields=fields)), middleware
