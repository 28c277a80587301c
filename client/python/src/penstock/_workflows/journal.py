"""One run's connection to its stored steps: sends the requests, records the responses and knows why the run ends."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, NoReturn

from penstock._context import Context
from penstock._outcome import Cancelled, Outcome, Reject
from penstock._proto import workflow_service_pb2 as pb
from penstock._warnings import warn_task
from penstock._workflows.audit import Audit
from penstock._workflows.exceptions import Suspended
from penstock._workflows.finality import Finality
from penstock._workflows.history import History, has_ended, with_result
from penstock._workflows.replay_log import ReplayLog
from penstock.errors import Aborted, FailedPrecondition, InvalidArgument


class Journal:
    def __init__(self, context: Context, on_change: Callable[[], None]) -> None:
        self.context = context
        self.lock = threading.RLock()
        """Guards the step state of the run, which all its threads and coroutines share."""
        self.history = History()
        self.finality = Finality()
        self.log = ReplayLog(context, self.history)
        self.audit = Audit(context, self.history)
        self.in_flight = 0
        self.applied = 0
        self.closed = False
        self.outcome: Outcome | None = None
        """Replaces the handler's own."""
        self.unstored_failure: str | None = None
        """A fan-out whose items have raised an error."""
        self._on_change = on_change
        self._loaded: Future[None] | None = None
        self._required_path: list[tuple[str, set[str], str]] = []

    # Requests. If one fails, it ends the run and its future has the value None, so call `check` afterwards.

    def load(self, name: str) -> Future[None]:
        with self.lock:
            if self._loaded is None:
                self._loaded = self._request(name, "ReadSteps", pb.ReadStepsRequest(ordered=True), self.history.load)
            return self._loaded

    def load_results(self, name: str) -> Future[None]:
        request = pb.ReadStepsRequest(ordered=True, results_from=name)
        return self._request(name, "ReadSteps", request, self.history.add_results)

    def read_page(self, name: str, offset: int) -> Future[pb.ReadStepResultsResponse | None]:
        request = pb.ReadStepResultsRequest(step=name, offset=offset)
        return self._request(name, "ReadStepResults", request, lambda response: response)

    def apply(self, request: pb.ApplyStepRequest) -> Future[None]:
        def record(response: pb.ApplyStepResponse) -> None:
            if request.HasField("run") and response.step.result_omitted and has_ended(response.step):
                response.step.CopyFrom(with_result(response.step, request.run.result))
            if not request.HasField("poll"):
                self.applied += 1
                self._count_progress(request)
            self.finality.on_reported(request.handled)
            self.history.update(response)

        return self._request(request.name or "(poll)", "ApplyStep", request, record)

    def _count_progress(self, request: pb.ApplyStepRequest) -> None:
        context, known = self.context, self.history.steps.get(request.name)
        if context._attempts_reset or request.HasField("start") or request.run.HasField("error"):
            return
        if known is None or known.state == pb.STEP_STATE_PENDING:
            context._attempts_reset = True
            context._reporter.attempts_reset(context._run)

    def _request(self, name: str, method: str, request: Any, record: Callable[[Any], Any]) -> Future[Any]:
        future: Future[Any] = Future()

        def receive(response: Any) -> None:
            self.in_flight -= 1
            if isinstance(response, Exception):
                self.fail(name, response)
                future.set_result(None)
            else:
                future.set_result(record(response))
            self._on_change()

        with self.lock:
            self.in_flight += 1
            self._transmit(method, request, receive)
        return future

    def _transmit(self, method: str, request: Any, receive: Callable[[Any], None]) -> None:
        def done(data: bytes | Exception) -> None:
            response = data if isinstance(data, Exception) else getattr(pb, f"{method}Response").FromString(data)
            with self.lock:
                receive(response)

        context = self.context
        request.task_id, request.fencing_token = context.id, context.fencing_token
        data, output = request.SerializeToString(), context._output if method == "ApplyStep" else None

        def send(_: object = None) -> None:
            if output is not None and (outcome := output.forced_outcome()) is not None:
                self.halt(outcome)
                done(Aborted("the output before this step was not stored"))
            else:
                context._reporter.step_call(context._run, method, data, done)

        if output is None:
            send()
        else:
            output.flush().add_done_callback(send)

    def keep_output(self) -> None:
        """Does nothing once the handler unwinds, because a later run takes another path from there."""
        if (output := self.context._output) is not None and not self.closed and self.outcome is None:
            output.keep()

    def warn(self, code: str, message: str) -> None:
        warn_task(code, self.context, message)

    # Errors that a replay cannot reproduce exactly.

    def require_stored_path(self, step: pb.Step, problem: str) -> None:
        with self.lock:
            self._required_path.append((step.name, self.history.successors(step), problem))

    def verify_path(self) -> None:
        """Ends the run if the handler has responded to such an error with other steps than before."""
        with self.lock:
            self.audit.check_overtaken()
        if self.unstored_failure is not None:
            self.warn(
                "inexact-error",
                f"step {self.unstored_failure!r}: the error of its items is not stored, so a replay may take another "
                "path; load the items with step.run",
            )
        for name, successors, problem in self._required_path:
            if successors and successors.isdisjoint(self.history.called):
                self._halt_invalid(name, f"the replay took another path after its error, because {problem}")

    # The end of the run.

    def fail(self, name: str, error: Exception) -> None:
        if isinstance(error, InvalidArgument | FailedPrecondition):
            self._halt_invalid(name, str(error))
        elif isinstance(error, Aborted):
            self.halt(Outcome("cancelled"))
        else:
            outcome = Outcome("retry", error_type=type(error).__qualname__, message=str(error), surprise=True)
            outcome.error = error
            self.halt(outcome)

    def reject(self, name: str, problem: str) -> NoReturn:
        raise Reject(self._halt_invalid(name, problem)) from None

    def _halt_invalid(self, name: str, problem: str) -> str:
        message = f"step {name!r:.300}: {problem}"
        self.halt(Outcome("reject", error_type="step", message=message, surprise=True))
        return message

    def halt(self, outcome: Outcome) -> None:
        with self.lock:
            self.outcome = self.outcome or outcome
            self._on_change()

    @property
    def has_ended(self) -> bool:
        return self.closed or self.outcome is not None or self.context.cancelled

    def check(self) -> None:
        """Raises unless a step may start or continue."""
        self.context.check()
        self.check_open()

    def check_open(self) -> None:
        self.check_halted()
        if self.closed:
            raise Suspended("this run of the handler has ended")

    def check_halted(self) -> None:
        if (outcome := self.outcome) is None:
            return
        if outcome.kind == "cancelled":
            self.context._cancel("lease_lost")
            raise Cancelled("lease_lost")
        if outcome.kind == "reject":
            raise Reject(outcome.message)
        raise outcome.error or Suspended("this run of the handler has ended")

    def decide(self, outcome: Outcome, raised: BaseException | None) -> Outcome:
        """Returns what to report, given the handler's own outcome."""
        with self.lock:
            self.log.flush()
            if outcome.kind == "done":
                self.verify_path()
            if not self.context.cancelled:
                self.audit.check_renamed()
            if self.outcome is None or (self.outcome.steps and self.finality.overrides_suspension(raised)):
                return self.finality.judge(outcome, raised)
            return self.outcome
