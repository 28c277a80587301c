"""Leases tasks in the background, up to a channel's prefetch count.

For a Celery worker, it also tells the broker how many slots are free, and returns the tasks that wait too long for one.
"""

from __future__ import annotations

import contextlib
import functools
import math
import time
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING

from penstock._clock import monotonic
from penstock._proto import worker_service_pb2 as pb
from penstock.celery._envelope import WORKER_LABELS, new_id
from penstock.celery._http import BrokerError, Http
from penstock.celery._keeper import keepers
from penstock.celery._lease import Lease
from penstock.celery._settings import Settings
from penstock.celery._threads import NativeLock, Retries, Waker, log, start_thread, warn_once

if TYPE_CHECKING:
    from penstock.celery._slots import Slots

_BATCH = 100
_UNLIMITED_PREFETCH = 1_000
# How long a poll waits for more room while most of it is taken.
_LINGER = 0.01
# The pause after a poll that took several tasks and emptied its queues. Tasks that arrive in a stream then share their
# calls and commits, and a single task is not delayed.
_STREAM_PAUSE = 0.02
# A task that has waited this many seconds for a slot returns to its queue.
MAX_WAIT = 1.0
# While a worker holds tasks, its polls end after this many seconds, because they describe its free slots.
_REVIEW_INTERVAL = 1.0


class Prefetcher:
    def __init__(self, settings: Settings, on_ready: Callable[[], None]) -> None:
        self.settings = settings
        self.keeper = keepers.get(settings)
        self.limit = _UNLIMITED_PREFETCH
        self.ready: deque[Lease] = deque()
        self.unacknowledged: dict[str, Lease] = {}
        self._on_ready = on_ready
        self._has_queue_order = settings.queue_order_strategy in ("priority", "sorted")
        self._lock = NativeLock()
        self._queues: list[str] = []
        self._polled_queues: list[str] = []
        self._pollers: list[_Poller] = []
        # The rest applies only to the task consumer of a Celery worker.
        self._slots: Slots | None = None
        self._slot_count = 0
        # The tasks that have a slot or wait for one, oldest first.
        self._pending: dict[str, Lease] = {}
        # The tasks that will need a slot when Celery lets them go.
        self._parked: dict[str, Lease] = {}
        # Their queues are not polled until the broker has their outcomes. A task on its way back would be overtaken,
        # and cancellations, which take a call each, would pile up.
        self._unreported: list[Lease] = []
        # The queues whose tasks went back get the next free slots. Otherwise the fastest partition would get them all.
        self._owed: list[str] = []
        # How many tasks may wait for a slot.
        self._window = _UNLIMITED_PREFETCH
        self._next_review = 0.0

    @property
    def free_slots(self) -> int:
        """Negative while tasks wait for a slot."""
        return self._slot_count - len(self._pending)

    @property
    def room(self) -> int:
        room = self.limit - len(self.unacknowledged)
        return room if self._slots is None else min(room, self.free_slots + self._window)

    @property
    def has_room_for_batch(self) -> bool:
        capacity = self.limit if self._slots is None else min(self.limit, self._slot_count + self._window)
        return self.room >= min(capacity // 2, _BATCH)

    def use_slots(self, slots: Slots) -> None:
        self._slot_count = slots.count()
        self._window = _UNLIMITED_PREFETCH if slots.allows_prefetch else 0
        self._slots = slots
        for lease in self.keeper.held():  # of the consumer before a restart
            if lease.started_at is not None:
                lease.on_end = self._on_end
                self._add_pending(lease)

    def set_limit(self, count: int) -> None:
        self.limit = count or _UNLIMITED_PREFETCH
        self._wake_pollers()

    def set_queues(self, queues: list[str]) -> None:
        """Returns the unstarted tasks of all other queues. Polling resumes with the next call of `poll`."""
        with self._lock:
            self._queues, self._polled_queues, self._owed = queues, [], []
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
                if self._has_queue_order:
                    warn_once("queue_order_strategy has no effect across partitions; put the queues in one partition")
                self._replace_pollers([[queue] for queue in self._queues])

    def request(self, queues: list[str], count: int) -> pb.LeaseRequest:
        request = pb.LeaseRequest(queues=queues, max_tasks=count, worker_name=self.keeper.worker_name)
        request.request_id = new_id()
        request.duration.seconds = int(self.settings.lease_seconds)
        request.labels.update(WORKER_LABELS)
        return request

    def poll_request(self, queues: list[str], count: int) -> pb.LeaseRequest:
        request = self.request(queues, count)
        request.ordered_queues = self._has_queue_order
        if self._slots is not None:
            request.concurrency = self._slot_count
            request.prefetch = count - min(max(self.free_slots, 0), count)
        request.wait.FromMilliseconds(0 if self._owed else math.ceil(self.time_to_review() * 1_000))
        return request

    def end_turn(self, queues: list[str]) -> None:
        if self._owed:
            with self._lock:
                self._owed = [queue for queue in self._owed if queue not in queues]

    def lease(self, http: Http, request: pb.LeaseRequest) -> list[Lease]:
        response = http.call("WorkerService/Lease", request, wait=request.wait.seconds + bool(request.wait.nanos))
        leases = list(filter(None, map(self.keeper.accept, pb.LeaseResponse.FromString(response).deliveries)))
        for lease in leases:
            lease.free_prefetch_slot = functools.partial(self._free, lease.tag)
            lease.on_end = self._on_end
            self.unacknowledged[lease.tag] = lease
            if self._slots is not None:
                self._pending[lease.tag] = lease
        return leases

    def offer(self, leases: list[Lease]) -> None:
        for lease in leases:
            if lease.delivery.spec.queue in self._queues:
                self.ready.append(lease)
            else:
                lease.release()
        self._on_ready()

    def on_delivered(self, lease: Lease) -> None:
        """A task that Celery holds outside its pool stays. If it returned, the next poll would only lease it again."""
        if self._slots is None or lease.outcome is not None or self._slots.has_reached_pool(lease):
            return
        with self._lock:
            lease.is_parked = True
            self._pending.pop(lease.tag, None)
            if lease.request is not None:
                self._parked[lease.tag] = lease
        self._wake_pollers()

    def time_to_review(self) -> float:
        if self._pending or self._parked:
            return max(self._next_review - monotonic(), _LINGER)
        return self.settings.poll_seconds

    def review(self, queues: list[str]) -> bool:
        """Runs between polls, so that a poll does not receive what goes back. False: it is too early for the next."""
        if (slots := self._slots) is None:
            return True
        with self._lock:
            now, self._slot_count = monotonic(), slots.count()
            for lease in list(self._parked.values()):
                if not lease.is_active or slots.has_reached_pool(lease):
                    self._unpark(lease, now)
            if now >= self._next_review:
                self._next_review = now + _REVIEW_INTERVAL
                self._return_surplus(slots, now)
            self._unreported = [lease for lease in self._unreported if not lease.is_lost]
            blocked = {lease.delivery.spec.queue for lease in self._unreported}
            owed = [queue for queue in self._owed if queue not in blocked]
            return blocked.isdisjoint(queues) and (not owed or owed[0] in queues)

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

    def _unpark(self, lease: Lease, now: float) -> None:
        self._parked.pop(lease.tag, None)
        lease.is_parked, lease.waiting_since = False, now
        self._add_pending(lease)

    def _add_pending(self, lease: Lease) -> None:
        self._pending[lease.tag] = lease
        if lease.outcome is not None:  # checked last, because another thread may end it
            self._pending.pop(lease.tag, None)

    def _return_surplus(self, slots: Slots, now: float) -> None:
        """Returns all tasks that have no slot, once one of them has waited too long."""
        waiting = [lease for lease in list(self._pending.values()) if lease.started_at is None]
        for lease in waiting:
            if lease.is_loading:
                lease.waiting_since = now
            if lease.is_lost:
                self.keeper.withdraw(lease)
        if (count := -self.free_slots) <= 0 or not (surplus := [one for one in waiting if one.is_active][-count:]):
            return
        if (deadline := min(lease.waiting_since for lease in surplus) + MAX_WAIT) > now:
            self._next_review = min(self._next_review, deadline)
            return
        self._window = 0
        for lease in reversed(surplus):
            if not self.keeper.withdraw(lease):
                break  # it would overtake the older ones
            self._unreported.append(lease)
            if (queue := lease.delivery.spec.queue) in self._queues and queue not in self._owed:
                self._owed.append(queue)
            slots.forget(lease)

    def _on_end(self, lease: Lease) -> None:
        self.unacknowledged.pop(lease.tag, None)
        self._pending.pop(lease.tag, None)
        if self._slots is not None and lease.cancel_reason:
            self._unreported.append(lease)
        if self._slots is not None and self._slots.allows_prefetch and lease.started_at is not None:
            # This many tasks like it would start in half of the time that they may wait.
            fitting = self._slot_count * MAX_WAIT / 2 / max(monotonic() - lease.started_at, 1e-6)
            self._window = min(self._window + 1, int(fitting))
        self._wake_pollers()

    def _free(self, tag: str) -> None:
        if self.unacknowledged.pop(tag, None) is not None:
            self._wake_pollers()

    def _wake_pollers(self) -> None:
        for poller in self._pollers:
            if (awaited := poller.awaited) is not None and awaited():
                poller.waker.wake()


class _Poller:
    def __init__(self, owner: Prefetcher, queues: list[str]) -> None:
        self.waker = Waker()
        self.awaited: Callable[[], bool] | None = None
        self.is_stopped = False
        self.has_ended = False
        self._owner = owner
        self._queues = queues
        self._http = Http(owner.settings)
        # If the last poll prefetched nothing, the queues are empty or their next task needs a free slot.
        self._could_prefetch = True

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
                    try:
                        self._owner.offer(leases := self._owner.lease(self._http, request))
                    finally:
                        self._owner.end_turn(self._queues)
                    self._could_prefetch = not request.prefetch or len(leases) > request.max_tasks - request.prefetch
                    is_stream = self._could_prefetch and 1 < len(leases) < request.max_tasks
                    request = None
                    retries.succeeded()
                    if is_stream:
                        self.waker.wait(_STREAM_PAUSE)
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
        owner = self._owner
        self._wait(lambda: owner.room > 0, owner.time_to_review())
        self._wait(self._is_worth_polling, _LINGER)
        if not owner.review(self._queues):
            self.waker.wait(_LINGER)
            return None
        if (room := owner.room) <= 0 or self.is_stopped:
            return None
        return owner.poll_request(self._queues, min(room, _BATCH))

    def _is_worth_polling(self) -> bool:
        return self._owner.free_slots > 0 or (self._could_prefetch and self._owner.has_room_for_batch)

    def _wait(self, condition: Callable[[], bool], timeout: float) -> None:
        self.awaited = condition
        if not condition() and not self.is_stopped:
            self.waker.wait(timeout)
        self.awaited = None

    def _recover(self, request: pb.LeaseRequest) -> None:
        request.ClearField("wait")
        try:
            with contextlib.closing(Http(self._owner.settings)) as http:
                self._owner.offer(self._owner.lease(http, request))
        except BrokerError as error:
            log.info("Cannot end the last poll; any tasks that it leased return when their leases expire: %s", error)
