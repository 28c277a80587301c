"""Renews the leases of a process and reports their outcomes, independently of Celery's connections and event loop."""

from __future__ import annotations

import itertools
import os
import socket
import threading
import time
from collections.abc import Callable, Iterable

from penstock._clock import monotonic
from penstock._proto import worker_service_pb2 as pb
from penstock.celery._http import BrokerError, Http
from penstock.celery._lease import EXPIRED_REASON, Lease, series_of
from penstock.celery._permissions import is_permitted
from penstock.celery._settings import Settings
from penstock.celery._threads import NativeLock, PerProcess, Retries, Waker, log, start_thread

_BATCH = 100
# Half of the smallest limits.message.
_BATCH_BYTES = 64 << 10
# Each needs a call of its own, and must not hold up renewals.
_CANCELLATIONS_PER_ROUND = 20
_RENEWALS_PER_LEASE = 6
# The pause after reporting outcomes, so that those of short tasks share a call.
_REPORT_PAUSE = 0.02
_LOST_LEASES_KEPT = 1_000


class Keeper:
    def __init__(self, settings: Settings) -> None:
        self.worker_name = f"celery@{socket.gethostname()}:{os.getpid()}"
        # Other consumers, such as `celery migrate`, would take a cancelled task for a live one.
        self.is_worker = False
        self._settings = settings
        self._lock = NativeLock()
        self._waker = Waker()
        self._has_thread = False
        self._held: dict[str, Lease] = {}
        self._finished: set[Lease] = set()
        # Started tasks whose leases expired. If one is delivered here again, its run takes over the new lease.
        self._lost: dict[str, Lease] = {}
        # Tasks confirm their starts on their own threads or greenlets, and share the calls.
        self._starting: set[Lease] = set()
        self._start_lock = threading.Lock()
        self._start_http = Http(settings)
        self._start_retries = Retries("start a task")

    def accept(self, delivery: pb.Delivery) -> Lease | None:
        """Returns None if this process is running the task already, or has its outcome."""
        with self._lock:
            if not self._has_thread:
                start_thread(self._run)
                self._has_thread = True
            earlier = self._held.get(delivery.task_id) or self._lost.pop(delivery.task_id, None)
            if earlier is not None and _continues(earlier, delivery):
                earlier.delivery, earlier.is_lost = delivery, False
                self._held[delivery.task_id] = earlier
                if earlier.outcome is not None:
                    self._on_outcome(earlier)
                return None
            if earlier is not None:
                earlier.is_lost = True
            lease = self._held[delivery.task_id] = Lease(delivery, self.worker_name, self._on_outcome)
            return lease

    def prepare_start(self, lease: Lease) -> None:
        """The next call that confirms any task's start also saves this one's marker."""
        with self._lock:
            if lease.is_active:
                lease.mark_start()
                self._starting.add(lease)

    def try_confirm(self, lease: Lease) -> bool:
        """Like `confirm`, with one attempt, or none during a known outage."""
        if self._start_retries.is_failing:
            return not self._needs_confirmation(lease)
        return self.confirm(lease, give_up=lambda: True)

    def confirm(self, lease: Lease, give_up: Callable[[], bool]) -> bool:
        """Waits until the lease has ended, or is known to be valid with its checkpoint on disk. False: gave up."""
        while self._needs_confirmation(lease):
            try:
                self._extend_starting(lease)
                self._start_retries.succeeded()
            except BrokerError as error:
                delay = self._start_retries.failed(error)
                if give_up():
                    return False
                time.sleep(delay)
        return True

    def confirm_start(self, lease: Lease, give_up: Callable[[], bool]) -> bool:
        """False: the task must not start."""
        if not self.confirm(lease, give_up):
            return False
        with self._lock:
            if lease.is_active:
                lease.started_at, lease.can_withdraw = monotonic(), False
            return lease.is_active

    def hand_over(self, lease: Lease) -> bool:
        """Keeps a task from being withdrawn, because its consumer may run it at any time. False: it is too late."""
        with self._lock:
            lease.can_withdraw = False
            return lease.outcome is None

    def withdraw(self, lease: Lease) -> bool:
        """Returns a task to its queue, unless it has started."""
        with self._lock:
            if can_withdraw := lease.can_withdraw and lease.outcome is None:
                lease.release()
            return can_withdraw

    def revoke(self, lease: Lease) -> bool:
        """Cancels a task, unless it has started."""
        with self._lock:
            if can_revoke := lease.can_withdraw and lease.is_active:
                lease.revoke(expired=False)
            return can_revoke

    def held(self) -> list[Lease]:
        with self._lock:
            return list(self._held.values())

    def flush(self) -> None:
        deadline = monotonic() + self._settings.lease_seconds / 4
        while self._finished and monotonic() < deadline:
            time.sleep(0.005)
        if self._finished:
            log.error("The outcomes of %d tasks have not reached the broker", len(self._finished))

    def _extend_starting(self, lease: Lease) -> None:
        with self._lock:
            self._starting.add(lease)
        with self._start_lock:
            with self._lock:
                if not self._needs_confirmation(lease):
                    self._starting.discard(lease)
                    return
                self._starting.add(lease)  # another thread's call may have taken it and failed
                leases, self._starting = self._starting, set()
                if self._is_overdue(lease):
                    leases.update(filter(self._is_overdue, self._held.values()))
            _for_each_batch(self._extend, self._start_http, leases)

    def _needs_confirmation(self, lease: Lease) -> bool:
        return lease.is_active and (lease.unsaved_checkpoint is not None or self._is_overdue(lease))

    def _is_overdue(self, lease: Lease) -> bool:
        return monotonic() - lease.confirmed_at > self._settings.lease_seconds / 2

    def _on_outcome(self, lease: Lease) -> None:
        with self._lock:
            if not lease.is_lost:
                self._finished.add(lease)
        self._waker.wake()

    def _run(self) -> None:
        http = Http(self._settings)
        log_interval = min(self._settings.lease_seconds / 2, 30)
        renewals, reports = Retries("renew leases", log_interval), Retries("report the outcomes of tasks")
        interval = min(self._settings.lease_seconds / _RENEWALS_PER_LEASE, 10)
        next_renewal = monotonic() + interval
        while True:
            if monotonic() >= next_renewal:
                try:
                    self._renew(http)
                    renewals.succeeded()
                    next_renewal = monotonic() + interval
                except Exception as error:
                    next_renewal = monotonic() + renewals.failed(error)
            try:
                finished = self._next_reports()
                _for_each_batch(self._finish, http, finished)
                reports.succeeded()
                if finished:
                    time.sleep(_REPORT_PAUSE)
                self._waker.wait(next_renewal - monotonic())
            except Exception as error:
                time.sleep(reports.failed(error))

    def _next_reports(self) -> list[Lease]:
        with self._lock:
            cancelled = [lease for lease in self._finished if lease.cancel_reason]
            if postponed := cancelled[_CANCELLATIONS_PER_ROUND:]:
                self._waker.wake()
            return list(self._finished.difference(postponed))

    def _renew(self, http: Http) -> None:
        leases = self.held()
        for lease in leases:
            # Celery drops requests without notice, for example when a rate limit changes.
            if lease.request is not None and lease.request() is None:
                if lease.started_at is None or lease.awaits_process:
                    lease.release()
                else:
                    lease.fail("WorkerLostError", "the worker's pool ended the task without an outcome")
        _for_each_batch(self._extend, http, leases)

    def _extend(self, http: Http, queue: str, leases: list[Lease]) -> None:
        request = pb.ExtendRequest(queue=queue)
        sent = [(lease, lease.delivery, lease.unsaved_checkpoint) for lease in leases]
        for _, delivery, checkpoint in sent:
            entry = request.leases.add(
                task_id=delivery.task_id, fencing_token=delivery.fencing_token, checkpoint=checkpoint
            )
            entry.duration.seconds = int(self._settings.lease_seconds)
        sent_at = monotonic()
        response = pb.ExtendResponse.FromString(http.call("WorkerService/Extend", request))
        refusals = {refusal.fencing_token: refusal for refusal in response.refusals}
        cancelled = {entry.task_id for entry in response.leases if entry.cancel_requested}
        for lease, delivery, checkpoint in sent:
            if delivery.fencing_token in refusals:
                self._forget(lease, delivery, refusals[delivery.fencing_token])
                continue
            lease.confirmed_at = sent_at
            if lease.unsaved_checkpoint is checkpoint:
                lease.unsaved_checkpoint = None
            if delivery.task_id in cancelled and not lease.cancel_requested:
                lease.cancel_requested = True
                lease.on_cancel()

    def _finish(self, http: Http, queue: str, leases: list[Lease]) -> None:
        if unsaved := [lease for lease in leases if lease.unsaved_checkpoint is not None]:
            self._extend(http, queue, unsaved)
        request = pb.FinishRequest(queue=queue)
        sent = [(lease, lease.delivery) for lease in leases]
        if (cancelled := [lease for lease in leases if lease.cancel_reason]) and is_permitted(http, "operate", [queue]):
            for lease in cancelled:
                _request_cancellation(http, lease)
        for lease, delivery in sent:
            assert lease.outcome is not None
            outcome = request.outcomes.add(task_id=delivery.task_id, fencing_token=delivery.fencing_token)
            outcome.MergeFrom(lease.outcome)
            if lease.cancel_reason == EXPIRED_REASON:
                # The failure of a cancelled task tells other workers that Celery knows.
                if not lease.cancel_requested:
                    outcome.completed.result = b"Not run: the task has expired."
                    outcome.completed.content_type = "text/plain; charset=utf-8"
            elif lease.cancel_reason and lease.cancel_requested:
                outcome.cancelled.SetInParent()
        if (half := len(leases) // 2) and request.ByteSize() > _BATCH_BYTES:
            self._finish(http, queue, leases[:half])
            self._finish(http, queue, leases[half:])
            return
        response = pb.FinishResponse.FromString(http.call("WorkerService/Finish", request))
        refusals = {refusal.fencing_token: refusal for refusal in response.refusals}
        for lease, delivery in sent:
            self._forget(lease, delivery, refusals.get(delivery.fencing_token))

    def _forget(self, lease: Lease, delivery: pb.Delivery, refusal: pb.Refusal | None) -> None:
        with self._lock:
            if lease.delivery is not delivery:
                return  # the run has taken over a newer lease
            self._finished.discard(lease)
            if self._held.get(delivery.task_id) is not lease:
                return
            del self._held[delivery.task_id]
            lease.is_lost = True
            if refusal is None or refusal.reason == pb.Refusal.REASON_ALREADY_FINISHED or lease.started_at is None:
                return
            self._lost[delivery.task_id] = lease
            if len(self._lost) > _LOST_LEASES_KEPT:
                del self._lost[next(iter(self._lost))]
        log.warning("Lost the lease of task %s (%s): %s", delivery.task_id, delivery.spec.type, refusal.message)


def _continues(lease: Lease, delivery: pb.Delivery) -> bool:
    is_released = lease.outcome is not None and lease.outcome.HasField("released")
    has_expired = series_of(delivery) == series_of(lease.delivery) and delivery.attempt > lease.delivery.attempt
    return lease.started_at is not None and has_expired and not is_released


def _request_cancellation(http: Http, lease: Lease) -> None:
    if not lease.cancel_requested:
        request = {"taskId": lease.delivery.task_id, "reason": lease.cancel_reason, "requestId": lease.tag}
        try:
            http.call("TaskService/CancelTask", request)
            lease.cancel_requested = True
        except BrokerError as error:
            if error.code not in ("permission_denied", "not_found", "failed_precondition"):
                raise


def _for_each_batch(send: Callable[[Http, str, list[Lease]], None], http: Http, leases: Iterable[Lease]) -> None:
    """A failure does not hold up the other queues, whose partitions may still have a leader."""

    def queue_of(lease: Lease) -> str:
        return lease.delivery.spec.queue

    failure = None
    for queue, group in itertools.groupby(sorted(leases, key=queue_of), queue_of):
        try:
            while batch := list(itertools.islice(group, _BATCH)):
                send(http, queue, batch)
        except BrokerError as error:
            failure = error
    if failure is not None:
        raise failure


keepers = PerProcess(Keeper)
