"""The step state of one run of a handler, which all its threads and coroutines share.

A step that has to wait parks its caller until no other step is in flight. Only then is `Suspended` raised, in all parked
callers together, so `asyncio.gather` and task groups never interrupt a sibling's step. No step starts after that.
"""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any, NoReturn

from penstock._context import Context
from penstock._outcome import Outcome, Reject
from penstock._proto import workflow_service_pb2 as pb
from penstock._workflows.exceptions import Suspended
from penstock.errors import Aborted, Error, FailedPrecondition, InvalidArgument, Unimplemented

_log = logging.getLogger("penstock.worker")
_OLD_BROKER_SNOOZE = 30.0
_creation = threading.Lock()
_enclosing: ContextVar[str | None] = ContextVar("penstock.step", default=None)

Response = Future[bytes | Error]


def journal_of(context: Context) -> Journal:
    with _creation:
        if context._journal is None:
            context._journal = Journal(context)
        return context._journal


def _stopped_in_thread_pool(error: Exception) -> bool:
    trace = error.__traceback__
    return trace is not None and trace.tb_frame.f_globals.get("__name__") == "concurrent.futures.thread"


class Journal:
    def __init__(self, context: Context) -> None:
        self.context = context
        # Reentrant, because a child process cancels its handler from a signal handler.
        self._lock = threading.RLock()
        self._listeners: list[Callable[[], None]] = []
        self._read: Response | None = None
        self._stored: dict[str, pb.Step] | None = None
        self._names: set[str] = set()
        self._parked: set[str] = set()
        self._in_flight = 0
        self._closed = False
        self._outcome: Outcome | None = None  # replaces the handler's own
        self._body_errors: list[BaseException] = []
        self._failures: list[tuple[pb.ApplyStepRequest, Exception, int]] = []  # with the number of steps begun by then
        self.started = 0
        """Counts activities, so that a parked caller notices those that began and ended while it paused."""
        self.threads: set[int] = set()
        context.on_cancel(self._notify)

    # Calls to the broker.

    def send(self, method: str, request: Any) -> Response:
        context, response = self.context, Response()
        request.task_id, request.fencing_token = context.id, context.fencing_token
        context._reporter.step_call(context._run, method, request.SerializeToString(), response.set_result)
        return response

    def unwrap(self, name: str, response: Response) -> bytes:
        """Returns the data of a finished call, or ends the run as its error requires."""
        result = response.result()
        if not isinstance(result, Error):
            return result
        if isinstance(result, InvalidArgument | FailedPrecondition):
            self.reject(name, str(result))
        if isinstance(result, Aborted):
            self._halt(Outcome("cancelled"))
            self.context._cancel("lease_lost")
        elif isinstance(result, Unimplemented) and self._halt(Outcome("snooze", delay=_OLD_BROKER_SNOOZE)):
            message = f"the broker does not support durable steps; upgrade it. Snoozing for {_OLD_BROKER_SNOOZE:g} s"
            _log.warning("step not started task=%s: %s", self.context.id, message)
            self.context.log(message)
        self.context.check()
        if self._outcome is not None:
            self.check()
        raise result

    def read(self) -> Response:
        with self._lock:
            if self._read is None:
                self._read = self.send("ReadSteps", pb.ReadStepsRequest())
            return self._read

    def stored(self, name: str) -> pb.Step | None:
        """Requires that `read` has finished."""
        if self._stored is None:
            steps = pb.ReadStepsResponse.FromString(self.unwrap(name, self.read())).steps
            self._stored = {step.name: step for step in steps}
        return self._stored.get(name)

    def on_applied(self, name: str) -> None:
        context = self.context
        if not context._attempts_reset and self.stored(name) is None:
            context._attempts_reset = True
            context._reporter.attempts_reset(context._run)

    # Steps in flight.

    def claim(self, name: str) -> None:
        self.forbid_in_body(f"step {name!r}")
        with self._lock:
            if name in self._names:
                self.reject(name, "the name is used twice in one run; give each step its own, such as f'send-{index}'")
            self._names.add(name)

    def forbid_in_body(self, what: str) -> None:
        if (name := _enclosing.get()) is not None:
            self.reject(name, f"{what} cannot be used inside a step, which later runs skip; move it to the handler")

    @contextlib.contextmanager
    def body(self, name: str) -> Iterator[None]:
        """Wraps application code that later runs skip."""
        token = _enclosing.set(name)
        try:
            yield
        except Exception as error:
            self._body_errors.append(error)
            raise
        finally:
            _enclosing.reset(token)

    @contextlib.contextmanager
    def activity(self) -> Iterator[None]:
        """Defers the suspension."""
        with self._lock:
            if _enclosing.get() is None:  # a body that has started may read results until it ends
                self.check()
            self._in_flight += 1
            self.started += 1
            self.threads.add(threading.get_ident())
        try:
            yield
        finally:
            self._leave()

    @contextlib.contextmanager
    def parked(self, name: str) -> Iterator[None]:
        """Interrupts the caller's activity. A caller that is cancelled no longer waits for its step."""
        with self._lock:
            self._parked.add(name)
            self._leave()
        try:
            yield
        finally:
            with self._lock:
                self._parked.remove(name)
                self._in_flight += 1

    def _leave(self) -> None:
        with self._lock:
            self._in_flight -= 1
            if self._in_flight == 0:
                self._notify()

    def idle(self) -> Future[None]:
        """Finishes when no step is in flight, or the run is cancelled."""
        future: Future[None] = Future()
        with self._lock:
            self._listeners.append(lambda: future.set_result(None))
            if self._in_flight == 0 or self.context.cancelled:
                self._notify()
        return future

    def _notify(self) -> None:
        with self._lock:
            listeners, self._listeners = self._listeners, []
        for listener in listeners:
            listener()

    # The end of the run.

    def defer_failure(self, request: pb.ApplyStepRequest, error: Exception) -> None:
        if not self.context.cancelled:
            self._failures.append((request, error, len(self._names)))

    def caught_failures(self, outcome: Outcome) -> list[pb.ApplyStepRequest]:
        """Returns the failed steps to store if the run ends in a suspension."""
        if not self.decide(outcome).steps:
            return []
        # `pool.map` raises the suspension of an earlier branch, and leaves the error of a later one unread.
        return [
            request
            for request, error, begun in self._failures
            if begun < len(self._names) or not _stopped_in_thread_pool(error)
        ]

    @contextlib.contextmanager
    def before_suspension(self) -> Iterator[None]:
        """Abandons the suspension if the block raises."""
        suspension, self._outcome = self._outcome, None
        yield
        self._outcome = suspension

    def suspend_if_idle_since(self, started: int) -> None:
        with self._lock:
            if self._in_flight == 0 and self.started == started and not self._closed:
                self._halt(Outcome("snooze", steps=sorted(self._parked)))

    def reject(self, name: str, problem: str) -> NoReturn:
        message = f"step {name!r:.300}: {problem}"
        self._halt(Outcome("reject", error_type="step", message=message, surprise=True))
        raise Reject(message) from None

    def _halt(self, outcome: Outcome) -> bool:
        with self._lock:
            self._outcome = self._outcome or outcome
            return self._outcome is outcome

    def check(self) -> None:
        """Raises unless a step may start."""
        self.context.check()
        if self._outcome is not None and self._outcome.kind == "reject":
            raise Reject(self._outcome.message)
        if self._outcome is not None or self._closed:
            raise Suspended("this run of the handler has ended")

    def close(self) -> Future[None]:
        """Starts no further step. The future finishes when the steps in flight are stored."""
        self._closed = True
        return self.idle()

    def decide(self, outcome: Outcome) -> Outcome:
        """Overrides the handler's outcome, except that a suspension does not hide the failure of a concurrent body."""
        if self._outcome is None or (self._outcome.steps and self._is_body_error(outcome.error)):
            return outcome
        return self._outcome

    def _is_body_error(self, error: BaseException | None) -> bool:
        members = error.exceptions if isinstance(error, BaseExceptionGroup) else ()
        return any(error is each for each in self._body_errors) or any(map(self._is_body_error, members))
