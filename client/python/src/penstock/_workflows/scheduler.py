"""Passes outcomes to a handler in the order of the history, and suspends it when it can only wait.

docs/reference/step-protocol.md has the rules. Each step parks its caller here. A sequential handler continues at once.
Otherwise `_advance` takes one action whenever all branches are blocked.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import threading
from collections import Counter
from collections.abc import Iterator, Mapping
from concurrent.futures import Future
from typing import Any

from penstock._clock import monotonic
from penstock._context import Context
from penstock._outcome import Outcome
from penstock._output.attribution import Attribution
from penstock._payload import JSON
from penstock._proto import workflow_service_pb2 as pb
from penstock._times import set_duration, to_timedelta
from penstock._workflows.branches import Branch, is_done
from penstock._workflows.call import Call, State, cancellations_of, enclosing_step
from penstock._workflows.cleanup import find_cleanup
from penstock._workflows.failures import cancellation, cancelled_after
from penstock._workflows.gc_pause import gc_pause
from penstock._workflows.history import has_ended
from penstock._workflows.journal import Journal
from penstock._workflows.loop_timers import timers_of
from penstock._workflows.quiescence import Quiescence
from penstock._workflows.races import Race, marker_name
from penstock._workflows.rivals import CLOSE, Timeline, rivals_of
from penstock._workflows.survey import Survey
from penstock._workflows.ticker import Ticker
from penstock._workflows.waits import Waits

_log = logging.getLogger("penstock.worker")
# How much longer than an earlier run a replay may take to call or cancel a step, and the same while it is visibly busy.
_GRACE = 2.0
_GRACE_WHILE_BUSY = 30.0
_LOCAL_BACKOFF_MAX = 1.0
_POLL_INTERVAL_MIN = 0.05
_POLL_INTERVAL_MAX = 1.0
_UNWIND_TIME = 0.5
# Steps that end sooner need no survey to find out who is waiting for them.
_RACE_DELAY = 0.005
_SLOT_WARNING_TIME = 60.0
# With more open steps than this, a survey per outcome would dominate a replay.
_FEW_CALLS = 64
# That survey is needed all the same if a native timer is due within this time.
_NEAR_TIMER = 10.0

_creation = threading.Lock()


def scheduler_of(context: Context) -> Scheduler:
    with _creation:
        if context._scheduler is None:
            context._root = context._root or threading.current_thread()  # a test may call the handler directly
            context._scheduler = Scheduler(context)
        return context._scheduler


class Scheduler:
    def __init__(self, context: Context) -> None:
        self.journal = Journal(context, self._wake)
        self._context, self._lock = context, self.journal.lock
        self._history, self._finality = self.journal.history, self.journal.finality
        self._ticker = Ticker(self._lock, self._tick, context)
        self._quiescence = Quiescence()
        self._waits = Waits()
        self._race = Race()
        self._timeline = Timeline(self._history)
        self._calls: dict[str, Call] = {}
        self._states: Counter[State] = Counter()
        self._branches: dict[Branch, None] = {}  # that have called a step, apart from the handler's own
        self.attribution = Attribution(context, self._branches)
        self._last_branch = context._root
        self._abandoned: list[Call] = []  # whose cancellation has yet to be stored
        self._has_abandoned = False  # since the last outcome
        self._reads: list[Future[Any]] = []
        self._received_time = self._progress_time = context._began
        self._poll_time = monotonic()
        self._last_poll: object = None
        self._stranded: dict[Branch, object] = {}
        self._drained: Future[None] = Future()

    # The context's side.

    def log(self, line: str) -> None:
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
        left: Future[None] = Future()
        self.hold_until(left)
        try:
            yield
        finally:
            with self._lock:
                left.set_result(None)
                self._progress_time = monotonic()
                self._wake()

    def forbid_in_body(self, what: str) -> None:
        if (body := enclosing_step.get()) is not None:
            problem = f"{what} cannot be used inside a step, which later runs skip; move it to the handler"
            self.journal.reject(body.name, problem)

    def check_follow_up(self) -> None:
        self.forbid_in_body("context.enqueue")
        if self.attribution.is_unassigned():
            with self._lock:
                name = next((call.name for call in self._in_state("body")), "(timed out)")
            self.journal.reject(
                name,
                "context.enqueue was called from a thread that may belong to this step, which later runs skip; enqueue "
                "in the handler, and start the handler's threads with pool.submit(contextvars.copy_context().run, function)",
            )

    def close(self) -> Future[None]:
        """Starts no further step. The future finishes when the steps in flight are stored."""
        with self._lock:
            if not self.journal.has_ended:
                self.journal.audit.on_overtaken([call.name for call in self._calls.values() if call.state != "resumed"])
            self.journal.closed = True
            self.journal.log.flush()
            self._unwind()
        return self._drained

    # The steps' side.

    @contextlib.contextmanager
    def calling(self, name: str, kind: pb.StepKind, branch: Branch) -> Iterator[Call]:
        with self._lock:
            if name in self._history.called:
                problem = "the name is used twice in one run; give each step its own, such as f'send-{index}'"
                self.journal.reject(name, problem)
            if not self._context.cancelled:
                self.journal.keep_output()
            self._progress_time = monotonic()
            origin = pb.StepOrigin(after_sequence=self._history.received)
            set_duration(origin.delay, self._progress_time - self._received_time, "delay")
            if self._race.was_waiting(branch):
                self.journal.audit.on_overtaken(list(self._calls), name)
            call = self._calls[name] = Call(name, kind, branch, origin, cancellations_of(branch))
            self._states[call.state] += 1
            self._history.call(name)
            self._race = Race()
            self._finality.on_called(call)
            if branch is not self._context._root:
                self._branches[branch] = None
                self._ticker.serves_threads |= not isinstance(branch, asyncio.Task)
                self._wake()
        try:
            yield call
        finally:
            with self._lock:
                del self._calls[name]
                self._states[call.state] -= 1
                if call.state != "resumed" and not self.journal.has_ended:
                    self._has_abandoned = True
                    self.journal.audit.on_overtaken([name])
                self._race = Race()
                self._progress_time = monotonic()
                self._wake()

    def set_state(self, call: Call, state: State) -> None:
        with self._lock:
            self._states[call.state] -= 1
            self._states[state] += 1
            call.state = state
            if state in ("starting", "waiting"):
                call.resumption = Future()
            elif state == "body":
                self._wake()

    def admit(self, call: Call) -> Future[pb.Step | None] | None:
        """Unless a new step can start at once, returns a future that finishes once the failures before it are known."""
        with self._lock:
            may_have_cancelled = len(self._calls) > 1 and isinstance(call.branch, asyncio.Task)
            if self._finality.is_decided and not self._abandoned and not may_have_cancelled:
                return None
            self.set_state(call, "starting")
            self._wake()
            return call.resumption

    def needs_start(self) -> bool:
        """Whether the broker must know of a `run` step before its function has any effect."""
        with self._lock:
            return len(self._calls) > 1 or self._has_abandoned or bool(self._finality.unreported())

    def park(self, call: Call, backoff: float | None = None) -> Future[pb.Step | None]:
        """The future has the step's outcome, or None after the backoff or at the end of the run."""
        with self._lock:
            self.set_state(call, "waiting")
            call.retry_time = None if backoff is None else monotonic() + backoff
            if (step := self._history.peek()) is not None and self._is_sequential(call, step):
                self._deliver(call, step, None)
            else:
                self._wake()
            return call.resumption

    def _is_sequential(self, call: Call, step: pb.Step) -> bool:
        if step.name != call.name or len(self._calls) > 1 or call.branch is not self._last_branch:
            return False
        if self._race.has_waiters or (self._timeline.has_rivals and call.branch is not self._context._root):
            return False
        if self._branches and (step.state != pb.STEP_STATE_COMPLETED or isinstance(call.branch, asyncio.Task)):
            return False
        ready = not step.result_omitted and cancelled_after(step) is None
        return ready and not self.journal.has_ended and self._history.missing_call(step) is None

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

    def hold_until(self, read: Future[Any]) -> None:
        """Delivers nothing while a branch reads results, since a replay may take another time for that."""
        with self._lock:
            self._reads = [each for each in self._reads if not each.done()] + [read]

    # Advancing. Each method returns the seconds until it wants to run again, if no event comes first.

    def _wake(self) -> None:
        if self.journal.has_ended:
            self._unwind()
        elif self._states["waiting"] or self._states["starting"] or self._abandoned:
            self._ticker.request()
        elif self._may_race and not self._race.is_observed:
            self._ticker.request(_RACE_DELAY)

    @property
    def _may_race(self) -> bool:
        return bool(self._branches and self._calls)

    def _tick(self) -> None:
        try:
            with gc_pause:
                if self.journal.has_ended:
                    self._unwind()
                    self._interrupt_stranded()
                elif (delay := self._advance()) < math.inf:
                    self._ticker.request(delay)
        except Exception as error:  # parked steps would wait forever
            _log.exception("cannot schedule the steps of a handler task=%s", self._context.id)
            self.journal.fail("", error)

    def _advance(self) -> float:
        self._abandoned = [call for call in self._abandoned if not self._store_cancellation(call)]
        if self._abandoned or self._states["resumed"] or not all(read.done() for read in self._reads):
            return math.inf
        if self._states["starting"]:
            return self._admit_starting()
        step = self._history.peek() if self._states["waiting"] else None
        if (
            step is None
            and self._may_race
            and not self._race.is_observed
            and not self._is_wide(0)
            and isinstance(delay := self._settle(), float)
        ):
            return delay
        if not self._states["waiting"]:
            return math.inf
        return self._wait_for_broker() if step is None else self._pass_on(step)

    def _survey(self) -> Survey:
        in_step = {call.branch for call in self._calls.values()}
        return Survey(self._context, self._branches, in_step, deep=len(in_step) <= _FEW_CALLS)

    def _settle(self, *, thorough: bool = False) -> Survey | float:
        survey = self._quiescence.observe(self._survey, thorough=thorough)
        if isinstance(survey, Survey):
            self._branches = {branch: None for branch in self._branches if not is_done(branch)}
            if self._may_race:
                self._race.observe(survey, self._calls.values())
        return survey

    def _store_lost_race(self) -> bool:
        """Returns whether it has sent a marker, which must be stored before the run continues."""
        name = marker_name(self._history.received)
        if not self._race.is_lost or name in self._history.steps:
            return False
        origin = pb.StepOrigin(after_sequence=self._history.received)
        set_duration(origin.delay, monotonic() - self._context._began, "delay")
        run = pb.ApplyStepRequest.Run(result=pb.StepValue(data=self._race.place, content_type=JSON))
        self.hold_until(self.journal.apply(pb.ApplyStepRequest(name=name, origin=origin, run=run)))
        return True

    def _in_state(self, state: State) -> list[Call]:
        return [call for call in self._calls.values() if call.state == state] if self._states[state] else []

    def _resume(self, call: Call, step: pb.Step | None = None) -> None:
        self.set_state(call, "active" if step is None else "resumed")
        self._quiescence.reset()
        call.resumption.set_result(step)

    def _store_cancellation(self, call: Call) -> bool:
        """Returns whether the step has ended."""
        if call.request is not None and not call.request.done():
            return False
        step = self._history.steps.get(call.name)
        if step is None or not has_ended(step):
            run = cancellation(monotonic() - self._context._began)
            call.request = self.journal.apply(pb.ApplyStepRequest(name=call.name, origin=call.origin, run=run))
            return False
        if step.state == pb.STEP_STATE_FAILED:
            self._finality.on_abandoned(call.name)
        return True

    def _admit_starting(self) -> float:
        if any(call.is_cancelling for call in self._in_state("body")) and self._stalled() < _GRACE:
            return _POLL_INTERVAL_MIN
        survey = None if self._finality.is_decided else self._settle()
        if isinstance(survey, float):
            return survey
        for call in self._in_state("starting"):
            if survey is not None:
                self._finality.on_starting(call, survey)
            self._resume(call)
        return math.inf

    def _stalled(self) -> float:
        return monotonic() - self._progress_time

    def _hold_for_replay(self, before: pb.Step | None) -> float:
        """Waits until the handler has called what an earlier run had called by this point. Returns 0 to proceed."""
        if (missing := self._history.missing_call(before)) is None:
            return 0
        if not isinstance(survey := self._settle(), Survey):
            return survey
        self._waits.note(survey)
        timed = bool(survey.native_timeouts())
        grace = _GRACE_WHILE_BUSY if survey.busy() & survey.awaited else _GRACE
        limit = to_timedelta(missing.origin.delay).total_seconds() + grace
        marker = self._history.steps.get(marker_name(self._history.received))
        if marker is not None and marker.name not in self._history.called:
            if not self._has_reached(marker):
                left = to_timedelta(marker.origin.delay).total_seconds()
                may_move = survey.busy() or any(timeout < left for timeout in survey.native_timeouts())
                if self._stalled() < left + grace and (may_move or not self._race.is_lost):
                    return min(_RACE_DELAY + self._stalled() / 20, _POLL_INTERVAL_MIN)
                self.journal.audit.on_uncertain_race(next(iter(self._calls)))
            self._history.called.add(marker.name)
            return self._hold_for_replay(before)
        if self._stalled() < limit and (timed or not survey.is_alone()):
            return _POLL_INTERVAL_MIN
        self._history.stop_expecting()
        return 0

    def _has_reached(self, marker: pb.Step) -> bool:
        return marker.result.data == self._race.place if marker.result.data else self._race.is_lost

    def _pass_on(self, step: pb.Step) -> float:
        call = self._calls.get(step.name)
        if call is not None and call.state != "waiting":
            return math.inf
        if call is not None and (after := cancelled_after(step)) is not None and self._stalled() < after + _GRACE:
            return _POLL_INTERVAL_MAX  # the handler is going to cancel it again
        if delay := self._hold_for_replay(step):
            return delay
        if call is not None and step.result_omitted:
            self.hold_until(self.journal.load_results(step.name))
            return math.inf
        survey = None if self._is_wide_gather(step) else self._settle()
        if isinstance(survey, float):
            return survey
        if call is None:
            self._history.pop()
            self._history.drop_result(step)
            return 0
        if survey is not None and self._has_outlasted_timer(call, step, survey):
            return _RACE_DELAY
        if not self._store_lost_race():
            self._deliver(call, step, survey)
        elif step.sequence in self._history.acted_on:
            self.journal.audit.on_uncertain_race(step.name)
        return math.inf

    def _has_outlasted_timer(self, call: Call, step: pb.Step, survey: Survey) -> bool:
        """Whether a replayed step took longer than a timer that is too short to have left a marker."""
        if step.sequence > self._history.loaded or marker_name(self._history.received) in self._history.steps:
            return False
        left = min(self._timeline.wait_for(step) / 2, CLOSE) - self._stalled()
        if left > 0 and any(each is not None and each < left for each in rivals_of(call.branch, survey).values()):
            self.journal.audit.on_uncertain_race(step.name)
            return True
        return False

    def _is_wide(self, waited: float) -> bool:
        """Whether there are many steps, whose branches the loop's turns have settled and no timer is about to wake."""
        root = self._context._root
        if len(self._calls) <= _FEW_CALLS or not isinstance(root, asyncio.Task) or self._ticker.serves_threads:
            return False
        return all(timer.seconds_left > waited + _NEAR_TIMER for timer in timers_of(self._context, root.get_loop()))

    def _is_wide_gather(self, step: pb.Step) -> bool:
        """Whether no decision depends on which branch awaits which."""
        if step.state != pb.STEP_STATE_COMPLETED or self._race.has_waiters:
            return False
        waited = step.end_time.seconds - step.start_time.seconds
        return self._waits.has_awaited(self._calls.get(step.name)) and self._is_wide(waited)

    def _deliver(self, call: Call, step: pb.Step, survey: Survey | None) -> None:
        history, log = self._history, self.journal.log
        if survey is not None:
            self._waits.note(survey)
        rivals = rivals_of(call.branch, survey) if survey is not None else {}
        if self._timeline.advance(step, rivals):
            self.journal.audit.on_uncertain_race(step.name)
        if step.state != pb.STEP_STATE_COMPLETED:
            if step.handled or (step.kind == pb.STEP_KIND_RUN and not step.HasField("origin")):
                self._finality.final.add(step.name)
            else:
                self._finality.on_delivered(call, survey)
        log.on_waiting()
        history.pop()
        history.drop_result(step)
        call.received_before = history.received
        history.received = max(history.received, step.sequence)
        log.on_received()
        self._last_branch, self._has_abandoned, self._received_time = call.branch, False, monotonic()
        self._resume(call, step)

    def _wait_for_broker(self) -> float:
        """There is nothing to deliver."""
        if delay := self._hold_for_replay(None):
            return delay
        backoff = self._start_retries()
        if self._states["active"] or self.journal.in_flight:
            return backoff
        if not isinstance(survey := self._settle(thorough=True), Survey):
            return survey
        self._history.pass_gaps()
        usage = self._waits.usage(self._in_state("waiting"), survey)
        listed = [call for call in usage.calls if call.takes_signal]
        working = self._states["body"] > 0 or backoff <= _LOCAL_BACKOFF_MAX
        suspending = not working and self._stalled() >= usage.patience
        handled = []
        if listed or suspending:
            self._finality.on_waiting(survey)
            handled = self._finality.unreported()
        poll = (self._history.seen, listed, self.journal.applied)
        interval = min(max(self._stalled() / 4, _POLL_INTERVAL_MIN), _POLL_INTERVAL_MAX)
        next_poll = self._poll_time + (_POLL_INTERVAL_MAX if working else interval) - monotonic()
        if (self._history.is_behind and poll != self._last_poll) or (handled if suspending else next_poll <= 0):
            self._last_poll = poll
            self._poll(listed, handled)
            return backoff
        if suspending and self._store_lost_race():
            return math.inf
        if suspending:
            self._suspend(usage.calls, usage.warning, survey)
            return _UNWIND_TIME if self._stranded else math.inf
        if not working and self._stalled() > _SLOT_WARNING_TIME:
            self.journal.warn(
                "busy-branch",
                "a step is waiting, but the handler keeps its worker slot because it is blocked on something else; "
                "await the step's task or future, or use step.select",
            )
        return min(backoff, interval, next_poll)

    def _start_retries(self) -> float:
        now, backoff = monotonic(), math.inf
        for call in self._in_state("waiting"):
            if call.retry_time is not None and call.retry_time <= now:
                self._resume(call)
            elif call.retry_time is not None:
                backoff = min(backoff, call.retry_time - now)
        return backoff

    def _poll(self, listed: list[Call], handled: list[str]) -> None:
        self._poll_time = monotonic()
        poll = pb.ApplyStepRequest.Poll(seen=self._history.seen, waits=[call.name for call in listed])
        request = self.journal.apply(pb.ApplyStepRequest(poll=poll, handled=handled))
        for call in listed:
            call.poll = request

    # The end of the run.

    def _suspend(self, calls: list[Call], warning: tuple[str, str] | None, survey: Survey) -> None:
        if warning:
            self.journal.warn(*warning)
        if (place := find_cleanup(survey)) is not None:
            self.journal.warn(
                "cleanup-at-suspension",
                f"a suspension in {place} runs the enclosing `finally` or `with` cleanup before the workflow has "
                "ended; release the resource in a step, and register it with step.defer for failures",
            )
        self.journal.log.on_suspended()
        self.journal.keep_output()
        self._stranded = {branch: survey.position(branch) for branch in survey.in_state("message") & survey.awaited}
        self._progress_time = monotonic()
        self.journal.halt(Outcome("snooze", steps=[call.name for call in calls]))

    def _unwind(self) -> None:
        for call in self._in_state("waiting") + self._in_state("starting"):
            self.set_state(call, "resumed")
            call.resumption.set_result(None)
        busy = self._states["active"] or self._states["body"] or self.journal.in_flight
        if self.journal.closed and not self._drained.done() and (not busy or self._context.cancelled):
            self._drained.set_result(None)

    def _interrupt_stranded(self) -> None:
        """A branch that waits for a queue or an event does not notice that its producer has been suspended."""
        if not self._stranded or self.journal.closed:
            return
        if self._stalled() >= _UNWIND_TIME:
            survey = self._survey()
            for branch in survey.in_state("message"):
                if self._stranded.get(branch) == survey.position(branch):
                    del self._stranded[branch]
                    survey.interrupt(branch)
        self._ticker.request(_UNWIND_TIME)
