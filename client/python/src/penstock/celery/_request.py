"""Reports the start and the outcome of Celery's requests, which an acknowledgement does not carry.

This module, _prefork.py, _slots.py and _worker.py use Celery's internals. tests/features/celery checks every supported
version.
"""

from __future__ import annotations

import functools
import sys
import weakref
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any, NoReturn

from billiard.einfo import ExceptionInfo
from celery.backends.base import DisabledBackend
from celery.exceptions import Ignore, MaxRetriesExceededError, Reject, TaskRevokedError, WorkerLostError
from celery.worker import state

from penstock.celery import _chords, _revocation
from penstock.celery._keeper import Keeper, keepers
from penstock.celery._lease import Lease
from penstock.celery._threads import log, start_thread

# A task with acks_late that keeps killing workers is dead after this many reruns.
_MAX_LOST_RERUNS = 10
_CLOCK_TOLERANCE = timedelta(seconds=5)

# The runs that have claimed a prefork process, and are saving their start markers.
_claims: weakref.WeakSet[_Run] = weakref.WeakSet()


def track(request: Any, consumer: Any, lease: Lease) -> None:
    transport = request.message.channel.transport
    request.__class__ = _tracked_class(request.__class__)
    request.penstock_run = _Run(lease, keepers.get(transport.settings), consumer)
    lease.request, lease.can_withdraw = weakref.ref(request), True
    lease.on_cancel = functools.partial(scheduler_of(consumer, transport), functools.partial(_terminate, lease.request))
    was_scheduled = request.eta and request.message.envelope.task_fields().get("eta")
    # Celery raises the prefetch limit for each ETA, even a past one. A distant one means that an operator ran the task.
    if was_scheduled and not timedelta() < request.eta - datetime.now(UTC) <= _CLOCK_TOLERANCE:
        request._eta = None


def scheduler_of(consumer: Any, transport: Any) -> Callable[[Callable[[], None]], None]:
    """Returns a function with which any thread can run an action on the consumer's thread. Call it on that thread."""
    call_soon: Callable[[Callable[[], None]], None] = transport.call_soon
    if type(consumer.pool).__module__ == "celery.concurrency.gevent":  # its consumer blocks while the pool is full
        gevent = sys.modules["gevent"]
        call_soon = functools.partial(gevent.get_hub().loop.run_callback_threadsafe, gevent.spawn)
    return call_soon


def discard_revoked() -> None:
    """Celery would keep revoked requests until their turn, and forget their revocation if it stopped earlier."""
    for keeper in keepers.all():
        for lease in keeper.held():
            request = None if lease.request is None else lease.request()
            if request is not None and request.id in state.revoked and keeper.revoke(lease):
                request.revoked()


class _Run:
    def __init__(self, lease: Lease, keeper: Keeper, consumer: Any) -> None:
        self.lease = lease
        self.pool = consumer.pool
        self.last_event = ""
        self.has_crashed = False
        self._was_deferred = False
        self._has_claim = False
        self._keeper = keeper
        self._controller = consumer.controller

    @property
    def is_prefork(self) -> bool:
        return bool(self.pool.uses_semaphore)

    @property
    def waits_for_free_process(self) -> bool:
        return self.is_prefork and self._controller.use_eventloop and bool(self._controller.pool_putlocks)

    def defer_start(self, request: Any) -> bool:
        """Lets the tasks that get a process in one turn of the event loop share a call. False: start now."""
        if self._has_claim or not self._needs_marker(request):
            return False
        if not self._was_deferred:
            self._was_deferred = True  # the pool still counts the task whose end has released the semaphore
        elif self._is_pool_full():
            # The pool also releases the semaphore when it replaces or adds a process. This drops the surplus.
            self._was_deferred = False
            self._controller.semaphore._waiting.appendleft((self._controller._process_task, (request,), {}))
            return True
        else:
            self._has_claim = True
            _claims.add(self)
            self._keeper.prepare_start(self.lease)
        self._resume(request)
        return True

    def defer_during_outage(self, request: Any) -> bool:
        """Waits for the broker on a thread, because the event loop must enforce time limits. False: start now."""
        if _is_stopping() or self._keeper.try_confirm(self.lease):
            return False

        def wait() -> None:
            try:
                self._keeper.confirm(self.lease, _is_stopping)
            finally:
                self._resume(request)

        start_thread(wait)
        return True

    def confirm_start(self, request: Any) -> bool:
        if self._needs_marker(request):
            self.lease.mark_start()
        return self._keeper.confirm_start(self.lease, _is_stopping)

    def start_or_skip(self, request: Any) -> None:
        if not self.lease.is_active or not self.confirm_start(request):
            self.skip(request)
        if self.lease.cancel_requested:
            request._announce_revoked("revoked", False, None, False)
            self.skip(request)

    def skip(self, request: Any) -> NoReturn:
        self.drop(request)
        if self.waits_for_free_process:
            # Celery would skip the others recursively, and overflow the stack if there are many.
            waiting = self._controller.semaphore._waiting
            for entry in list(waiting):
                run = getattr(entry[1][0], "penstock_run", None)
                if run is not None and not run.lease.is_active:
                    waiting.remove(entry)
                    run.drop(entry[1][0])
        raise TaskRevokedError(request.id)

    def drop(self, request: Any) -> None:
        self.lease.release()
        state.reserved_requests.discard(request)
        if state.requests.get(task_id := request.id) is request:
            state.requests.pop(task_id, None)

    def fail(self, request: Any, kind: str, message: str, detail: str = "") -> None:
        """For a failure that Celery has recorded."""
        if _chords.counts_failure(request):
            self.lease.mark_counted()
        self.lease.fail(kind, message, detail)

    def report_lost_run(self, request: Any) -> None:
        """Fails the task in Celery too, so that callers and chords stop waiting for it."""
        reason = "this has happened repeatedly" if request.task.acks_late else "acks_late is off"
        message = f"the worker {self.lease.lost_worker} was lost while running the task, which is not rerun: {reason}"
        request.acknowledged = True
        try:
            if _has_succeeded(request):
                self.lease.complete()
                return
            # With this option, Celery would take a WorkerLostError for a requeue, and record nothing.
            requeues = request.task.acks_late and request.task.reject_on_worker_lost
            kind = MaxRetriesExceededError if requeues else WorkerLostError
            try:
                raise kind(message)
            except kind:
                request.on_failure(ExceptionInfo())
        except Exception:
            log.exception("Cannot record the failure of task %s in the result backend", request.id)
            self.lease.fail("WorkerLostError", message)

    def report_failure(self, request: Any, exc_info: Any) -> None:
        error = _error_of(exc_info)
        if isinstance(error, Ignore) or self.last_event == "task-succeeded":
            self.lease.complete()
        elif self.last_event == "task-retried":
            self.lease.complete(f"Celery retries this task as a new one with the same tag. {error}")
        elif isinstance(error, Reject) and self.last_event != "task-failed":  # Celery records it only from 5.7 on
            self.lease.fail(type(error).__name__, _text_of(error), exc_info.traceback or "")
        else:
            kind = getattr(error, "exc_cls_name", type(error).__name__)  # Celery wraps what it cannot pickle
            self.fail(request, kind, _text_of(error), exc_info.traceback or "")

    def _is_pool_full(self) -> bool:
        """Counts only tasks that will release the semaphore."""
        jobs = sum(not job.ready() for job in self.pool._pool._cache.values())
        claims = sum(run.pool is self.pool and run.lease.is_active for run in _claims)
        return bool(jobs + claims >= max(self.pool.num_processes, 1))

    def _resume(self, request: Any) -> None:
        request.message.channel.transport.call_soon(functools.partial(self._controller._process_task, request))

    def _needs_marker(self, request: Any) -> bool:
        return not request.task.acks_late or self.lease.delivery.attempt > 1


@functools.lru_cache(maxsize=4_096)
def _tracked_class(base: Any) -> type:
    """Extends the class that Celery has made for a task, which may derive from the application's own."""

    class Request(base):  # type: ignore[misc]
        penstock_run: _Run

        def execute_using_pool(self, pool: Any, **options: Any) -> Any:
            run = self.penstock_run
            if not run.lease.is_active or self.revoked():
                run.skip(self)
            if run.lease.lost_runs >= (_MAX_LOST_RERUNS if self.task.acks_late else 1):
                run.report_lost_run(self)
                run.skip(self)
            if run.waits_for_free_process:
                if run.defer_start(self) or run.defer_during_outage(self):
                    return None
                _claims.discard(run)
                run.start_or_skip(self)
                run.lease.awaits_process = True
            elif run.is_prefork:
                run.lease.can_withdraw = False
            return super().execute_using_pool(pool, **options)

        def on_accepted(self, *args: Any, **options: Any) -> None:
            """Prefork calls this when the task is already running; other pools call it just before, on its thread."""
            run = self.penstock_run
            run.lease.awaits_process = False
            if not run.is_prefork:
                try:
                    run.start_or_skip(self)
                except TaskRevokedError:
                    if run.pool.is_green:
                        raise sys.modules["greenlet"].GreenletExit from None
                    raise
            elif not run.waits_for_free_process:
                run.confirm_start(self)
            super().on_accepted(*args, **options)

        def on_success(self, outcome: Any, **options: Any) -> Any:
            failed, result, _ = outcome
            if not failed:
                self.penstock_run.lease.complete("" if self.ignore_result or result is None else str(result))
            return super().on_success(outcome, **options)

        def on_failure(self, exc_info: Any, *args: Any, **options: Any) -> Any:
            self.penstock_run.has_crashed = isinstance(_error_of(exc_info), WorkerLostError | SystemExit)
            try:
                return super().on_failure(exc_info, *args, **options)
            finally:
                self.penstock_run.report_failure(self, exc_info)

        def on_retry(self, exc_info: Any) -> None:
            super().on_retry(exc_info)
            if self.id in state.revoked:
                _revocation.store(self.message.channel.transport, [self.id])

        def on_timeout(self, soft: bool, timeout: float) -> None:
            try:
                super().on_timeout(soft, timeout)
            finally:
                if not soft:
                    self.penstock_run.fail(
                        self, "TimeLimitExceeded", f"the task exceeded its time limit of {timeout} s"
                    )

        def send_event(self, type: str, **fields: Any) -> None:
            self.penstock_run.last_event = type
            super().send_event(type, **fields)

        def acknowledge(self) -> None:
            self.penstock_run.lease.free_prefetch_slot()
            super().acknowledge()

        def reject(self, requeue: bool = False) -> None:
            lease = self.penstock_run.lease
            if requeue and not self.acknowledged and self.penstock_run.has_crashed:
                lease.release_after_crash()
            elif requeue and not self.acknowledged:
                lease.release(redelivered=True)
            elif lease.started_at is None and not self.acknowledged:
                lease.fail("rejected", "the worker rejected the task before it started; see the worker's log")
            super().reject(requeue)

        def _announce_revoked(self, reason: str, terminated: bool, signum: Any, expired: bool) -> None:
            if _chords.counts_failure(self, revoked=True):
                self.penstock_run.lease.mark_counted()
            self.penstock_run.lease.revoke(expired=bool(expired))
            super()._announce_revoked(reason, terminated, signum, expired)

        def _announce_cancelled(self, *args: Any, **options: Any) -> None:
            if self.task.acks_late:
                self.penstock_run.lease.release(redelivered=True)
            else:
                self.penstock_run.lease.fail("interrupted", "a cold shutdown stopped the task, and acks_late is off")
            super()._announce_cancelled(*args, **options)

    return Request


def _error_of(exc_info: Any) -> Any:
    error = exc_info.exception
    return error.exc if type(error).__name__ == "ExceptionWithTraceback" else error


def _text_of(error: BaseException) -> str:
    try:
        return str(error)
    except Exception as problem:
        return f"the exception cannot be printed: {problem!r}"


def _is_stopping() -> bool:
    return any(flag is not None and flag is not False for flag in (state.should_stop, state.should_terminate))


def _has_succeeded(request: Any) -> bool:
    backend = request.task.backend
    can_be_asked = backend.persistent and not isinstance(backend, DisabledBackend)
    return bool(can_be_asked and backend.get_state(request.id) == "SUCCESS")


def _terminate(reference: weakref.ref[Any]) -> None:
    """Applies a cancellation in the broker to a running task."""
    request = reference()
    if request is None or (run := request.penstock_run).lease.started_at is None or not run.lease.is_active:
        return
    try:
        request.terminate(run.pool)
    except Exception as error:
        log.warning("Task %s was cancelled, but cannot be stopped: %s", request.id, error)
