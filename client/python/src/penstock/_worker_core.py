"""What a worker decides: how many tasks to ask for, what to tell the broker, what timed out, what to hand back.

Pure: no thread, no clock, no network; time is an argument, in seconds since any start. The session guards it by its lock
and does as it says.

A task is ours from its delivery until its outcome is decided. Decided means told: the outcome is pending, then sent, then
acknowledged. A handler that is still in it by then (its time was up, its lease is lost, the worker ended) is given up: it
keeps its slot until it returns, and what it returns is nobody's business. Meanwhile the same task may come again under a
newer lease.
"""

from __future__ import annotations

from collections import deque
from dataclasses import dataclass, field
from typing import Any, Literal

from penstock import _backoff
from penstock._outcome import Limits, Outcome, clean
from penstock._proto import worker_service_pb2 as pb
from penstock._wire import OutcomeWriter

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
# After so long without a broker the tasks are lost, or the broker is away and keeps them.
_HOPE = 15.0
# Tasks are taken ahead for so long: the broker's answer takes about that on a bad day, with the interpreter's lock busy.
_AHEAD = 0.050
# What one more part of a message takes besides its texts.
_PART_BYTES = 64
_NEVER = float("inf")


class Run:
    """A delivery, and what becomes of it here."""

    __slots__ = (
        "checkpoint", "context", "deadline", "delivery", "id", "log_bytes", "ours", "percent", "since", "start",
        "started", "stuck", "text", "timed_out", "token", "type",
    )  # fmt: skip

    def __init__(self, delivery: Any) -> None:
        self.delivery = delivery
        self.id: str = delivery.task_id
        self.token: int = delivery.fencing_token
        self.type: str = delivery.spec.type
        self.ours = True
        self.started = False
        self.start = 0.0
        self.since = 0.0  # when it could have started, had there been a slot
        self.deadline = _NEVER  # of the run, then of its end
        self.timed_out = False
        self.stuck = False
        self.log_bytes = 0
        # As told last, for a report tells all at once. Told again on a new stream, for nobody acknowledges reports.
        self.percent = 0.0
        self.text = ""
        self.checkpoint: bytes | None = None
        self.context: Any = None


@dataclass(frozen=True)
class CoreOptions:
    concurrency: int = 8
    prefetch: int = 8  # at least
    prefetch_most: int = 8  # while tasks are short
    lease: float = 30.0
    type_limits: dict[str, int] = field(default_factory=dict)
    # Types that run in batches: how long a task may wait for company.
    batch_waits: dict[str, float] = field(default_factory=dict)
    # Types whose attempts fail when their handler has ended, or so long after the run timeout.
    end_graces: dict[str, float] = field(default_factory=dict)


class _Report:
    """One outcome on its way."""

    __slots__ = ("checkpoint", "data", "id", "started", "token")

    def __init__(self, run: Run, data: bytes, checkpoint: bytes | None) -> None:
        self.id = run.id
        self.token = run.token
        self.started = run.started
        self.data = data  # a TaskOutcome on the wire, as a field of WorkRequest
        # What the next attempt has to receive: told again should the connection break before this is acknowledged.
        self.checkpoint = checkpoint


Cancel = tuple[Run, CancelReason]


class WorkerCore:
    def __init__(self, options: CoreOptions) -> None:
        self._options = options
        self.limits = Limits()
        self._writer = OutcomeWriter()
        self._lease = options.lease
        self.connected = False
        self.draining = False
        self._draining_told = False
        self._failures = 0
        self._away_since = 0.0
        self._last_sent = 0.0
        self._credit_out = 0  # granted and not delivered yet
        self._credit_due = False  # a slot came free that no outcome tells of
        self._type_credit_out = dict.fromkeys(options.type_limits, 0)
        self._type_held = dict.fromkeys(options.type_limits, 0)  # slots taken
        self.tasks: dict[str, Run] = {}
        self._given_up: set[Run] = set()
        self._waiting: deque[Run] = deque()  # in the order in which they start; started ones stay until they are first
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
        self._pending: deque[_Report] = deque()
        self._unacknowledged: deque[tuple[int, list[_Report]]] = deque()
        self._next_frame = 1
        self._progress: dict[str, tuple[int, float, str, bytes | None]] = {}
        self._logs: dict[str, tuple[int, list[tuple[float, str]]]] = {}

    # The connection.

    def held(self) -> list[tuple[str, int, bool]]:
        """What a Hello tells of tasks held from before: id, token, started. A newer lease takes the place of an older one."""
        held = {}
        for _, reports in self._unacknowledged:
            held.update({report.id: (report.id, report.token, report.started) for report in reports})
        held.update({report.id: (report.id, report.token, report.started) for report in self._pending})
        held.update({run.id: (run.id, run.token, run.started) for run in self.tasks.values()})
        return list(held.values())

    def on_welcome(
        self, resumed: bool, lease: float, lost: list[str], cancelled: list[str], now: float
    ) -> list[Cancel]:
        """All is told anew. `lost` is not ours; in a new session nothing is. Returns whom to cancel."""
        self.connected = True
        self._failures = 0
        self._lease = lease
        self._last_sent = now
        self._credit_out = 0
        self._type_credit_out = dict.fromkeys(self._options.type_limits, 0)
        self._draining_told = False
        # What was sent and not acknowledged is sent again, before anything newer.
        again = [report for _, reports in self._unacknowledged for report in reports]
        self._pending.extendleft(reversed(again))
        self._unacknowledged.clear()
        cancels = [] if resumed else self.on_session_lost()
        gone = set(lost)
        if gone:
            self._pending = deque(report for report in self._pending if report.id not in gone)
            for task in lost:
                self._progress.pop(task, None)
                cancels += self._lose(task)
        # What was saved may not have arrived; it goes before the outcomes.
        for report in self._pending:
            if report.checkpoint is not None:
                self._progress[report.id] = (report.token, 0.0, "", report.checkpoint)
        for run in self.tasks.values():
            if run.percent or run.text or run.checkpoint is not None:
                self._progress[run.id] = (run.token, run.percent, run.text, run.checkpoint)
        self._stuck_changed = any(run.stuck for run in self._given_up)
        for task in cancelled:
            cancels += self.on_cancelled(task)
        return cancels

    def on_disconnected(self) -> None:
        self.connected = False

    def on_session_lost(self) -> list[Cancel]:
        """The session has ended without us: everything was given to others. Returns whom to cancel."""
        cancels = [cancel for task in list(self.tasks) for cancel in self._lose(task)]
        self._pending.clear()
        self._unacknowledged.clear()
        self._starts.clear()
        self._progress.clear()
        self._logs.clear()
        self._next_frame = 1  # another session counts anew
        return cancels

    def next_pause(self, now: float) -> float:
        """How long to wait before connecting again. Not for long at first: the broker keeps the tasks for some seconds."""
        if self._failures == 0:
            self._away_since = now
        self._failures += 1
        return _backoff.pause(self._failures, 0.1, 10.0 if now - self._away_since > _HOPE else 1.0)

    # From the broker.

    def on_delivery(self, run: Run, now: float) -> tuple[bool, list[Cancel]]:
        """False: the worker drains, and it goes back. A task that is delivered while we believe to hold it was taken
        from us in between: its old handler is to be cancelled."""
        if self._credit_out > 0:
            self._credit_out -= 1
        limited = run.type in self._type_held
        if limited and self._type_credit_out[run.type] > 0:
            self._type_credit_out[run.type] -= 1
        cancels = self._lose(run.id) if run.id in self.tasks else []
        if self.draining:  # it was on its way
            run.ours = False
            self._report(run, Outcome("release"), now)
            return False, cancels
        if limited:
            self._type_held[run.type] += 1
        self.tasks[run.id] = run
        run.since = now + self._options.batch_waits.get(run.type, 0.0)
        self._waiting.append(run)
        return True, cancels

    def on_acknowledged(self, frame: int) -> None:
        while self._unacknowledged and self._unacknowledged[0][0] <= frame:
            self._unacknowledged.popleft()

    def on_stale(self, task: str, token: int) -> list[Cancel]:
        run = self.tasks.get(task)
        return self._lose(task) if run is not None and run.token == token else []

    def on_cancelled(self, task: str) -> list[Cancel]:
        run = self.tasks.get(task)
        if run is None:
            return []
        if run.started:
            return [(run, "cancelled")]
        self._report(run, Outcome("cancelled"), 0.0)
        self._drop(run)
        return []

    def _lose(self, task: str) -> list[Cancel]:
        run = self.tasks.get(task)
        if run is None:
            return []
        self._progress.pop(task, None)
        self._logs.pop(task, None)
        self._drop(run)
        if run.started:
            return [(run, "lease_lost")]
        self._credit_due = True
        return []

    # From the handlers.

    def on_start(self, run: Run, now: float) -> bool:
        """False: it shall not start, for it was handed back or lost."""
        if not run.ours or run.started:
            return False
        run.started = True
        run.start = now
        self.running += 1
        timeout = run.delivery.run_timeout
        seconds = timeout.seconds + timeout.nanos / 1e9
        if seconds > 0:
            run.deadline = now + seconds
            if run.deadline < self._next_timeout:
                self._next_timeout = run.deadline
        if not self._starts:
            self._starts_due = now + _START_WAIT if self.starts_may_wait else now
        self._starts.append(run)
        waiting = self._waiting
        while waiting and (waiting[0].started or not waiting[0].ours):
            waiting.popleft()
        if len(waiting) > 2 * len(self.tasks) + 64:
            self._forget_started()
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
            self._short_runs = min(self._short_runs + 1, _SHORT_RUNS) if now - run.start < _SHORT_RUN else 0
            if run.timed_out and outcome.kind != "done":
                outcome = _timed_out(run)
            self._report(run, outcome, now)
            run.ours = False
            del self.tasks[run.id]
            self._free_slot(run)
        elif run in self._given_up:
            self._given_up.remove(run)
            self._free_slot(run)
            self._stuck_changed |= run.stuck
            self._credit_due = True

    def _report(self, run: Run, outcome: Outcome, now: float) -> None:
        done = outcome.kind == "done"
        if self._progress:
            # Of what was told of its progress only a checkpoint still counts, if there may be another attempt.
            told = self._progress.get(run.id)
            if told is not None and (done or told[3] is None):
                del self._progress[run.id]
        duration = max(now - run.start, 1e-6) if run.started else 0.0
        data = self._writer.write(run.id, run.token, outcome, duration, self.limits)
        self._pending.append(_Report(run, data, None if done else run.checkpoint))

    def _drop(self, run: Run) -> None:
        """It is ours no more. A started one keeps its slot until its handler returns."""
        run.ours = False
        del self.tasks[run.id]
        if run.started:
            self._given_up.add(run)
            self._stuck_changed |= run.stuck
        else:
            self._free_slot(run)

    def _free_slot(self, run: Run) -> None:
        if run.type in self._type_held:
            self._type_held[run.type] -= 1

    def on_progress(self, run: Run, percent: float, text: str) -> None:
        if not run.ours:
            return
        run.percent = min(percent, 100.0) if percent >= 0 else 0.0  # not a number: 0
        run.text = clean(text, _PROGRESS_TEXT_MAX)
        told = self._progress.get(run.id)
        self._progress[run.id] = (run.token, run.percent, run.text, told[3] if told and told[0] == run.token else None)

    def on_checkpoint(self, run: Run, checkpoint: bytes) -> None:
        if run.ours:
            run.checkpoint = checkpoint
            self._progress[run.id] = (run.token, run.percent, run.text, checkpoint)

    def on_log(self, run: Run, time: float, line: str) -> None:
        # One line more than is kept, for the broker to see that some are missing.
        if not run.ours or run.log_bytes > self.limits.log:
            return
        line = clean(line, self.limits.log_line)
        run.log_bytes += len(line.encode()) + 16
        report = self._logs.get(run.id)
        if report is None or report[0] != run.token:
            report = self._logs[run.id] = (run.token, [])
        report[1].append((time, line))

    # Time.

    def on_time(self, now: float) -> list[Cancel]:
        """Attempts whose time is up fail, at once or after their type's grace; their handlers keep their slots. Tasks that
        were taken ahead because others were short, and wait for long now, go back. Returns whom to cancel."""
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
                self._report(run, _timed_out(run), now)
                run.stuck = True
                self._drop(run)
            self._next_timeout = min((run.deadline for run in self.tasks.values() if run.started), default=_NEVER)
        self._hand_back_surplus(now)
        return cancels

    def _forget_started(self) -> None:
        self._waiting = deque(run for run in self._waiting if run.ours and not run.started)

    def _hand_back_surplus(self, now: float) -> None:
        if len(self._waiting) <= self._options.prefetch:
            return
        self._forget_started()
        if not self._waiting or now - self._waiting[0].since < _WAIT_MAX:
            return
        self._prefetch = self._options.prefetch
        while len(self._waiting) > self._options.prefetch:
            run = self._waiting.pop()
            self._report(run, Outcome("release"), now)
            self._drop(run)

    def next_time(self, now: float) -> float:
        """When on_time or build_frame next has something to do that they do not have yet."""
        moment = self._next_timeout
        if self.connected:
            renewal = self._last_sent + self._lease / 3
            if now < renewal < moment:
                moment = renewal
            if self._starts and now < self._starts_due < moment:
                moment = self._starts_due
        if len(self._waiting) > self._options.prefetch:
            moment = min(moment, self._waiting[0].since + _WAIT_MAX)
        return moment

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
                self._report(run, _timed_out(run), run.start + _timeout_of(run))
            else:
                run.started = False  # reported as one that never started: its run does not count
                self._report(run, Outcome("release"), 0.0)
                run.started = True
            self._drop(run)

    @property
    def unconfirmed(self) -> int:
        """Outcomes that were not told, or not acknowledged yet."""
        return len(self._pending) + sum(len(reports) for _, reports in self._unacknowledged)

    @property
    def idle(self) -> bool:
        """No task is ours any more, and all is told. Handlers that were given up may still run."""
        return not self.tasks and not self.unconfirmed

    # Messages.

    def _capacity(self) -> int:
        return self._options.concurrency + self._prefetch

    def _free_credit(self) -> int:
        if self.draining:
            return 0
        free = self._capacity() - len(self.tasks) - len(self._given_up) - self._credit_out
        return min(max(free, 0), _CREDIT_MAX)

    def wants_frame(self, now: float) -> bool:
        """Something is to be told, or the lease wants renewing."""
        if not self.connected:
            return False
        if (
            self._pending
            or self._progress
            or self._logs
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

    def build_frame(self, now: float, size_max: int = 1 << 20) -> bytes:
        """A WorkRequest on the wire, of about so many bytes; or with one outcome, however large."""
        request = pb.WorkRequest()
        self._last_sent = now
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
        # An outcome that is larger than a message shall be one that the broker takes, with what goes before it.
        room = size_max // 4 if self._pending and len(self._pending[0].data) > size_max else size_max
        size = self._take_reports(request, room) if self._progress or self._logs else 0
        outcomes: list[bytes] = []
        if self._pending and size < room:
            request.frame_number = self._next_frame
            sent: list[_Report] = []
            while self._pending:
                size += len(self._pending[0].data)
                if size > size_max and sent:
                    break
                sent.append(self._pending.popleft())
                outcomes.append(sent[-1].data)
            self._unacknowledged.append((self._next_frame, sent))
            self._next_frame += 1
        for run in self._starts:
            # What has ended meanwhile tells its start with its outcome.
            if run.ours:
                request.starts.add(task_id=run.id, fencing_token=run.token)
        self._starts.clear()
        if self._stuck_changed:
            self._stuck_changed = False
            request.stuck_changed = True
            request.stuck_task_ids.extend(sorted({run.id for run in self._given_up if run.stuck}))
        request.draining = self.draining
        self._draining_told = self.draining
        data = request.SerializeToString()
        return b"".join([data, *outcomes]) if outcomes else data

    def _take_reports(self, request: pb.WorkRequest, room: int) -> int:
        """A task's words go before its outcome: after it they would not count. So outcomes wait while words do not fit."""
        size = 0
        while self._progress and size < room:
            task = next(iter(self._progress))
            token, percent, text, checkpoint = self._progress.pop(task)
            report = request.progress_reports.add(task_id=task, fencing_token=token, percent=percent, text=text)
            if checkpoint is not None:
                report.checkpoint = checkpoint
            size += report.ByteSize() + _PART_BYTES
        while self._logs and size < room:
            task, (token, lines) = next(iter(self._logs.items()))
            log = request.log_reports.add(task_id=task, fencing_token=token)
            taken = 0
            for time, text in lines:
                if size >= room:
                    break
                line = log.lines.add(text=text)
                line.time.seconds, line.time.nanos = int(time), int(time % 1 * 1e9)
                size += len(text) + _PART_BYTES
                taken += 1
            del lines[:taken]
            if not lines:
                del self._logs[task]
        return size


def _timeout_of(run: Run) -> float:
    timeout = run.delivery.run_timeout
    return float(timeout.seconds + timeout.nanos / 1e9)


def _timed_out(run: Run) -> Outcome:
    return Outcome(
        "retry",
        error_type="timeout",
        message=f"the attempt did not end within its run timeout of {_timeout_of(run):g} s",
    )
