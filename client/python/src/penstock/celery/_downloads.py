"""Reads the messages that a delivery does not contain: task files, and the tasks of cancellation notices.

A thread reads one at a time, when it is next in line. Tasks keep their order, and the event loop never waits.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass

from penstock.celery._cancellation import cancelled_message
from penstock.celery._envelope import Envelope, from_spec, is_in_file, unpack
from penstock.celery._files import download
from penstock.celery._http import BrokerError, BrokerUnavailable, Http
from penstock.celery._lease import Lease
from penstock.celery._settings import Settings
from penstock.celery._threads import Retries, Waker, start_thread

# A download waits while this much content is waiting for a free process.
_PREFETCHED_BYTES = 64 << 20
_ROOM_CHECK_INTERVAL = 0.05
_ABANDON_CHECK_INTERVAL = 1


def read_message(http: Http, lease: Lease) -> Envelope:
    """Raises ValueError if the task has no valid message."""
    delivery = lease.delivery
    if not is_in_file(delivery.spec):
        return from_spec(delivery.spec)
    file = delivery.spec.files[0]
    return unpack(download(http, delivery.task_id, file, delivery.fencing_token, lambda: lease.is_active))


@dataclass
class _Job:
    lease: Lease
    is_notice: bool
    is_done: bool = False
    envelope: Envelope | None = None
    error: Exception | None = None


class Downloads:
    """Its methods belong to the consumer's thread."""

    def __init__(self, settings: Settings, on_ready: Callable[[], None]) -> None:
        self._settings = settings
        self._on_ready = on_ready
        self._waker = Waker()
        self._job: _Job | None = None
        self._sizes: dict[Lease, int] = {}
        self._is_closed = False
        start_thread(self._run)

    def is_ready(self, lease: Lease, is_notice: bool) -> bool:
        """Starts reading the message, in place of any other."""
        if self._job is None or self._job.lease is not lease:
            self._job = _Job(lease, is_notice)
            self._waker.wake()
        return self._job.is_done

    def take(self) -> Envelope | None:
        """Returns the message that is ready, or raises the error of reading it. None: there is nothing to deliver."""
        job, self._job = self._job, None
        assert job is not None
        if job.error is not None:
            raise job.error
        return job.envelope

    def close(self) -> None:
        self._is_closed, self._job = True, None
        self._waker.wake()

    def _run(self) -> None:
        http, retries = Http(self._settings), Retries("read a task's message")
        while not self._is_closed:
            self._waker.wait(self._serve(http, retries))
        http.close()

    def _serve(self, http: Http, retries: Retries) -> float | None:
        """Returns how long to wait for the next job."""
        if (job := self._job) is None:
            return None
        if job.is_done:
            if job.lease.is_active:
                return _ABANDON_CHECK_INTERVAL
            job.envelope = None  # the task has gone back to its queue
            return None
        if job.lease.is_active and not job.is_notice and self._waiting_bytes() >= _PREFETCHED_BYTES:
            return _ROOM_CHECK_INTERVAL
        job.lease.is_loading = True
        try:
            job.envelope = self._read(http, job, retries)
        except Exception as error:
            job.error = error
        job.is_done, job.lease.is_loading = True, False
        self._on_ready()
        return _ABANDON_CHECK_INTERVAL

    def _read(self, http: Http, job: _Job, retries: Retries) -> Envelope | None:
        lease = job.lease
        while True:
            try:
                if job.is_notice:
                    envelope = cancelled_message(http, lease.delivery.spec, lambda: lease.is_active)
                else:
                    envelope = read_message(http, lease)
                    self._sizes[lease] = lease.delivery.spec.files[0].size
                retries.succeeded()
                return envelope
            except BrokerError as error:
                is_temporary = isinstance(error, BrokerUnavailable) or error.retry_after
                if not (is_temporary or error.code == "unauthenticated") or not lease.is_active:
                    raise
                time.sleep(retries.failed(error))

    def _waiting_bytes(self) -> int:
        """Omits the tasks that wait for something other than a process, which must not hold up the rest."""
        self._sizes = {one: size for one, size in self._sizes.items() if one.is_active and one.started_at is None}
        return sum(size for one, size in self._sizes.items() if one.request is not None and not one.is_parked)
