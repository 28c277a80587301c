"""The worker's log line for the end of an attempt."""

from __future__ import annotations

import logging
import traceback

from penstock._clock import monotonic
from penstock._current import running
from penstock._outcome import Outcome, clean_middle
from penstock._worker.worker_core import Run

_log = logging.getLogger("penstock.worker")
# Bytes of an error in one log record.
_LOGGED_MAX = 16 << 10
_VERBS = {"done": "completed", "snooze": "snoozed", "release": "released"}


def is_failure(run: Run, outcome: Outcome) -> bool:
    return outcome.kind in ("retry", "reject") or (outcome.interrupted and run.delivery.max_attempts == 1)


def log_end(run: Run, outcome: Outcome, level: int) -> None:
    """For an outcome that is no failure."""
    _write(run, level, "suspended" if outcome.steps else _VERBS.get(outcome.kind, outcome.kind), "")


def log_failure(run: Run, outcome: Outcome) -> None:
    if outcome.interrupted:
        cause = "interrupted: the worker shut down during the task's only attempt"
    else:
        cause = f"{outcome.error_type}: {outcome.message}"
    if outcome.surprise and outcome.detail:
        cause += f"\n{outcome.detail.rstrip()}"
    verb = "rejected" if outcome.kind == "reject" and not outcome.surprise else "failed"
    following = "retry" if outcome.kind == "retry" and not run.is_last else "dead"
    if outcome.stop:
        verb, following = "stopped", "replay" if outcome.stop == "mismatch" else "operator"
    _write(run, logging.ERROR if outcome.surprise else logging.WARNING, verb, following, cause)


def log_loss(run: Run) -> None:
    """Only the broker knows what has become of the task."""
    _write(run, logging.WARNING, "lost", "unknown", "the broker has ended the lease, so the outcome does not count")


def _write(run: Run, level: int, verb: str, following: str, cause: str = "") -> None:
    delivery, duration = run.delivery, monotonic() - run.start
    start = "attempt %s task=%s type=%s attempt=%d/%d"
    values = (verb, run.id, run.type, delivery.attempt, delivery.max_attempts)
    token = running.set(run.context)
    try:
        if following:
            details = (delivery.spec.queue, following, duration, clean_middle(cause, _LOGGED_MAX))
            _log.log(level, start + " queue=%s next=%s duration=%.3fs: %s", *values, *details)
        else:
            _log.log(level, start + " duration=%.3fs", *values, duration)
    except Exception:  # a faulty log filter must not cost the outcome and the slot
        traceback.print_exc()
    running.reset(token)
