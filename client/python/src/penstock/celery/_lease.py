"""One delivery of a task, from its arrival until the broker has its outcome."""

from __future__ import annotations

import json
import weakref
from collections.abc import Callable
from typing import Any

from penstock._clock import monotonic
from penstock._proto import worker_service_pb2 as pb
from penstock.celery._chords import COUNTED_NOTE

EXPIRED_REASON = "expired before it started"
REVOKED_REASON = "revoked through Celery"
_TEXT_BYTES = 7 << 10


class Lease:
    """The first outcome counts. Any thread may set it."""

    def __init__(self, delivery: pb.Delivery, worker: str, on_outcome: Callable[[Lease], None]) -> None:
        self.delivery = delivery
        self.tag = f"{delivery.task_id}.{delivery.fencing_token}"
        self.confirmed_at = monotonic()
        self.started_at: float | None = None
        # When it began to wait for a slot of the worker's pool.
        self.waiting_since = self.confirmed_at
        # Whether its message is being downloaded.
        self.is_loading = False
        # Whether Celery holds it outside the pool, for a rate_limit, an ETA or a custom strategy.
        self.is_parked = False
        self.is_lost = False
        self.cancel_requested = False
        # Whether the task can still be kept from starting.
        self.can_withdraw = True
        # Whether the prefork pool has the task, but none of its processes has accepted it.
        self.awaits_process = False
        # Why the task should be cancelled in the broker before its outcome is reported.
        self.cancel_reason = ""
        self.unsaved_checkpoint: bytes | None = None
        self.outcome: pb.TaskOutcome | None = None
        # Celery's request, which reports the outcome. Without one, the message's acknowledgement does.
        self.request: weakref.ref[Any] | None = None
        self.on_cancel: Callable[[], None] = lambda: None
        self.free_prefetch_slot: Callable[[], None] = lambda: None
        self.on_end: Callable[[Lease], None] = lambda _: None
        self.lost_runs, self.lost_worker = _lost_runs(delivery)
        # Whether a chord has counted the end of an earlier run.
        self.was_counted = _was_counted(delivery)
        self._worker = worker
        self._on_outcome = on_outcome
        self._is_marked = False
        self._is_counted = False

    @property
    def is_redelivery(self) -> bool:
        return self.delivery.attempt > 1 or bool(self.delivery.checkpoint)

    @property
    def is_active(self) -> bool:
        return self.outcome is None and not self.is_lost

    def mark_start(self) -> None:
        """Prepares the checkpoint that tells the next worker that this run began."""
        if not self._is_marked:
            self._is_marked = True
            self._mark(self.delivery.attempt)

    def mark_counted(self) -> None:
        """Prepares the checkpoint that tells later workers that a chord has counted the failure that follows."""
        if self.outcome is None:
            self._is_counted = True
            self._mark(self.delivery.attempt, counted=True)

    def release_after_crash(self) -> None:
        """Counts a lost run, although a release uses no attempt."""
        if self.outcome is None:
            self._mark(self.delivery.attempt - 1)
        self._end(pb.TaskOutcome(released={"interrupted": False}))

    def complete(self, result: str = "") -> None:
        completed = pb.TaskOutcome.Completed()
        if result:
            completed.result, completed.content_type = _shorten(result).encode(), "text/plain; charset=utf-8"
        self._end(pb.TaskOutcome(completed=completed))

    def fail(self, kind: str, message: str, detail: str = "") -> None:
        if self._is_counted:
            message += f"\n{COUNTED_NOTE}"
        error = {"type": kind[:64], "message": _shorten(message), "detail": _shorten(detail)}
        self._end(pb.TaskOutcome(failed={"error": error, "reject": True}))

    def revoke(self, *, expired: bool) -> None:
        if self.outcome is not None:
            return
        if expired:
            self.cancel_reason = EXPIRED_REASON
            self.fail("expired", "the task did not start before the time in its `expires` option")
        elif self.cancel_requested:
            # The broker cancels the task whatever its outcome. A failure tells other workers that Celery knows.
            self.fail("revoked", "the task was cancelled")
        else:
            self.cancel_reason = REVOKED_REASON
            self.fail("revoked", "the task was revoked through Celery")

    def release(self, *, redelivered: bool = False) -> None:
        if self.outcome is None and (redelivered or self._is_marked) and not self.was_counted:
            self.unsaved_checkpoint = b"{}"
        self._end(pb.TaskOutcome(released={"interrupted": False}))

    def _mark(self, attempt: int, **fields: bool) -> None:
        marker = {"series": series_of(self.delivery), "attempt": attempt, "runs": self.lost_runs + 1}
        self.unsaved_checkpoint = json.dumps(marker | {"worker": self._worker} | fields).encode()

    def _end(self, outcome: pb.TaskOutcome) -> None:
        if self.outcome is not None:
            return
        if self.started_at is not None:
            outcome.run_duration.FromMicroseconds(int((monotonic() - self.started_at) * 1e6) + 1)
        self.outcome = outcome
        self._on_outcome(self)
        self.on_end(self)


def series_of(delivery: pb.Delivery) -> str:
    """Identifies a task's attempts since its last redrive, which raises max_attempts."""
    return f"{delivery.task_id}/{delivery.max_attempts}"


def _lost_runs(delivery: pb.Delivery) -> tuple[int, str]:
    """Returns how many marked runs were lost, and the worker of the last one."""
    if not delivery.checkpoint:
        return 0, ""
    try:
        marker = json.loads(delivery.checkpoint)
        if marker["series"] == series_of(delivery) and marker["attempt"] < delivery.attempt:
            return int(marker["runs"]), str(marker["worker"])
    except ValueError, KeyError, TypeError:
        pass  # not a start marker
    return 0, ""


def _was_counted(delivery: pb.Delivery) -> bool:
    return b'"counted": true' in delivery.checkpoint


def _shorten(text: str) -> str:
    data = text.encode(errors="backslashreplace")
    if len(data) > _TEXT_BYTES:
        data = data[: _TEXT_BYTES // 2] + b" ... " + data[-_TEXT_BYTES // 2 :]
    return data.decode(errors="ignore")
