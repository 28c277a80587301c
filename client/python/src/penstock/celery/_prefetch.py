"""Leases tasks in the background, up to a channel's prefetch count."""

from __future__ import annotations

import contextlib
import functools
import time
from collections import deque
from collections.abc import Callable

from penstock._clock import monotonic
from penstock._proto import worker_service_pb2 as pb
from penstock.celery._envelope import new_id
from penstock.celery._http import BrokerError, Http
from penstock.celery._keeper import keepers
from penstock.celery._lease import Lease
from penstock.celery._settings import Settings
from penstock.celery._threads import NativeLock, Retries, Waker, log, start_thread

_BATCH = 100
_UNLIMITED_PREFETCH = 1_000
# How long a poll waits for more free slots while most are taken.
_LINGER = 0.01


class Prefetcher:
    def __init__(self, settings: Settings, on_ready: Callable[[], None]) -> None:
        self.settings = settings
        self.keeper = keepers.get(settings)
        self.limit = _UNLIMITED_PREFETCH
        self.ready: deque[Lease] = deque()
        self.unacknowledged: dict[str, Lease] = {}
        self._on_ready = on_ready
        self._lock = NativeLock()
        self._queues: list[str] = []
        self._polled_queues: list[str] = []
        self._pollers: list[_Poller] = []

    @property
    def room(self) -> int:
        return self.limit - len(self.unacknowledged)

    def set_limit(self, count: int) -> None:
        self.limit = count or _UNLIMITED_PREFETCH
        self._wake_pollers()

    def set_queues(self, queues: list[str]) -> None:
        """Returns the unstarted tasks of all other queues. Polling resumes with the next call of `poll`."""
        with self._lock:
            self._queues, self._polled_queues = queues, []
            self._replace_pollers([])
        for lease in list(self.unacknowledged.values()):
            if lease.delivery.spec.queue not in queues:
                self.keeper.withdraw(lease)
        self._on_ready()

    def poll(self) -> None:
        if self._polled_queues != self._queues:
            with self._lock:
                self._polled_queues = self._queues
                self._replace_pollers([self._queues])

    def poll_separately(self, poller: _Poller) -> None:
        """One call cannot lease from several partitions."""
        with self._lock:
            if not poller.is_stopped:
                self._replace_pollers([[queue] for queue in self._queues])

    def request(self, queues: list[str], count: int) -> pb.LeaseRequest:
        request = pb.LeaseRequest(queues=queues, max_tasks=count, worker_name=self.keeper.worker_name)
        request.request_id = new_id()
        request.duration.seconds = int(self.settings.lease_seconds)
        return request

    def lease(self, http: Http, request: pb.LeaseRequest) -> list[Lease]:
        response = http.call("WorkerService/Lease", request, wait=request.wait.seconds)
        leases = list(filter(None, map(self.keeper.accept, pb.LeaseResponse.FromString(response).deliveries)))
        for lease in leases:
            lease.free_prefetch_slot = functools.partial(self._free, lease.tag)
            self.unacknowledged[lease.tag] = lease
        return leases

    def offer(self, leases: list[Lease]) -> None:
        for lease in leases:
            if lease.delivery.spec.queue in self._queues:
                self.ready.append(lease)
            else:
                lease.release()
        self._on_ready()

    def close(self) -> None:
        self.set_queues([])
        for lease in list(self.unacknowledged.values()):
            if lease.request is None or lease.started_at is None:
                lease.release(redelivered=lease.request is None)
        deadline = monotonic() + 2 * self.settings.call_timeout
        while not all(poller.has_ended for poller in self._pollers) and monotonic() < deadline:
            time.sleep(0.005)
        self.keeper.flush()

    def _replace_pollers(self, groups: list[list[str]]) -> None:
        for poller in self._pollers:
            poller.stop()
        added = [_Poller(self, queues) for queues in groups]
        self._pollers = [poller for poller in self._pollers if not poller.has_ended] + added
        for poller in added:
            start_thread(poller.run)

    def _free(self, tag: str) -> None:
        if self.unacknowledged.pop(tag, None) is not None:
            self._wake_pollers()

    def _wake_pollers(self) -> None:
        for poller in self._pollers:
            if 0 < poller.awaited_room <= self.room:
                poller.waker.wake()


class _Poller:
    def __init__(self, owner: Prefetcher, queues: list[str]) -> None:
        self.waker = Waker()
        self.awaited_room = 0
        self.is_stopped = False
        self.has_ended = False
        self._owner = owner
        self._queues = queues
        self._http = Http(owner.settings)

    def stop(self) -> None:
        self.is_stopped = True
        self._http.interrupt()
        self.waker.wake()

    def run(self) -> None:
        retries = Retries(f"receive tasks from {', '.join(self._queues)}")
        # Kept until it has a response, because a retry with the same ID recovers the tasks of a lost one.
        request = None
        while not self.is_stopped:
            try:
                if (request := request or self._next_request()) is not None:
                    self._owner.offer(self._owner.lease(self._http, request))
                    request = None
                    retries.succeeded()
            except Exception as error:
                if isinstance(error, BrokerError) and error.code == "invalid_argument" and len(self._queues) > 1:
                    request = None
                    self._owner.poll_separately(self)
                elif not self.is_stopped:
                    self.waker.wait(retries.failed(error))
        self._http.close()
        if request is not None:
            self._recover(request)
        self.has_ended = True

    def _next_request(self) -> pb.LeaseRequest | None:
        for room, timeout in ((1, None), (min(self._owner.limit // 2, _BATCH), _LINGER)):
            self.awaited_room = room
            if self._owner.room < room and not self.is_stopped:
                self.waker.wait(timeout)
        self.awaited_room = 0
        if (room := self._owner.room) <= 0 or self.is_stopped:
            return None
        request = self._owner.request(self._queues, min(room, _BATCH))
        request.wait.seconds = int(self._owner.settings.poll_seconds)
        return request

    def _recover(self, request: pb.LeaseRequest) -> None:
        request.ClearField("wait")
        try:
            with contextlib.closing(Http(self._owner.settings)) as http:
                self._owner.offer(self._owner.lease(http, request))
        except BrokerError as error:
            log.info("Cannot end the last poll; any tasks that it leased return when their leases expire: %s", error)
