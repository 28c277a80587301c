"""Outcomes, progress and log lines on their way to the broker, packed into frames within its message limit.

Pure, and owned by `WorkerCore`. A task's progress and log lines never follow its outcome, because the broker would reject
them then. Sizes are checked when a frame is built, since the limit can change with each connection.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from penstock._outcome import REPORT_OVERHEAD, Kind, Limits, Outcome, too_large
from penstock._proto import worker_service_pb2 as pb
from penstock._worker.checkpoint import Checkpoint
from penstock._worker.metrics import Attempts
from penstock._worker.wire import OutcomeWriter

if TYPE_CHECKING:
    from penstock._worker.worker_core import Run

# An upper bound for the scalar fields of a frame, or of one part of it.
_OVERHEAD = 64
_FAILURES = ("retry", "reject")


class _Report:
    """One outcome that the broker has not acknowledged."""

    __slots__ = ("checkpoint", "data", "duration", "id", "outcome", "run", "token", "uncounted")

    def __init__(self, run: Run, outcome: Outcome, duration: float, data: bytes) -> None:
        self.id = run.id
        self.token = run.token
        self.outcome = outcome
        self.uncounted: Attempts | None = None  # a completion counts once the broker has accepted it
        self.duration = duration  # 0: it never started
        self.data = data  # a serialized TaskOutcome, as a field of WorkRequest
        self.run: Run | None = run  # None: the broker has not recorded the outcome
        # The next attempt needs it, so it is resent with the outcome.
        self.checkpoint = None if outcome.kind == "done" else run.checkpoint


def _count(reports: Iterable[_Report], kind: str = "") -> None:
    for report in reports:
        if report.uncounted is not None:
            report.uncounted.record(kind or report.outcome.kind, report.duration)
            report.uncounted = None


class Outbox:
    def __init__(self, limits: Limits, attempts: Mapping[str, Attempts], collect_failures: bool) -> None:
        self._attempts = attempts
        self._limits = limits
        self._collect_failures = collect_failures
        self._writer = OutcomeWriter()
        self.pending: deque[_Report] = deque()
        self.progress: dict[str, tuple[int, float, str, Checkpoint | None]] = {}
        self.logs: dict[str, tuple[int, deque[tuple[float, str]]]] = {}
        self._unacknowledged: deque[tuple[int, list[_Report]]] = deque()
        self._next_frame = 1
        self._awaited_frame = 0
        self.failures: list[tuple[Run, Outcome]] = []
        """Failed attempts that the broker has recorded. The session takes them for the hooks."""
        self.overruled: list[tuple[Run, Outcome | None]] = []
        """Completions that became failures, or None after a lost lease. The session takes them for the log."""
        self.unsaved_checkpoints: list[tuple[str, int]] = []
        """The task and the size of those that a lowered message limit has excluded, also for the log."""
        # The frame that is being built.
        self._size = 0
        self._size_max = 0
        self._is_empty = True

    def add(self, run: Run, outcome: Outcome, duration: float) -> None:
        if len(outcome.result) > self._limits.result:
            outcome = too_large("the result", len(outcome.result), self._limits, "result")
            self.overruled.append((run, outcome))
        if self.progress and outcome.kind == "done" and run.id in self.progress:
            self.progress[run.id] = (run.token, run.percent, run.text, None)  # no attempt needs the checkpoint
        if not self._collect_failures:
            outcome.error = None  # its traceback keeps the handler's variables alive
        data = self._writer.write(run.id, run.token, outcome, duration, self._limits)
        self.pending.append(report := _Report(run, outcome, duration, data))
        if outcome.kind == "done":
            report.uncounted = self._attempts[run.type]
        elif duration:
            self._attempts[run.type].record(outcome.kind, duration)

    def _overrule(self, report: _Report, outcome: Outcome) -> None:
        report.outcome = outcome
        if report.run is not None:
            self.overruled.append((report.run, outcome))

    def _sent(self) -> Iterator[_Report]:
        return (report for _, reports in self._unacknowledged for report in reports)

    def held(self) -> dict[str, tuple[str, int, bool]]:
        return {each.id: (each.id, each.token, each.duration > 0) for each in (*self._sent(), *self.pending)}

    @property
    def unconfirmed(self) -> int:
        return len(self.pending) + sum(len(reports) for _, reports in self._unacknowledged)

    @property
    def awaits_acknowledgement(self) -> bool:
        """A handler or a hook waits for an acknowledgement, so the broker must not delay it."""
        return bool(self._unacknowledged) and self._unacknowledged[0][0] <= self._awaited_frame

    def hasten_acknowledgement(self) -> Callable[[], bool]:
        """Returns a test for whether all frames that have been sent so far are acknowledged."""
        last = self._awaited_frame = self._next_frame - 1
        return lambda: not self._unacknowledged or self._unacknowledged[0][0] > last

    # From the broker.

    def on_acknowledged(self, frame: int) -> None:
        while self._unacknowledged and self._unacknowledged[0][0] <= frame:
            self._on_recorded(self._unacknowledged.popleft()[1])

    def _on_recorded(self, reports: list[_Report]) -> None:
        _count(reports)
        if self._collect_failures:
            self.failures += [
                (each.run, each.outcome) for each in reports if each.run and each.outcome.kind in _FAILURES
            ]

    def on_refused(self, refusal: pb.Refusal) -> bool:
        """Corrects what hooks and metrics see of an outcome that the broker did not accept as it was sent.

        Returns whether the refusal has turned a completion into a failure.
        """
        for report in self._sent():
            if (report.id, report.token) != (refusal.task_id, refusal.fencing_token):
                continue
            is_done = report.outcome.kind == "done"
            if refusal.reason == pb.Refusal.REASON_STALE_LEASE:
                if is_done and report.run is not None:
                    self.overruled.append((report.run, None))
                report.run = None
                _count([report], "lost")
            elif (
                refusal.reason == pb.Refusal.REASON_INVALID and is_done and (report.outcome.tasks or refusal.permanent)
            ):
                kind: Kind = "reject" if refusal.permanent else "retry"
                error_type = "enqueue refused" if report.outcome.tasks else "result"
                self._overrule(report, Outcome(kind, error_type=error_type, message=refusal.message, surprise=True))
                return True
        return False

    def on_resumed(self, lost: set[str]) -> None:
        """Unacknowledged outcomes are resent first. One whose lease has ended arrived before the disconnect."""
        self._on_recorded([report for report in self._sent() if report.id in lost])
        _count((report for report in self.pending if report.id in lost), "lost")
        self.pending = deque(report for report in (*self._sent(), *self.pending) if report.id not in lost)
        self._unacknowledged.clear()
        for task in lost:
            self.forget(task)
        for report in self.pending:
            if (run := report.run) is not None and (run.percent or run.text or report.checkpoint is not None):
                self.progress[report.id] = (report.token, run.percent, run.text, report.checkpoint)

    def forget(self, task: str) -> None:
        self.progress.pop(task, None)
        self.logs.pop(task, None)

    def on_session_lost(self) -> None:
        _count((*self._sent(), *self.pending), "lost")
        self.pending.clear()
        self._unacknowledged.clear()
        self.progress.clear()
        self.logs.clear()
        self._next_frame, self._awaited_frame = 1, 0

    # Frames.

    def fill(self, request: pb.WorkRequest, size_max: int, awaited: bool) -> bytes:
        """Adds what fits into `size_max` bytes, or a single larger part, and serializes the request.

        `awaited`: the request needs a frame number and a prompt acknowledgement even without outcomes.
        """
        self._size = request.ByteSize() + _OVERHEAD
        self._size_max = min(size_max, self._limits.message)
        self._is_empty = True
        sent = self._take_outcomes()
        if self.logs or self.progress:
            self._take_logs(request)
            self._take_progress(request)
            sent += self._take_outcomes()
        if sent or awaited:
            request.frame_number = self._next_frame
            if awaited or (self._collect_failures and any(each.outcome.kind in _FAILURES for each in sent)):
                self._awaited_frame = self._next_frame
            self._unacknowledged.append((self._next_frame, sent))
            self._next_frame += 1
        return b"".join([request.SerializeToString(), *[report.data for report in sent]])

    def _reserve(self, size: int) -> bool:
        if self._size + size > (self._limits.message if self._is_empty else self._size_max):
            return False
        self._size += size
        self._is_empty = False
        return True

    def _take_outcomes(self) -> list[_Report]:
        taken = []
        largest = self._limits.message - 2 * _OVERHEAD
        while self.pending:
            report = self.pending[0]
            if len(report.data) > largest:
                self._shrink(report)
            if report.id in self.progress or report.id in self.logs or not self._reserve(len(report.data)):
                break
            taken.append(self.pending.popleft())
        return taken

    def _shrink(self, report: _Report) -> None:
        """Turns a completion into a rejection, or truncates an error to the current limit."""
        if report.outcome.kind == "done":
            what = "the result with its follow-up tasks"
            self._overrule(report, too_large(what, len(report.data) + 2 * _OVERHEAD, self._limits, "message"))
        report.data = self._writer.write(report.id, report.token, report.outcome, report.duration, self._limits)

    def _take_logs(self, request: pb.WorkRequest) -> None:
        for task, (token, lines) in list(self.logs.items()):
            log = None
            while lines and self._reserve(len(lines[0][1].encode()) + _OVERHEAD):
                if log is None:
                    log = request.log_reports.add(task_id=task, fencing_token=token)
                time, text = lines.popleft()
                line = log.lines.add(text=text)
                line.time.seconds, line.time.nanos = int(time), int(time % 1 * 1e9)
            if lines:
                return
            del self.logs[task]

    def _take_progress(self, request: pb.WorkRequest) -> None:
        for task, (token, percent, text, checkpoint) in list(self.progress.items()):
            if checkpoint is not None and checkpoint.size + REPORT_OVERHEAD > self._limits.message:
                self.unsaved_checkpoints.append((task, checkpoint.size))
                checkpoint = None
                self.progress[task] = (token, percent, text, None)
            if not self._reserve(len(text.encode()) + (checkpoint.size if checkpoint else 0) + _OVERHEAD):
                return
            del self.progress[task]
            report = request.progress_reports.add(task_id=task, fencing_token=token, percent=percent, text=text)
            if checkpoint is not None:
                checkpoint.fill(report)
