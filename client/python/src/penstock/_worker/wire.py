"""How outcomes of tasks are written for the broker."""

from __future__ import annotations

from typing import Any

from penstock._convert import enum_number
from penstock._options import varint
from penstock._outcome import COOL_MAX, SNOOZE_MAX, Limits, Outcome, clean, clean_middle
from penstock._proto import task_pb2
from penstock._proto import worker_service_pb2 as pb

_ERROR_TYPE_MAX = 256
_STEP_MAX = 256
_STOP_REASONS = {"mismatch": task_pb2.STOP_REASON_MISMATCH, "invalid_step": task_pb2.STOP_REASON_INVALID_STEP}
_COOL: Any = pb.TaskOutcome.DESCRIPTOR.file.enum_types_by_name["CoolScope"]


class OutcomeWriter:
    """Writes a TaskOutcome as the field `outcomes` of WorkRequest. Not thread-safe: most have the same few fields, and
    are written with one message that is kept for them."""

    def __init__(self) -> None:
        self._done = pb.TaskOutcome()
        self._done.completed.SetInParent()
        self._duration = self._done.run_duration

    def write(self, task: str, token: int, outcome: Outcome, duration: float, limits: Limits) -> bytes:
        """`duration`: of the run, in seconds. 0: it never began."""
        if outcome.kind == "done" and not outcome.result and not outcome.tasks and 0 < duration < 1:
            self._done.task_id = task
            self._done.fencing_token = token
            self._duration.nanos = int(duration * 1e9) or 1
            data = self._done.SerializeToString()
        else:
            report = pb.TaskOutcome(task_id=task, fencing_token=token)
            if duration > 0:
                report.run_duration.seconds, report.run_duration.nanos = int(duration), int(duration % 1 * 1e9)
            _fill(report, outcome, limits)
            data = report.SerializeToString()
        return b"\x2a" + varint(len(data)) + data


def _fill(report: pb.TaskOutcome, outcome: Outcome, limits: Limits) -> None:
    if outcome.kind == "done":
        report.completed.result = outcome.result
        report.completed.content_type = outcome.content_type if outcome.result else ""
        for spec in outcome.tasks or ():
            report.completed.enqueue.add().MergeFromString(spec)
    elif outcome.kind in ("retry", "reject"):
        error = report.failed.error
        error.type = clean(outcome.error_type, _ERROR_TYPE_MAX)
        error.base_types.extend(outcome.base_types)
        room = min(limits.error_text, limits.message // 2)
        # A long message leaves up to half of the room to the traceback.
        error.message = clean_middle(outcome.message, room - len(clean(outcome.detail, room // 2).encode()))
        error.detail = clean_middle(outcome.detail, room - len(error.message.encode()))
        report.failed.reject = outcome.kind == "reject"
        report.failed.child_failed = outcome.child_failed
        if outcome.stop:
            report.failed.stop, report.failed.step = _STOP_REASONS[outcome.stop], clean(outcome.step, _STEP_MAX)
        if outcome.delay is not None:
            set_delay(report.failed.retry_after, report.failed, outcome)
    elif outcome.steps:
        report.snoozed.steps.extend(outcome.steps)
    elif outcome.kind == "snooze":
        set_delay(report.snoozed.delay, report.snoozed, outcome)
    elif outcome.kind == "release":
        report.released.interrupted = outcome.interrupted
    else:
        report.cancelled.SetInParent()


def set_delay(delay: Any, where: Any, outcome: Outcome) -> None:
    seconds = min(max(outcome.delay or 0.0, 0.0), COOL_MAX if outcome.cool else SNOOZE_MAX)
    delay.seconds, delay.nanos = int(seconds), int(seconds % 1 * 1e9)
    delay.SetInParent()
    if outcome.cool and seconds > 0:
        where.cool = enum_number(_COOL, outcome.cool, "cool")
