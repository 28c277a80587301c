"""Handles the tasks that are on their way to a prefork process when the worker shuts down."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from celery.concurrency.asynpool import AsynPool
from celery.concurrency.prefork import TaskPool


def install() -> None:
    task_pool: Any = TaskPool
    task_pool.stop = _extend_stop(task_pool.stop)
    pool: Any = AsynPool
    pool.close = _extend_close(pool.close)
    pool.flush = _extend_flush(pool.flush)


def _extend_stop(original: Callable[[Any], None]) -> Callable[[Any], None]:
    """A cold shutdown stops the pool in a signal handler, where a write that it has interrupted cannot continue."""

    @functools.wraps(original)
    def stop(task_pool: Any) -> None:
        pool = task_pool._pool
        if isinstance(pool, AsynPool) and any(job._writer().gi_running for job in _partly_written(pool)):
            task_pool.close = task_pool.stop  # the worker closes the pool as soon as its event loop ends
        else:
            original(task_pool)

    return stop


def _extend_close(original: Callable[[Any], None]) -> Callable[[Any], None]:
    """A closed pool abandons a partly written job, whose process then never exits."""

    @functools.wraps(original)
    def close(pool: Any) -> None:
        for job in _partly_written(pool):
            pool._flush_writer(job._write_to, job._writer())
        original(pool)

    return close


def _extend_flush(original: Callable[[Any], None]) -> Callable[[Any], None]:
    """A flush discards every job whose acceptance the pool has not read yet.

    A process that has the job runs it anyway. Without its outcome, the task would return to its queue and run again.
    """

    @functools.wraps(original)
    def flush(pool: Any) -> None:
        kept = _jobs_in_transit(pool)
        for job in kept:
            job.discard = lambda: None
        try:
            original(pool)
        finally:
            for job in kept:
                del job.discard

    return flush


def _partly_written(pool: Any) -> list[Any]:
    return [job for job in _jobs_in_transit(pool) if job._writer() in pool._active_writers]


def _jobs_in_transit(pool: Any) -> list[Any]:
    return [
        job
        for job in list(pool._cache.values())
        if not job._accepted and _is_tracked(job) and job._write_to is not None and job._write_to._is_alive()
    ]


def _is_tracked(job: Any) -> bool:
    request = getattr(job._accept_callback, "__self__", None)
    return hasattr(request, "penstock_run")
