"""Handles the tasks that are on their way to a prefork process when the worker shuts down.

Without `_close` and `_stop`, the worker hangs, as it does on Redis. But here the task already has its start marker, so
killing that worker would make the task dead although it never ran.
"""

from __future__ import annotations

import contextlib
import functools
import select
from typing import Any

from celery.concurrency.asynpool import AsynPool


def attach(consumer: Any) -> None:
    """Changes only this worker's pool, which must have started."""
    task_pool = consumer.pool
    pool: Any = task_pool._pool
    if isinstance(pool, AsynPool):
        task_pool.stop = functools.partial(_stop, task_pool)
        task_pool.flush = functools.partial(_flush, pool)
        vars(pool)["close"] = functools.partial(_close, pool)


def _stop(task_pool: Any) -> None:
    """A cold shutdown stops the pool in a signal handler, where a write that it has interrupted cannot continue."""
    pool = task_pool._pool
    if pool is not None and any(job._writer().gi_running for job in _partly_written(pool)):
        task_pool.close = task_pool.stop  # the worker closes the pool as soon as its event loop ends
    else:
        type(task_pool).stop(task_pool)


def _close(pool: Any) -> None:
    """A closed pool abandons a partly written job, whose process then never exits."""
    for job in _partly_written(pool):
        _finish_write(pool, job._write_to, job._writer())
    type(pool).close(pool)


def _finish_write(pool: Any, process: Any, writer: Any) -> None:
    """Like the pool's `_flush_writer`, which in Celery 5.4 never notices that the pipe has room."""
    poll = select.poll()
    poll.register(process.inqW_fd, select.POLLOUT)
    with contextlib.suppress(StopIteration, OSError, EOFError):
        while process._is_alive():
            if poll.poll(500):
                next(writer)
    pool._active_writers.discard(writer)


def _flush(pool: Any) -> None:
    """A flush discards every job whose acceptance the pool has not read yet.

    A process that has the job runs it anyway. Without its outcome, the task would return to its queue and run again.
    Celery 5.4 and 5.5 also forget the running jobs, whose tasks would then keep their leases and slots indefinitely.
    """
    kept = _jobs_in_transit(pool) + [job for job in list(pool._cache.values()) if job._accepted and _is_tracked(job)]
    for job in kept:
        job.discard = lambda: None
    try:
        pool.flush()
    finally:
        for job in kept:
            del job.discard
            if not job.ready():
                pool._cache[job._job] = job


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
