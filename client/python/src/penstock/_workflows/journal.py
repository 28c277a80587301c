"""One run's connection to its stored steps: sends the requests, records the responses and knows why the run ends."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, NoReturn

from penstock._context import Context
from penstock._outcome import Cancelled, Outcome, Reject
from penstock._proto import workflow_service_pb2 as pb
from penstock._times import to_timedelta
from penstock._workflows import stops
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
        self.is_fake = context._root is None
        """A test calls the handler directly, so nothing reads the outcome."""
        self.in_flight = 0
        """Apart from a held poll, for which nothing has to wait."""
        self.applied = 0
        self.closed = False
        self.outcome: Outcome | None = None
        """Replaces the handler's own."""
        self.unfinished: list[str] = []
        """Steps with children that the handler has not waited for."""
        self.hint = ""
        """A known reason why this replay may take another path."""
        self._on_change = on_change
        self._loaded: Future[None] | None = None
        self._patched: dict[str, bool] = {}
        self._new_patches: set[str] = set()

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
            if request.signal.replaces:
                self.history.remove(request.signal.replaces)
            if response.HasField("run_timeout"):
                self.context._restart_timeout(to_timedelta(response.run_timeout).total_seconds())
            self._new_patches.difference_update(request.patches)
            self.finality.on_reported(request.handled)
            self.history.update(response)

        request.patches.extend(sorted(self._new_patches))
        return self._request(request.name or "(poll)", "ApplyStep", request, record, is_held=request.poll.hold)

    def patched(self, name: str) -> bool:
        """Requires the loaded history."""
        with self.lock:
            if name not in self._patched:
                self._patched[name] = name in self.history.patches or self.history.missing_call(None) is None
                if self._patched[name] and name not in self.history.patches:
                    self._new_patches.add(name)
            return self._patched[name]

    def _count_progress(self, request: pb.ApplyStepRequest) -> None:
        context, known = self.context, self.history.steps.get(request.name)
        if context._attempts_reset or request.HasField("start") or request.run.HasField("error"):
            return
        if known is None or known.state == pb.STEP_STATE_PENDING:
            context._attempts_reset = True
            context._reporter.attempts_reset(context._run)

    def _request(
        self, name: str, method: str, request: Any, record: Callable[[Any], Any], *, is_held: bool = False
    ) -> Future[Any]:
        future: Future[Any] = Future()

        def receive(response: Any) -> None:
            self.in_flight -= not is_held
            if isinstance(response, Exception):
                self._fail(name, response)
                future.set_result(None)
            else:
                future.set_result(record(response))
            self._on_change()

        with self.lock:
            self.in_flight += not is_held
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

    # The end of the run.

    def _fail(self, name: str, error: Exception) -> None:
        if isinstance(error, InvalidArgument):
            self.halt(stops.invalid_step(name, str(error)))
        elif isinstance(error, FailedPrecondition):
            self.halt(stops.mismatch(name, str(error)))
        elif isinstance(error, Aborted):
            self.halt(Outcome("cancelled"))
        else:
            self.halt_with(error)

    def halt_with(self, error: Exception) -> None:
        outcome = Outcome("retry", error_type=type(error).__qualname__, message=str(error), surprise=True)
        outcome.error = error
        self.halt(outcome)

    def refuse(self, name: object, problem: str) -> NoReturn:
        self.stop(stops.invalid_step(name, problem))

    def stop(self, outcome: Outcome) -> NoReturn:
        self.halt(outcome)
        raise (Reject if self.is_fake else Suspended)(outcome.message) from None

    def halt(self, outcome: Outcome) -> None:
        with self.lock:
            if self.outcome is None:
                self.outcome = outcome
                if outcome.stop == "mismatch":
                    self.log.on_mismatch()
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
        if outcome.stop and not self.is_fake:
            raise Suspended(outcome.message)
        if outcome.kind == "reject":
            raise Reject(outcome.message)
        raise outcome.error or Suspended("this run of the handler has ended")

    def decide(self, outcome: Outcome, raised: BaseException | None) -> Outcome:
        """Returns what to report, given the handler's own outcome."""
        with self.lock:
            self.log.flush()
            if self.outcome is not None and not (self.outcome.steps and self.finality.overrides_suspension(raised)):
                return self.outcome
            if isinstance(raised, AttributeError) and self.finality.is_from_step(raised.obj):
                outcome.message += "; only the scalar attributes of a step's error are stored"
            if (name := self._overdue_step()) and not self.context.cancelled:
                return stops.ended_early(name, outcome, self.hint)
            if outcome.kind == "done" and (name := self._unfinished_step()):
                message = (
                    f"the handler returned before step {name!r} had ended, which would cancel its children; await the "
                    "step or cancel its asyncio task, or use context.enqueue for work that outlives the handler"
                )
                return Outcome("retry", error_type="step", message=message, surprise=True)
            if outcome.kind == "retry" and (name := self._step_before_bug(raised)):
                return stops.broken(name, outcome)
            return outcome if outcome.stop else self.finality.judge(outcome, raised)

    def _step_before_bug(self, raised: BaseException | None) -> str:
        """A bug in a new release must not fail a resumed workflow, whose cleanup a rollback could not undo."""
        context, steps = self.context, self.history.steps.values()
        if context.cancelled or not context._delivery.has_steps:
            return ""
        if not stops.is_programming_error(raised) or self.finality.is_from_step(raised):
            return ""
        if context.parent is None and all(step.kind == pb.STEP_KIND_RUN for step in steps):
            return ""
        called = (step for step in steps if step.name in self.history.called)
        return max(called, key=lambda step: step.sequence, default=pb.Step()).name

    def _overdue_step(self) -> str:
        if not self.history.is_loaded:
            return str(self.context._delivery.first_step)
        return "" if (step := self.history.overdue_call()) is None else step.name

    def _unfinished_step(self) -> str:
        steps = self.history.steps
        return next((name for name in self.unfinished if name not in steps or not has_ended(steps[name])), "")
