"""What a worker decides: how many tasks to ask for, what to tell the broker, what timed out, what to hand back.

Pure: no thread, no clock, no network; time is an argument, in seconds since any start. The session guards it by its lock
and does as it says.

A task is ours from its delivery until its outcome is decided. Decided means told: the outcome is pending, then sent, then
acknowledged. A handler that is still in it by then (its time was up, its lease is lost, the worker ended) is given up: it
keeps its slot until it returns, and what it returns is nobody's business. Meanwhile the same task may come again under a
newer lease. Past its run timeout such a handler is stuck, and after a short grace its slot is replaced.
It keeps counting toward the limit of its type.
"""

from __future__ import annotations

from collections import defaultdict, deque
from dataclasses import dataclass, field
from typing import Any, Literal

from penstock._outcome import Limits, Outcome, clean
from penstock._proto import worker_service_pb2 as pb
from penstock._rpc import backoff
from penstock._worker.checkpoint import Checkpoint
from penstock._worker.metrics import Attempts
from penstock._worker.outbox import Outbox

CancelReason = Literal["cancelled", "lease_lost", "timeout", "shutdown"]

# As in proto/penstock/v1: longer text is cut before it is kept.
_PROGRESS_TEXT_MAX = 1 << 10
# That a request may ask for.
_CREDIT_MAX = 10_000
# After so many short runs in a row the next is expected to be short too: its start waits, and mostly travels with its
# outcome. Not sooner: a task that crashes its worker again and again must be known to have started.
_SHORT_RUNS = 16
_SHORT_RUN = 0.020
_START_WAIT = 0.100
# A task that waits for a free slot for so long may start sooner elsewhere.
_WAIT_MAX = 1.0
# The longest backoff of a worker that has tasks or drains: its session lasts only for a grace period.
_PAUSE_WITH_TASKS = 0.5
# After so long without a broker the tasks are lost, or the broker is away and keeps them.
_HOPE = 15.0
# Tasks are taken ahead for so long: the broker's answer takes about that on a bad day, with the interpreter's lock busy.
_AHEAD = 0.050
# A handler that returns this soon after its run timeout does not count towards max_stuck.
_STUCK_GRACE = 1.0
# A stream that ends sooner than this after its welcome does not reset the backoff.
_STABLE = 1.0
_FRAME_BYTES = 1 << 20
_NEVER = float("inf")


class Run:
    """A delivery, and what becomes of it here."""

    __slots__ = (
        "announced", "cancel_requested", "checkpoint", "context", "deadline", "delivery", "entered", "id", "is_last",
        "log_bytes", "ours", "output", "percent", "since", "start", "started", "stuck", "text", "timed_out", "token",
        "type",
    )  # fmt: skip

    def __init__(self, delivery: Any) -> None:
        self.delivery = delivery
        self.id: str = delivery.task_id
        self.token: int = delivery.fencing_token
        self.type: str = delivery.spec.type
        self.is_last: bool = 0 < delivery.max_attempts <= delivery.attempt
        self.ours = True
        self.announced = False  # it has a slot, and starts once the broker has recorded the start
        self.cancel_requested = False
        self.started = False
        self.start = 0.0
        # When its handler was called. Whether a run is short must not depend on the wait for its start frame, or a
        # worker on a busy machine would never stop sending those.
        self.entered = 0.0
        self.since = 0.0  # when it could have started, had there been a slot
        self.deadline = _NEVER  # of the run, then of its end
        self.timed_out = False
        self.stuck = False
        self.log_bytes = 0
        # As told last, for a report tells all at once. Told again on a new stream, for nobody acknowledges reports.
        self.percent = 0.0
        self.text = ""
        self.checkpoint: Checkpoint | None = None
        self.context: Any = None
        self.output: Any = None  # its channel in the OutputSender


@dataclass(frozen=True)
class CoreOptions:
    concurrency: int = 8
    prefetch: int = 8  # at least
    prefetch_most: int = 8  # while tasks are short
    hand_back: bool = True  # prefetched tasks that wait for too long
    max_stuck: int = 8
    collect_failures: bool = False
    lease: float = 30.0
    type_limits: dict[str, int] = field(default_factory=dict)
    # Types that run in batches: how long a task may wait for company.
    batch_waits: dict[str, float] = field(default_factory=dict)
    # Types whose attempts fail when their handler has ended, or so long after the run timeout.
    end_graces: dict[str, float] = field(default_factory=dict)


Cancel = tuple[Run, CancelReason]


class WorkerCore:
    # Without slots, CPython looks up the attributes and methods of an object this large in a dictionary.
    __slots__ = (
        "_away_since", "_credit_due", "_credit_out", "_draining_told", "_failures", "_finished", "_finished_since",
        "_flushed", "_given_up", "_hung", "_last_sent", "_lease", "_next_hand_back", "_next_timeout", "_options",
        "_prefetch", "_short_runs", "_starts", "_starts_due", "_stuck_changed", "_type_credit_out", "_type_held",
        "_unrecorded", "_welcomed_at", "attempts", "congested", "connected", "draining", "limits", "outbox", "running",
        "slots", "stuck_type", "tasks", "too_many_stuck",
    )  # fmt: skip

    def __init__(self, options: CoreOptions) -> None:
        self._options = options
        self.limits = Limits()
        self.attempts: defaultdict[str, Attempts] = defaultdict(Attempts)
        """By task type. The session adds the running attempts that are lost or handed back."""
        self.outbox = Outbox(self.limits, self.attempts, options.collect_failures)
        self._lease = options.lease
        self.connected = False
        self.draining = False
        self._draining_told = False
        self._failures = 0
        self._away_since: float | None = None
        self._welcomed_at = 0.0
        self._last_sent = 0.0
        self._credit_out = 0  # granted and not delivered yet
        self._credit_due = False  # a slot came free that no outcome tells of
        self._type_credit_out = dict.fromkeys(options.type_limits, 0)
        self._type_held = dict.fromkeys(options.type_limits, 0)  # slots taken
        self.tasks: dict[str, Run] = {}
        self._given_up: set[Run] = set()
        self._hung: set[Run] = set()  # given up, and stuck for longer than the grace
        self.too_many_stuck = False
        self.stuck_type = ""
        """A limited type whose slots are all stuck."""
        self.slots = options.concurrency
        """Including those that replace the slots of stuck handlers."""
        self._next_hand_back = _NEVER  # at the earliest
        self.congested = False  # tasks were handed back, and no short run has ended since
        self._prefetch = options.prefetch
        self._finished = 0
        self._finished_since = 0.0
        self.running = 0
        """Handlers that run, given up or not."""
        self._stuck_changed = False
        self._next_timeout = _NEVER  # at the earliest
        self._starts: list[Run] = []
        self._starts_due = 0.0
        self._short_runs = 0
        self._unrecorded: dict[Run, float] = {}  # announced starts, with the number of their frame once they are sent
        self._flushed = True  # the last frame was empty, which makes the broker acknowledge without delay

    # The connection.

    def held(self) -> list[tuple[str, int, bool]]:
        """What a Hello tells of tasks held from before: id, token, started. A newer lease takes the place of an older one."""
        held = self.outbox.held()
        held.update({run.id: (run.id, run.token, run.started) for run in self.tasks.values()})
        return list(held.values())

    def on_welcome(
        self, resumed: bool, lease: float, lost: list[str], cancelled: list[str], now: float
    ) -> list[Cancel]:
        """All is told anew. `lost` is not ours; in a new session nothing is. Returns whom to cancel."""
        self.connected = True
        self._away_since = None
        self._welcomed_at = now
        self._lease = lease
        self._last_sent = now
        self._credit_out = 0
        self._type_credit_out = dict.fromkeys(self._options.type_limits, 0)
        self._draining_told = False
        cancels = [] if resumed else self.on_session_lost()
        self.outbox.on_resumed(set(lost))
        for task in lost:
            cancels += self._lose(task)
        self._starts = [run for run in self._starts if not run.announced]
        for run in self._unrecorded:
            self.announce(run)
        for run in self.tasks.values():
            if run.percent or run.text or run.checkpoint is not None:
                self.outbox.progress[run.id] = (run.token, run.percent, run.text, run.checkpoint)
        self._stuck_changed = bool(self.stuck)
        for task in cancelled:
            cancels += self.on_cancelled(task)
        return cancels

    def on_disconnected(self) -> None:
        self.connected = False

    def on_session_lost(self) -> list[Cancel]:
        """The session has ended without us: everything was given to others. Returns whom to cancel."""
        cancels = [cancel for task in list(self.tasks) for cancel in self._lose(task)]
        self.outbox.on_session_lost()
        self._starts.clear()
        return cancels

    def next_pause(self, now: float) -> float:
        """How long to wait before connecting again. Not for long at first: the broker keeps the tasks for some seconds."""
        if self._away_since is None:
            self._away_since = now
            if now - self._welcomed_at >= _STABLE:
                self._failures = 0
        self._failures += 1
        if self.draining or not self.idle:
            return backoff.pause(self._failures, 0.1, _PAUSE_WITH_TASKS)
        return backoff.pause(self._failures, 0.1, 10.0 if now - self._away_since > _HOPE else 1.0)

    # From the broker.

    def on_delivery(self, run: Run, now: float) -> tuple[bool, list[Cancel]]:
        """False: the worker drains or is busy, and it goes back. A task that is delivered while we believe to hold it was taken
        from us in between: its old handler is to be cancelled."""
        if self._credit_out > 0:
            self._credit_out -= 1
        limited = run.type in self._type_held
        if limited and self._type_credit_out[run.type] > 0:
            self._type_credit_out[run.type] -= 1
        cancels = self._lose(run.id) if run.id in self.tasks else []
        # Credit cannot be withdrawn, only used up.
        if self.draining or (self.congested and self._surplus() >= 0):
            run.ours = False
            self._report(run, Outcome("release"), now)
            return False, cancels
        if limited:
            self._type_held[run.type] += 1
        self.tasks[run.id] = run
        run.since = now + self._options.batch_waits.get(run.type, 0.0)
        if run.since + _WAIT_MAX < self._next_hand_back and self._options.hand_back:
            self._next_hand_back = run.since + _WAIT_MAX
        return True, cancels

    def on_acknowledged(self, frame: int) -> None:
        """Call it after the refusals of the same response."""
        self.outbox.on_acknowledged(frame)
        if self._unrecorded:
            self._unrecorded = {run: sent_in for run, sent_in in self._unrecorded.items() if sent_in > frame}

    def on_stale(self, task: str, token: int) -> list[Cancel]:
        run = self.tasks.get(task)
        return self._lose(task) if run is not None and run.token == token else []

    def on_cancelled(self, task: str) -> list[Cancel]:
        run = self.tasks.get(task)
        if run is None:
            return []
        if run.started:
            run.cancel_requested = True
            return [(run, "cancelled")]
        self._report(run, Outcome("cancelled"), 0.0)
        self._drop(run)
        return []

    def _lose(self, task: str) -> list[Cancel]:
        run = self.tasks.get(task)
        if run is None:
            return []
        self.outbox.forget(task)
        self._drop(run)
        if run.started:
            return [(run, "lease_lost")]
        self._credit_due = True
        return []

    # From the handlers.

    def announce(self, run: Run) -> None:
        """Sends the start of a last attempt ahead of its handler. If the handler killed the process before the broker
        had recorded the start, the task would run more often than max_attempts allows."""
        run.announced = True
        self._unrecorded[run] = _NEVER
        self._starts.append(run)
        self._starts_due = 0.0

    def awaits_broker(self, run: Run) -> bool:
        return run in self._unrecorded

    def on_start(self, run: Run, now: float) -> bool:
        """False: it shall not start, for it was handed back or lost."""
        if not run.ours or run.started:
            return False
        run.started = True
        run.start = run.entered = now
        self.running += 1
        timeout = run.delivery.run_timeout
        seconds = timeout.seconds + timeout.nanos / 1e9
        if seconds > 0:
            run.deadline = now + seconds
            if run.deadline < self._next_timeout:
                self._next_timeout = run.deadline
        if not run.announced:
            if not self._starts:
                self._starts_due = now + _START_WAIT if self.starts_may_wait else now
            self._starts.append(run)
        return True

    @property
    def starts_may_wait(self) -> bool:
        """Handlers may begin before the broker has heard of it. Otherwise a start is sent first: a task that kills its
        worker at once would use up no attempt, and come back for ever."""
        return self.runs_are_short or not self.connected

    @property
    def runs_are_short(self) -> bool:
        return self._short_runs >= _SHORT_RUNS

    def on_finish(self, run: Run, outcome: Outcome, now: float) -> None:
        """The handler returned: its slot is free."""
        self._finished += 1
        passed = now - self._finished_since
        if passed >= _AHEAD:
            most = max(self._options.prefetch_most, self._options.prefetch)
            self._prefetch = min(max(int(self._finished * _AHEAD / passed), self._options.prefetch), most)
            self._finished_since = now
            self._finished = 0
        self.running -= 1
        if run.ours:
            if self.congested and now - run.start < _WAIT_MAX:
                self.congested = False
            self._short_runs = self._short_runs + 1 if now - run.entered < _SHORT_RUN else 0
            if run.timed_out:
                outcome = timeout_outcome(run)
            self._report(run, outcome, now)
            run.ours = False
            del self.tasks[run.id]
            self._free_slot(run)
            if not self._options.collect_failures:
                run.context = None  # frees the payload without waiting for the cycle collector
        elif run in self._given_up:
            self._given_up.remove(run)
            if run in self._hung:
                self._hung.remove(run)
                self._count_slots()
            self._free_slot(run)
            self._stuck_changed |= run.stuck
            self._credit_due = True

    def on_left_running(self, run: Run, outcome: Outcome, now: float, *, overdue: bool) -> None:
        """The handler has ended, but threads or coroutines of it still run. They count as a stuck handler until `on_finish`.

        `overdue`: they have exceeded the timeout of a step. Otherwise their slot is replaced only after the run timeout.
        """
        if run.ours:
            self._report(run, outcome, now)
            self._drop(run)
        if not run.stuck:
            self._mark_stuck(run, now if overdue else run.deadline)
            self._next_timeout = min(self._next_timeout, run.deadline)

    def _report(self, run: Run, outcome: Outcome, now: float) -> None:
        if run.started:
            duration = now - run.start
            self.outbox.add(run, outcome, duration if duration > 1e-6 else 1e-6)
        else:
            self.outbox.add(run, outcome, 0.0)

    def _drop(self, run: Run) -> None:
        """It is ours no more. A started one keeps its slot until its handler returns."""
        run.ours = False
        del self.tasks[run.id]
        if run.started:
            self._given_up.add(run)
            self._stuck_changed |= run.stuck
        else:
            self._unrecorded.pop(run, None)
            self._free_slot(run)

    def _free_slot(self, run: Run) -> None:
        if run.type in self._type_held:
            self._type_held[run.type] -= 1

    def restart_timeout(self, run: Run, deadline: float) -> None:
        if run.ours and not run.timed_out:
            run.deadline = deadline
            self._next_timeout = min(self._next_timeout, deadline)

    def on_progress(self, run: Run, percent: float, text: str) -> None:
        if not run.ours:
            return
        run.percent = min(percent, 100.0) if percent >= 0 else 0.0  # not a number: 0
        run.text = clean(text, _PROGRESS_TEXT_MAX)
        told = self.outbox.progress.get(run.id)
        self.outbox.progress[run.id] = (
            run.token,
            run.percent,
            run.text,
            told[3] if told and told[0] == run.token else None,
        )

    def on_checkpoint(self, run: Run, checkpoint: Checkpoint) -> None:
        if run.ours:
            run.checkpoint = checkpoint
            self.outbox.progress[run.id] = (run.token, run.percent, run.text, checkpoint)

    def on_log(self, run: Run, time: float, line: str) -> None:
        # One line more than is kept, for the broker to see that some are missing.
        if not run.ours or run.log_bytes > self.limits.log:
            return
        line = clean(line, self.limits.log_line)
        run.log_bytes += len(line.encode()) + 16
        report = self.outbox.logs.get(run.id)
        if report is None or report[0] != run.token:
            report = self.outbox.logs[run.id] = (run.token, deque())
        report[1].append((time, line))

    # Time.

    def on_time(self, now: float) -> list[Cancel]:
        """Attempts whose time is up fail, at once or after their type's grace; their handlers keep their slots. Tasks that
        were prefetched and have waited too long go back. Returns whom to cancel."""
        cancels: list[Cancel] = []
        if now >= self._next_timeout:
            for run in [run for run in self.tasks.values() if run.started and run.deadline <= now]:
                run.deadline = _NEVER
                if not run.timed_out:
                    run.timed_out = True
                    cancels.append((run, "timeout"))
                    if run.type in self._options.end_graces:
                        run.deadline = now + self._options.end_graces[run.type]
                        continue
                self._report(run, timeout_outcome(run), now)
                self._drop(run)
                self._mark_stuck(run, now)
            for run in [run for run in self._given_up if run.deadline <= now]:
                if run.stuck:
                    self._replace_slot(run)
                else:  # it lost its lease earlier
                    self._mark_stuck(run, now + self._options.end_graces.get(run.type, 0.0))
            self._next_timeout = min((run.deadline for run in (*self.tasks.values(), *self._given_up)), default=_NEVER)
        if now >= self._next_hand_back:
            self._hand_back_surplus(now)
        return cancels

    def _mark_stuck(self, run: Run, now: float) -> None:
        run.stuck = self._stuck_changed = True
        run.deadline = now + _STUCK_GRACE

    def _replace_slot(self, run: Run) -> None:
        run.deadline = _NEVER
        self._hung.add(run)
        self._count_slots()
        self._credit_due = True
        if sum(each.type == run.type for each in self._hung) >= self._options.type_limits.get(run.type, _NEVER):
            self.stuck_type = run.type
        if self.stuck_type or len(self._hung) > self._options.max_stuck:
            self.too_many_stuck = True
            self.drain()

    def _count_slots(self) -> None:
        self.slots = self._options.concurrency + min(len(self._hung), self._options.max_stuck)

    @property
    def stuck(self) -> list[Run]:
        return [run for run in self._given_up if run.stuck]

    @property
    def active(self) -> int:
        """Running handlers that are worth waiting for."""
        return self.running - len(self._hung)

    def _surplus(self) -> int:
        """How many tasks have no slot; negative if slots are free."""
        return len(self.tasks) + len(self._given_up) - self.slots

    def _hand_back_surplus(self, now: float) -> None:
        waiting = [run for run in self.tasks.values() if not run.started and not run.announced]
        self._next_hand_back = min((run.since for run in waiting), default=_NEVER) + _WAIT_MAX
        if now < self._next_hand_back:
            return
        while waiting and self._surplus() > 0:
            self.congested = True
            self._prefetch = self._options.prefetch
            run = waiting.pop()
            self._report(run, Outcome("release"), now)
            self._drop(run)
        self._next_hand_back = now + _WAIT_MAX if waiting else _NEVER

    def next_time(self, now: float) -> float:
        """When on_time or build_frame next has something to do that they do not have yet."""
        moment = self._next_timeout
        if self.connected:
            renewal = self._last_sent + self._lease / 3
            if now < renewal < moment:
                moment = renewal
            if self._starts and now < self._starts_due < moment:
                moment = self._starts_due
        return moment if moment < self._next_hand_back else self._next_hand_back

    # The end.

    def drain(self) -> None:
        """Takes no more tasks. What has not started goes back."""
        if self.draining:
            return
        self.draining = True
        for run in [run for run in self.tasks.values() if not run.started]:
            self._report(run, Outcome("release"), 0.0)
            self._drop(run)

    def running_tasks(self) -> list[Cancel]:
        """Whom a shutdown cancels."""
        return [(run, "shutdown") for run in self.tasks.values() if run.started]

    def hand_back_running(self) -> None:
        """Running tasks that have not ended go back; what their handlers return later is ignored."""
        for run, _ in self.running_tasks():
            if run.timed_out:
                self._report(run, timeout_outcome(run), run.start + _timeout_of(run))
            else:
                run.started = False  # reported as one that never started: its run does not count
                self._report(run, Outcome("release", interrupted=True), 0.0)
                run.started = True
            run.stuck = True
            self._drop(run)

    @property
    def unconfirmed(self) -> int:
        """Outcomes that were not told, or not acknowledged yet."""
        return self.outbox.unconfirmed

    @property
    def idle(self) -> bool:
        """No task is ours any more, and all is told. Handlers that were given up may still run."""
        return not self.tasks and not self.unconfirmed

    # Messages.

    def _capacity(self) -> int:
        return self.slots if self.congested else self.slots + self._prefetch

    def _free_credit(self) -> int:
        if self.draining:
            return 0
        free = self._capacity() - len(self.tasks) - len(self._given_up) - self._credit_out
        return min(max(free, 0), _CREDIT_MAX)

    def wants_frame(self, now: float) -> bool:
        """Something is to be told, or the lease wants renewing."""
        return self.connected and (self._has_news(now) or self._needs_flush())

    def _needs_flush(self) -> bool:
        return not self._flushed and self.outbox.awaits_acknowledgement

    def _has_news(self, now: float) -> bool:
        if (
            self.outbox.pending
            or self.outbox.progress
            or self.outbox.logs
            or self._stuck_changed
            or self.draining != self._draining_told
            or (self._starts and now >= self._starts_due)
            or now - self._last_sent >= self._lease / 3
            or (self._credit_due and not self.draining)
        ):
            return True
        # Credit alone is worth a message when a fair part has gathered; else it travels with the outcomes that freed it.
        credit = self._free_credit()
        return credit > 0 and (self._credit_out == 0 or credit * 4 >= self._capacity())

    def build_frame(self, now: float, size_max: int | None = None) -> bytes:
        """A serialized WorkRequest of at most `size_max` bytes, or with one larger part that the broker accepts."""
        self._last_sent = now
        self._flushed = self._needs_flush()
        if self._flushed:
            return b""
        request = pb.WorkRequest()
        credit = self._free_credit()
        if credit:
            request.credit = credit
            self._credit_out += credit
        self._credit_due = False
        if not self.draining:
            for type_, limit in self._options.type_limits.items():
                room = limit - self._type_held[type_] - self._type_credit_out[type_]
                if room > 0:
                    request.type_credits.add(type=type_, credit=room)
                    self._type_credit_out[type_] += room
        announced = [run for run in self._starts if run in self._unrecorded] if self._unrecorded else []
        for run in self._starts:
            # What has ended meanwhile tells its start with its outcome.
            if run.ours:
                request.starts.add(task_id=run.id, fencing_token=run.token)
        self._starts.clear()
        if self._stuck_changed:
            self._stuck_changed = False
            request.stuck_changed = True
            request.stuck_task_ids.extend(sorted(run.id for run in self.stuck))
        request.draining = self.draining
        self._draining_told = self.draining
        frame = self.outbox.fill(request, size_max or _FRAME_BYTES, awaited=bool(announced))
        for run in announced:
            self._unrecorded[run] = request.frame_number
        return frame


def _timeout_of(run: Run) -> float:
    timeout = run.delivery.run_timeout
    return float(timeout.seconds + timeout.nanos / 1e9)


def timeout_outcome(run: Run) -> Outcome:
    return Outcome(
        "retry",
        error_type="timeout",
        message=f"the attempt exceeded its run timeout of {_timeout_of(run):g} s",
    )
