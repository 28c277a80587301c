"""The main program of a child process, which runs one attempt at a time for `processes`."""

from __future__ import annotations

import contextlib
import io
import multiprocessing
import os
import signal
import sys
import threading
from collections.abc import Mapping
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, Literal, NamedTuple

from penstock._context import Context
from penstock._handlers.binding import BoundHandler
from penstock._handlers.handlers import Handler, UnknownFields
from penstock._handlers.references import resolve
from penstock._handlers.signature import Signature
from penstock._hooks import Hooks
from penstock._outcome import Cancelled, Limits, Outcome
from penstock._processes import message_pipe
from penstock._processes.child_setup import ChildSetup
from penstock._proto import worker_service_pb2 as pb
from penstock._rpc.calls import Done
from penstock._worker import signals
from penstock._worker.attempt import run_on_thread
from penstock._worker.checkpoint import Checkpoint
from penstock._worker.event_loop import EventLoop
from penstock._worker.verdict import of_error
from penstock._worker.worker_core import CancelReason
from penstock._workflows.transport import ReplyReader

# The child sends it to its own main thread, to interrupt a handler that blocks.
_INTERRUPT = getattr(signal, "SIGUSR1", signal.SIGINT)
# The worker sends it instead of the reason for a cancellation.
DRAIN = "drain"

# "skipped": the attempt was cancelled before its handler began. "broken": the child's setup failed, or the function
# of a step is still running after its timeout.
State = Literal["ran", "skipped", "broken"]


class HandlerReference(NamedTuple):
    function: bytes
    fields: bool
    unknown_fields: UnknownFields
    middleware: list[bytes]


def serve(
    requests: Connection,
    reports: Connection,
    cancels: Connection,
    replies: Connection,
    setup: ChildSetup,
    measure: bool,
) -> None:
    """`measure`: report the resident memory with each outcome."""
    if sys.platform != "win32":
        if os.getsid(0) != os.getpid():
            os.setsid()
        for pipe in (requests, reports, cancels, replies):
            os.set_inheritable(pipe.fileno(), False)
    _end_with_worker()
    # A crash or a kill would lose buffered output, and `python -u` does not apply to a spawned process.
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    child = _Child(reports, replies, setup)
    # A service manager may send SIGTERM to all processes. The worker drains then, so the child continues.
    with signals.handled({*signals.STOP, _INTERRUPT}, child.on_signal), contextlib.closing(child):
        signals.unblock_stop()
        threading.Thread(target=child.await_cancel, args=(cancels,), name="penstock-cancel", daemon=True).start()
        with contextlib.suppress(EOFError):  # the worker has died
            for request in iter(message_pipe.receiver(requests), None):
                outcome, state = child.run(*request)
                flush_output()
                child.send("ended", outcome.pack(), state, _resident_bytes() if measure else 0)


def flush_output() -> None:
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except AttributeError, OSError, ValueError:  # a missing or broken stream must not cost the outcome
            pass


class _Child:
    """Also the `Reporter` of its contexts. A child runs no further attempt after its handler was interrupted."""

    def __init__(self, reports: Connection, replies: Connection, setup: ChildSetup) -> None:
        self._report = message_pipe.sender(reports)
        self._replies = ReplyReader(replies)
        self._setup = setup
        self._hooks: Hooks | None = None
        self._handlers: dict[str, BoundHandler] = {}
        self.limits = Limits()
        self.draining = False
        self._loop = EventLoop()
        self._send_lock = threading.Lock()
        self._running: Context | None = None
        self._reason: CancelReason | None = None
        self._interrupt_due = False
        self._main_is_sending = False
        self._sent_tasks = 0  # follow-up tasks of this attempt that the worker has

    def run(self, data: bytes, reference: HandlerReference | None, limits: Limits | None) -> tuple[Outcome, State]:
        """Runs one attempt. An argument of None stands for the previous value."""
        context = Context(pb.Delivery.FromString(data), self)
        self.limits = limits or self.limits
        self._sent_tasks = 0
        try:
            if reference is not None:
                self._load(context.type, reference)
        except BaseException as error:
            outcome = of_error(error)
            outcome.message = f"cannot set up the handler's process: {outcome.message}"
            return outcome, "broken"
        outcome = Outcome("cancelled")
        if self._reason is not None:
            # Keeping this child lets the retry succeed even if the setup takes longer than the run timeout.
            self._reason = None
            return outcome, "skipped"
        try:
            self._running = context
            if self._reason is None:
                outcome = run_on_thread(self._handlers[context.type], [context], self._loop)[0]
            self._running = None
        except Cancelled:  # just before or after the handler
            self._running = None
        return outcome, "broken" if context._detached and context._scheduler is not None else "ran"

    def _load(self, type_: str, reference: HandlerReference) -> None:
        if self._hooks is None:
            hooks = self._setup.apply()
            hooks.run_start(self._loop)
            self._hooks = hooks
        function = resolve(reference.function)
        handler = Handler(
            type_, function, Signature(function, fields=reference.fields), unknown_fields=reference.unknown_fields
        )
        self._handlers[type_] = BoundHandler(handler, [resolve(each) for each in reference.middleware], Hooks())

    def close(self) -> None:
        if self._hooks is not None:
            self._hooks.run_stop(self._loop)
        self._loop.close()

    def await_cancel(self, cancels: Connection) -> None:
        with contextlib.suppress(EOFError):
            while True:
                if (reason := cancels.recv()) == DRAIN:
                    self._drain()
                else:
                    self._cancel(reason)

    def _drain(self) -> None:
        self.draining = True
        if (context := self._running) is not None and context._scheduler is not None:
            context._scheduler.wake()

    def _cancel(self, reason: CancelReason) -> None:
        self._reason = reason
        if (context := self._running) is not None and self._reason is not None:
            self._interrupt_due = True
            if sys.platform == "win32":
                signal.raise_signal(_INTERRUPT)
            else:
                signal.pthread_kill(threading.main_thread().ident or 0, _INTERRUPT)
            context._cancel(reason)  # its callbacks may be what unblocks the main thread

    def on_signal(self, number: int) -> None:
        # An exception in the middle of a message would corrupt the pipe, so `send` calls this again.
        if self._interrupt_due and self._reason and self._running is not None and not self._main_is_sending:
            self._interrupt_due = False
            self._running._cancel(self._reason)
            raise Cancelled(self._reason)

    def send(self, kind: str, *values: Any) -> None:
        on_main = threading.current_thread() is threading.main_thread()
        if on_main:
            self._main_is_sending = True
        try:
            with self._send_lock:
                self._report((kind, values))
        finally:
            if on_main:
                self._main_is_sending = False
                self.on_signal(_INTERRUPT)

    def progress(self, run: Any, percent: float, text: str) -> None:
        self.send("progress", percent, text)

    def log(self, run: Any, line: str) -> None:
        self.send("log", line)

    def checkpoint(self, run: Any, checkpoint: Checkpoint) -> None:
        start = min(self._sent_tasks, checkpoint.count)
        self.send(
            "checkpoint", checkpoint.data, start, checkpoint.tasks[start : checkpoint.count], checkpoint.task_bytes
        )
        self._sent_tasks = checkpoint.count

    def write_output(self, run: Any, write: bytes) -> None:
        self.send("write_output", write)

    def report_cost(self, run: Any, amounts: Mapping[str, int]) -> None:
        self.send("report_cost", amounts)

    def flush_output(self, run: Any, done: Done) -> None:
        self.send("flush_output", self._replies.expect(done))

    def step_call(self, run: Any, method: str, request: bytes, done: Done) -> None:
        self.send("step_call", method, request, self._replies.expect(done))

    def file_call(self, run: Any, method: str, request: bytes, done: Done) -> None:
        self.send("file_call", method, request, self._replies.expect(done))

    def attempts_reset(self, run: Any) -> None:
        self.send("attempts_reset")

    def restart_timeout(self, run: Any, seconds: float) -> None:
        self.send("restart_timeout", seconds)


def worker_process() -> multiprocessing.process.BaseProcess:
    worker = multiprocessing.parent_process()
    assert worker is not None
    return worker


def kill_group_on_close(pipe: int) -> None:
    if sys.platform == "linux":
        import fcntl

        # The kernel signals when the pipe closes, which also works while a handler holds the interpreter lock.
        fcntl.fcntl(pipe, fcntl.F_SETOWN, -os.getpid())
        fcntl.fcntl(pipe, fcntl.F_SETSIG, signal.SIGKILL)
        fcntl.fcntl(pipe, fcntl.F_SETFL, os.O_ASYNC)


def _end_with_worker() -> None:
    """Kills the child's process group when the worker dies."""
    worker = worker_process()
    kill_group_on_close(worker.sentinel)

    def watch() -> None:
        worker.join()
        if sys.platform != "win32":
            os.killpg(os.getpid(), signal.SIGKILL)
        os._exit(1)

    threading.Thread(target=watch, name="penstock-parent", daemon=True).start()


def _resident_bytes() -> int:
    if sys.platform == "linux":  # where ru_maxrss would include the worker's own peak
        return int(Path("/proc/self/statm").read_bytes().split()[1]) * os.sysconf("SC_PAGE_SIZE")
    else:
        import resource

        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * (1 if sys.platform == "darwin" else 1024)
