"""Tells a worker from a process that only sends tasks."""

from __future__ import annotations

from penstock.celery._keeper import keepers
from penstock.celery._publisher import is_in_task


def is_in_worker() -> bool:
    """True in a worker's main process, and in a running task."""
    return is_in_task() or any(keeper.is_worker for keeper in keepers.all())
