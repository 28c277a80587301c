"""Passes outcomes to a handler in the order of the history, and suspends it when it can only wait.

docs/reference/step-protocol.md has the rules. Each step parks its caller here. A sequential handler continues at once.
Otherwise `_advance` takes one action whenever all branches are blocked.
"""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import logging
import math
import threading
from collections.abc import Coroutine, Iterator, Mapping
from concurrent.futures import Future
from typing import Any, get_args

from penstock._clock import monotonic
from penstock._context import Context
from penstock._outcome import Cancelled, Outcome
from penstock._output.attribution import Attribution
from penstock._proto import workflow_service_pb2 as pb
from penstock._times import set_duration, to_timedelta
from penstock._workflows import stops, waits
from penstock._workflows.branches import AnyTask, Survey, Timer
from penstock._workflows.call import Branch, Call, State, cancellations_of, enclosing_step
from penstock._workflows.failures import cancellation, cancelled_after
from penstock._workflows.history import MARKER, has_ended
from penstock._workflows.journal import Journal
from penstock._workflows.loop_hooks import branches_of
from penstock._workflows.races import Races
from penstock._workflows.ticker import Ticker

_log = logging.getLogger("penstock.worker")
# How much longer than an earlier run a replay may take to call or cancel a step, and the same while it is visibly busy.
_GRACE = 2.0
_GRACE_WHILE_BUSY = 30.0
_LOCAL_BACKOFF_MAX = 1.0
_POLL_INTERVAL_MIN = 0.05
_POLL_INTERVAL_MAX = 1.0
# A handler that can only wait is suspended this long before its run timeout.
_TIMEOUT_MARGIN = 1.0
# After a halt: when the tasks that were waiting outside steps are cancelled, and when the handler's own is.
_UNWIND_TIME = 0.5
_UNWIND_TIME_MAX = 10.0
_PARKED: tuple[State, ...] = ("starting", "waiting", "draining")

_creation = threading.Lock()


def scheduler_of(context: Context) -> Scheduler:
    with _creation:
        if context._scheduler is None:
            context._scheduler = Scheduler(context)
        return context._scheduler


class Scheduler:
    def __init__(self, context: Context) -> None:
        self.journal = Journal(context, self.wake)
        self.attribution = Attribution(context)
        self.in_step: set[object] = set()
        """The tasks that are awaiting a method of `AsyncSteps`."""
        self.unstarted: dict[Coroutine[Any, Any, Any], str] = {}
        """The coroutines of `call` and `map` that nothing has awaited yet, with their steps."""
        self.stored: Future[None] = Future()
        """Finishes once the run has ended and its steps in flight are stored."""
        self._context, self._lock = context, self.journal.lock
        self._history, self._finality = self.journal.history, self.journal.finality
        self._ticker = Ticker(self._lock, self._tick, context)
        self._races = Races(self.journal)
        self._calls: dict[str, Call] = {}
        self._in_state: dict[State, dict[Call, None]] = {state: {} for state in get_args(State)}
        self._new: set[Call] = set()  # new steps that have started, which `steps_left` may not count yet
        self._abandoned: list[Call] = []  # whose cancellation has yet to be stored
        self._has_abandoned = False  # since the last outcome
        self._has_renamed = False
        self._holders = 0
        self._received_time = self._progress_time = context._began
        self._poll_time = monotonic()
        self._last_poll: object = None
        self._last_hold: object = None
        self._hold: Future[None] | None = None
        self._stranded: set[AnyTask] | None = None
        self._closed: Future[None] = Future()

    # The context's side.

    def log(self, line: str) -> None:
        if (body := enclosing_step.get()) is not None and body.is_repeat:
            return
        if self._bypasses_replay():
            self._context._reporter.log(self._context._run, line)
        else:
            with self._lock:
                self.journal.log.write(line)

    def report_cost(self, amounts: Mapping[str, int]) -> None:
        if self._bypasses_replay():
            self._context._reporter.report_cost(self._context._run, amounts)
        else:
            with self._lock:
                self.journal.log.report_cost(amounts)

    def _bypasses_replay(self) -> bool:
        return enclosing_step.get() is not None or self.journal.closed or self._context.cancelled

    @contextlib.contextmanager
    def holding(self) -> Iterator[None]:
        """Neither delivers an outcome nor suspends while the caller waits inside the block."""
        with self._lock:
            self._holders += 1
        try:
            yield
        finally:
            with self._lock:
                self._holders -= 1
                self._progress_time = monotonic()
                self.wake()

    def forbid_in_body(self, what: str) -> None:
        if (body := enclosing_step.get()) is not None:
            problem = f"{what} cannot be used inside a step, which later runs skip; move it to the handler"
            self.journal.refuse(body.name, problem)

    def check_follow_up(self) -> None:
        self.forbid_in_body("context.enqueue")
        if self.attribution.is_unassigned():
            with self._lock:
                name = next((call.name for call in self._in_state["body"]), "(timed out)")
            self.journal.refuse(
                name,
                "context.enqueue was called from a thread that may belong to this step, which later runs skip; enqueue "
                "in the handler, and start the handler's threads with pool.submit(contextvars.copy_context().run, function)",
            )

    def on_timer(self, timer: Timer) -> None:
        """A native timer of the handler fires like an outcome: when all branches are blocked."""
        with self._lock:
            self._races.due.append(timer)
            self._ticker.request()

    def close(self) -> Future[None]:
        """Starts no further step. The future finishes when the steps in flight are stored."""
        with self._lock:
            self.in_step.add(self._context._root)  # it awaits no other task any more
            self.note_unfinished([(call.name, call.branch) for call in self._calls.values() if call.has_children])
            self.journal.closed = True
            self.journal.log.flush()
            if self._is_sequential():
                self._unwind()
            else:  # a task that has yet to start may call a step
                self.wake()
        return self._closed

    def note_unfinished(self, steps: list[tuple[str, Branch]]) -> None:
        """For steps with children that the end of the handler cuts off."""
        if steps:
            branches = self._context._branches
            lost = branches.survey(self.in_step).lost if branches else set()
            self.journal.unfinished += [name for name, task in steps if task not in lost and not cancellations_of(task)]

    # The steps' side.

    @contextlib.contextmanager
    def calling(self, name: str, kind: pb.StepKind, branch: Branch) -> Iterator[Call]:
        with self._lock:
            if name in self._history.called:
                problem = "the name is used twice in one run; give each step its own, such as f'send-{index}'"
                self.journal.refuse(name, problem)
            if not self._context.cancelled:
                self.journal.keep_output()
            self._progress_time = monotonic()
            origin = pb.StepOrigin(after_sequence=self._history.received)
            set_duration(origin.delay, self._progress_time - self._received_time, "delay")
            call = self._calls[name] = Call(name, kind, branch, origin, cancellations_of(branch))
            self._in_state[call.state][call] = None
            self._history.call(name)
            self._races.on_call(branch)
        try:
            yield call
        except BaseException as error:
            if not isinstance(error, Exception):  # it was cut off, and has shown no difference
                with self._lock:
                    self._history.confirm(name)
            raise
        finally:
            with self._lock:
                del self._calls[name], self._in_state[call.state][call]
                self._new.discard(call)
                self._has_abandoned |= call.state != "resumed"
                self._progress_time = monotonic()
                self.wake()

    @property
    def is_idle(self) -> bool:
        return not self._calls

    def set_state(self, call: Call, state: State) -> None:
        with self._lock:
            del self._in_state[call.state][call]
            self._in_state[state][call] = None
            call.state = state
            if state in _PARKED:
                call.resumption = Future()
            elif state == "body":
                self.wake()

    def confirm(self, call: Call, state: State) -> None:
        """The call matches what is stored under its name."""
        with self._lock:
            self._history.confirm(call.name)
            self._progress_time = monotonic()
            self.set_state(call, state)

    def admit(self, call: Call) -> Future[pb.Step | None]:
        """The future finishes when a new or pending step may start, or at the end of the run."""
        with self._lock:
            self.set_state(call, "starting")
            admission = call.resumption
            is_settled = not self._abandoned and self._races.is_stored
            if self._is_alone(call) and is_settled and self._history.admits(call.name):
                self._start(call, Survey())
            else:
                self.wake()
            return admission

    def needs_start(self) -> bool:
        """Whether the broker must know of a `run` step before its function has any effect."""
        with self._lock:
            return len(self._calls) > 1 or self._has_abandoned or bool(self._finality.unreported())

    def send(self, call: Call, request: pb.ApplyStepRequest) -> Future[None]:
        with self._lock:
            if not request.HasField("run"):
                request.handled.extend(self._finality.unreported())
            call.request = self.journal.apply(request)
            return call.request

    def park(self, call: Call, backoff: float | None = None, state: State = "waiting") -> Future[pb.Step | None]:
        """The future has the step's outcome, or None after the backoff or at the end of the run."""
        with self._lock:
            self.set_state(call, state)
            call.retry_time = None if backoff is None else monotonic() + backoff
            step = self._history.peek()
            if step is not None and step.name == call.name and self._is_alone(call) and self._is_ready(step):
                self._deliver(call, step)
            else:
                self.wake()
            return call.resumption

    def abandon(self, call: Call) -> None:
        """Stores the cancellation of a `run` step as its failure, unless it already has an outcome."""
        with self._lock:
            self._abandoned.append(call)

    def retract(self, call: Call) -> None:
        """A cancellation can overtake an outcome on its way to the task, which then has not received it."""
        with self._lock:
            if call.received_before is not None:
                self._history.received = call.received_before
                self.set_state(call, "active")

    def _is_sequential(self) -> bool:
        return (branches := branches_of(self._context)) is None or branches.is_sequential

    def _is_alone(self, call: Call) -> bool:
        is_only = len(self._calls) == 1 and call.branch is self._context._root and not self._holders
        return is_only and self._is_sequential() and not self.journal.has_ended

    def _is_ready(self, step: pb.Step) -> bool:
        return not step.result_omitted and cancelled_after(step) is None and self._history.missing_call(step) is None

    # Advancing. Each method returns the seconds until it wants to run again, if no event comes first.

    def wake(self) -> None:
        with self._lock:
            if self._races.due:
                self._ticker.request()
            if self._context.cancelled:
                self._unwind()
            elif self.journal.has_ended or self._abandoned or self._any(*_PARKED):
                self._ticker.request()

    def _any(self, *states: State) -> bool:
        return any(self._in_state[state] for state in states)

    def _tick(self) -> None:
        try:
            delay = self._end() if self.journal.has_ended else self._advance()
            if delay and self._races.due:
                delay = min(delay, self._fire_timers())
            if delay < math.inf:
                self._ticker.request(delay)
        except Cancelled:  # a child process raises it from a signal handler
            raise
        except Exception as error:  # parked steps would wait forever
            _log.exception("cannot schedule the steps of a handler task=%s", self._context.id)
            self.journal.halt_with(error)
            self._unwind()

    def _advance(self) -> float:
        self._abandoned = [call for call in self._abandoned if not self._store_cancellation(call)]
        if self._abandoned or self._holders or self._any("resumed", "checking") or not self._any(*_PARKED):
            return math.inf
        if admitted := [call for call in self._in_state["starting"] if self._history.admits(call.name)]:
            if any(call.is_cancelling for call in self._in_state["body"]) and self._stalled() < _GRACE:
                return _POLL_INTERVAL_MIN
            if not self._races.store():
                return math.inf
            survey = self._survey()
            for call in admitted:
                self._start(call, survey)
            return math.inf
        step = self._history.peek()
        return self._wait_for_broker() if step is None else self._pass_on(step)

    def _fire_timers(self) -> float:
        races = self._races
        rivals = self._survey().rivals if self._calls and not self.journal.has_ended else []
        held = set(rivals) if self._stalled() < _GRACE_WHILE_BUSY and self._outcome_goes_first() else set()
        ready = [each for each in races.due if each not in held]
        races.due = [each for each in races.due if each in held]
        for timer in ready:
            if timer.is_pending:
                races.fire(timer, rivals)
        return 0 if ready else _POLL_INTERVAL_MAX

    def _outcome_goes_first(self) -> bool:
        history = self._history
        if self._any("resumed") or (self._any(*_PARKED) and (step := history.peek()) and self._races.precedes(step)):
            return True
        is_replaying = history.has_stored_outcomes if history.is_loaded else self._context._delivery.has_steps
        return bool(is_replaying and (self.journal.in_flight or self._holders or self._any("checking", "active")))

    def _survey(self) -> Survey:
        return Survey() if (branches := branches_of(self._context)) is None else branches.survey(self.in_step)

    def _stalled(self) -> float:
        return monotonic() - self._progress_time

    def _resume(self, call: Call, state: State, step: pb.Step | None = None) -> None:
        self.set_state(call, state)
        call.resumption.set_result(step)

    def _start(self, call: Call, survey: Survey) -> None:
        is_new = call.name not in self._history.steps
        if self.journal.has_ended or self._refuse_timeout([call], survey):
            return
        if self._history.steps_left <= len(self._new):
            self._new = {each for each in self._new if each.name not in self._history.steps}
        if is_new and self._history.steps_left <= len(self._new):
            problem = "the task has reached the limit on steps; use step.map, or continue in a follow-up task"
            self.journal.halt(stops.invalid_step(call.name, problem))
            return
        if is_new:
            self._new.add(call)
        self._finality.on_starting(call, (survey.busy | survey.opaque) - self.in_step)
        self._resume(call, "active")

    def _refuse_timeout(self, calls: list[Call], survey: Survey) -> bool:
        for call in calls:
            if call.is_wait and call.branch in survey.timed:
                self.journal.halt(stops.invalid_step(call.name, waits.NATIVE_TIMEOUT))
                return True
        return False

    def _store_cancellation(self, call: Call) -> bool:
        """Returns whether the step has ended."""
        if call.request is not None and not call.request.done():
            return False
        step = self._history.steps.get(call.name)
        if step is None or not has_ended(step):
            run = cancellation(monotonic() - self._context._began)
            self.send(call, pb.ApplyStepRequest(name=call.name, origin=call.origin, run=run))
            return False
        if step.state == pb.STEP_STATE_FAILED:
            self._finality.on_abandoned(call.name)
        return True

    def _hold_for_replay(self, before: pb.Step | None) -> float:
        """Waits until the handler has called what an earlier run had called by this point. Returns 0 to proceed."""
        if (missing := self._history.missing_call(before)) is None:
            return 0
        if self._has_renamed and self._rename_wait():
            return math.inf
        if not self._is_sequential():
            survey = self._survey()
            grace = _GRACE_WHILE_BUSY if (survey.busy & survey.awaited) - self.in_step else _GRACE
            if (left := to_timedelta(missing.origin.delay).total_seconds() + grace - self._stalled()) > 0:
                return min(left, _POLL_INTERVAL_MAX)
        if not missing.required:
            self._history.forget_pending()
            return self._hold_for_replay(before)
        if not self._rename_wait():
            other = next(call for state in _PARKED for call in self._in_state[state])
            self.journal.halt(stops.uncalled(missing.name, f"reached step {other.name!r}", self.journal.hint))
        return math.inf

    def _rename_wait(self) -> bool:
        for call in self._in_state["starting"]:
            if call.signal is None or call.name in self._history.steps:
                continue
            if stored := self._history.uncalled_wait(call.signal, call.origin.after_sequence):
                call.replaces, self._has_renamed = stored.name, True
                self._resume(call, "checking")
                return True
        return False

    def _pass_on(self, step: pb.Step) -> float:
        if not self._races.load():
            return math.inf
        if (delay := self._repeat_timers(step)) is not None:
            return delay
        call = self._calls.get(step.name)
        if call is not None and call.state != "waiting":
            return math.inf
        if call is not None and (after := cancelled_after(step)) is not None and self._stalled() < after + _GRACE:
            return _POLL_INTERVAL_MAX  # the handler is going to cancel it again
        if delay := self._hold_for_replay(step):
            return delay
        if call is None:
            self._history.pop()
            return 0
        if not step.result_omitted:
            self._deliver(call, step)
        elif not self.journal.in_flight:
            self.journal.load_results(step.name)
        return math.inf

    def _repeat_timers(self, step: pb.Step) -> float | None:
        """Returns None once the timers that preceded this outcome in an earlier run have fired."""
        if self._races.precedes(step):
            survey, patience = self._survey(), _GRACE_WHILE_BUSY
            if (timer := self._races.next_timer(step, survey.rivals)) is not None:
                if not timer.can_fire:
                    return _POLL_INTERVAL_MAX
                self._progress_time = monotonic()
                self._races.fire(timer, survey.rivals)
                return 0
        elif self._history.has_stored_outcomes and (
            marker := self._history.steps.get(f"{MARKER}after {self._history.received})")
        ):  # of an older library, which tells only that a timer has won within this time
            survey, patience = self._survey(), to_timedelta(marker.origin.delay).total_seconds() + _POLL_INTERVAL_MIN
        else:
            return None
        return _POLL_INTERVAL_MIN if self._stalled() < patience and survey.busy & survey.awaited else None

    def _deliver(self, call: Call, step: pb.Step) -> None:
        history, log = self._history, self.journal.log
        if step.state != pb.STEP_STATE_COMPLETED:
            if step.handled or (step.kind == pb.STEP_KIND_RUN and not step.HasField("origin")):
                self._finality.final.add(step.name)
            else:
                self._finality.on_delivered(call, step.sequence)
        log.on_waiting()
        self._races.on_outcome(step)
        history.pop()
        call.received_before = history.received
        history.received = max(history.received, step.sequence)
        log.on_received()
        self._has_abandoned, self._received_time = False, monotonic()
        self._resume(call, "resumed", step)

    def _wait_for_broker(self) -> float:
        """There is nothing to deliver."""
        if delay := self._hold_for_replay(None):
            return delay
        backoff = self._start_retries()
        if self._any("active") or self.journal.in_flight:
            return backoff
        self._history.pass_gaps()
        survey, waiting = self._survey(), list(self._in_state["waiting"])
        if self._refuse_timeout(waiting, survey):
            return math.inf
        usage = waits.usage(waiting, survey, self.in_step, is_spare=self._history.can_hold)
        listed = [call for call in usage.calls if call.takes_signal]
        working = self._any("body") or (backoff <= _LOCAL_BACKOFF_MAX and not self._any("draining"))
        time_left = self._context.time_left - _TIMEOUT_MARGIN
        is_due = self._stalled() >= usage.patience
        if usage.is_doubt:  # a stream of data may keep setting an event
            is_due = time_left <= 0 or (is_due and monotonic() - survey.primitive_time >= usage.patience)
        ending = not working and (is_due or self._any("draining"))
        handled = []
        if ending and not usage.is_refused:
            self._races.on_suspending()
        if listed or ending:
            if not self._races.store():
                return backoff
            self._finality.on_waiting(() if ending else (survey.busy | survey.opaque) - self.in_step)
            handled = self._finality.unreported()
        poll = (self._history.seen, listed, self.journal.applied)
        if (self._history.is_behind and poll != self._last_poll) or (ending and handled):
            self._last_poll = poll
            self._poll(listed, handled)
            return backoff
        if ending and usage.is_refused and not self._any("draining"):
            self.journal.halt(stops.invalid_step(usage.calls[0].name, waits.BUSY_BRANCH))
            return math.inf
        # A handler that may still move could abandon a wait for which the held poll then takes a signal.
        may_hold = ending or not (working or listed)
        if may_hold and usage.calls and time_left > 0 and self._keep_holding(usage.calls):
            return min(backoff, time_left, _POLL_INTERVAL_MAX)
        if ending:
            self._suspend(usage.calls)
            return math.inf
        interval = min(max(self._stalled() / 4, _POLL_INTERVAL_MIN), _POLL_INTERVAL_MAX)
        if (next_poll := self._poll_time + (_POLL_INTERVAL_MAX if working else interval) - monotonic()) > 0:
            return min(backoff, interval, next_poll)
        self._poll(listed, handled)
        return backoff

    def _start_retries(self) -> float:
        now, backoff = monotonic(), math.inf
        for call in list(self._in_state["waiting"]):
            if call.retry_time is not None and call.retry_time <= now:
                self._resume(call, "active")
            elif call.retry_time is not None:
                backoff = min(backoff, call.retry_time - now)
        return backoff

    def _poll(self, calls: list[Call], handled: list[str], *, hold: bool = False) -> Future[None]:
        self._poll_time = monotonic()
        poll = pb.ApplyStepRequest.Poll(seen=self._history.seen, waits=[call.name for call in calls], hold=hold)
        request = self.journal.apply(pb.ApplyStepRequest(poll=poll, handled=handled))
        for call in calls:
            if call.takes_signal:
                call.poll = request
        return request

    def _keep_holding(self, calls: list[Call]) -> bool:
        """Lets the broker hold one poll per state of the handler. Returns whether that poll is open."""
        if self._context._reporter.draining:
            return False
        if self._hold is not None and not self._hold.done():
            return True
        state = (self._history.seen, self.journal.applied, calls)
        if not self._history.can_hold or state == self._last_hold:
            return False
        self._last_hold, self._hold = state, self._poll(calls, [], hold=True)
        return True

    # The end of the run.

    def _suspend(self, calls: list[Call]) -> None:
        self.journal.log.on_suspended()
        self.journal.keep_output()
        is_drained = self._any("draining")
        self.journal.halt(Outcome("release") if is_drained else Outcome("snooze", steps=[call.name for call in calls]))

    def _end(self) -> float:
        """A task that waits for a queue or a timer does not notice that the run has been halted, so it is cancelled."""
        root = self._context._root
        if self.journal.closed or self._context.cancelled or self.journal.is_fake or not isinstance(root, asyncio.Task):
            self._unwind()
            return math.inf
        if self._stranded is None:
            survey = self._survey()
            self._stranded = ((survey.busy | survey.opaque) & survey.awaited) - self.in_step
        if not self.stored.done():
            self._progress_time = monotonic()
            self._unwind()
        elif self._stalled() >= _UNWIND_TIME_MAX:
            root.cancel()
            self._progress_time = monotonic()
        elif self._stalled() >= _UNWIND_TIME:
            while self._stranded:
                self._stranded.pop().cancel()
        return _UNWIND_TIME

    def _unwind(self) -> None:
        for call in [call for state in _PARKED for call in self._in_state[state]]:
            self._resume(call, "resumed")
        if (self._any("checking", "active", "body") or self.journal.in_flight) and not self._context.cancelled:
            return
        if not self.stored.done():
            self.stored.set_result(None)
        if self.journal.closed and not self._closed.done():
            for coroutine, name in list(self.unstarted.items()):
                if inspect.getcoroutinestate(coroutine) == inspect.CORO_CREATED:
                    self.journal.unfinished.append(name)
            self._closed.set_result(None)
