"""Background work on native threads, so that a CPU-bound task in a green pool cannot stop lease renewal."""

from __future__ import annotations

import _socket
import _thread
import contextlib
import functools
import logging
import os
import select
import socket
import sys
import time
from collections import deque
from collections.abc import Callable
from typing import Any

from penstock._clock import monotonic
from penstock._rpc.backoff import pause
from penstock.celery._settings import Settings

log = logging.getLogger("penstock.celery")

# gevent and eventlet do not patch this lock, so never hold it across I/O. It is reentrant for Celery's signal handlers.
NativeLock: Callable[[], contextlib.AbstractContextManager[Any]] = vars(_thread)["RLock"]

# By process ID, the gevent hubs of the background threads.
_hubs: dict[int, set[Any]] = {}
_hub_lock = NativeLock()


@functools.lru_cache(maxsize=1_024)
def warn_once(message: str) -> None:
    log.warning("%s", message)


def start_thread(target: Callable[[], None]) -> None:
    if (patcher := sys.modules.get("eventlet.patcher")) is not None and patcher.is_monkey_patched("thread"):
        native = patcher.original("_thread")
        _relay_logs_to_eventlet(native.get_ident)
        native.start_new_thread(target, ())
        return
    monkey = sys.modules.get("gevent.monkey")
    if monkey is None or not monkey.is_module_patched("threading"):
        _thread.start_new_thread(target, ())
        return

    def run_with_hub() -> None:
        hub = sys.modules["gevent"].get_hub()
        hubs = _hubs.setdefault(os.getpid(), set())
        hubs.add(hub)
        try:
            target()
        finally:
            with _hub_lock:
                hub.destroy(destroy_loop=True)
                hubs.discard(hub)

    monkey.get_original("_thread", "start_new_thread")(run_with_hub, ())


@functools.cache
def _relay_logs_to_eventlet(native_thread_id: Callable[[], int]) -> None:
    """The locks of log handlers are green, and eventlet cannot wake a waiter on another native thread."""
    home, records, waker = native_thread_id(), deque[logging.LogRecord](), Waker()

    def is_at_home(record: logging.LogRecord) -> bool:
        if native_thread_id() == home:
            return True
        records.append(record)
        waker.wake()
        return False

    def relay() -> None:
        while True:
            waker.wait()
            while records:
                log.handle(records.popleft())

    log.addFilter(is_at_home)
    sys.modules["eventlet"].spawn_n(relay)


def park_threads() -> None:
    """Blocks the background threads forever under gevent, where one that wakes during Python's exit crashes it."""
    if not (hubs := _hubs.get(os.getpid(), set())):
        return
    never = sys.modules["gevent.monkey"].get_original("_thread", "allocate_lock")()
    never.acquire()

    def park(hub: Any) -> None:
        hubs.discard(hub)
        never.acquire()

    with _hub_lock:
        for hub in list(hubs):
            hub.loop.run_callback_threadsafe(park, hub)
    deadline = monotonic() + 2
    while hubs and monotonic() < deadline:
        time.sleep(0.005)


def is_readable(descriptor: int, timeout: float | None) -> bool:
    if not hasattr(select, "poll"):
        return bool(select.select([descriptor], [], [], timeout)[0])
    poll = select.poll()
    poll.register(descriptor, select.POLLIN)
    return bool(poll.poll(None if timeout is None else timeout * 1_000))


class Waker:
    """Wakes one thread, greenlet or event loop from any other."""

    def __init__(self) -> None:
        self._reader, self._writer = (_socket.socket(fileno=end.detach()) for end in socket.socketpair())
        self._reader.setblocking(False)
        self._writer.setblocking(False)
        self._is_set = False

    def __del__(self) -> None:
        self._reader.close()
        self._writer.close()

    def fileno(self) -> int:
        return self._reader.fileno()

    def wake(self) -> None:
        if not self._is_set:
            self._is_set = True
            self._writer.send(b"x")

    def clear(self) -> None:
        with contextlib.suppress(BlockingIOError):
            self._reader.recv(4_096)
        self._is_set = False

    def wait(self, timeout: float | None = None) -> None:
        if is_readable(self.fileno(), None if timeout is None else max(timeout, 0)):
            self.clear()


class Retries:
    """Paces and logs the failures of an activity that never gives up."""

    def __init__(self, activity: str, log_interval: float = 30) -> None:
        self._activity = activity
        self._log_interval = log_interval
        self._failures = 0
        self._next_log = 0.0

    @property
    def is_failing(self) -> bool:
        return self._failures > 0

    def failed(self, error: Exception) -> float:
        """Returns the seconds to wait before the next attempt."""
        self._failures += 1
        if monotonic() >= self._next_log:
            self._next_log = monotonic() + self._log_interval
            log.warning("Cannot %s, retrying: %s", self._activity, error)
        return pause(self._failures, longest=1)

    def succeeded(self) -> None:
        self._failures = 0


class PerProcess[T]:
    """One object per process and settings. A forked child never uses or finalizes those of its parent."""

    def __init__(self, create: Callable[[Settings], T]) -> None:
        self._create = create
        self._objects: dict[int, dict[Settings, T]] = {}

    def get(self, settings: Settings) -> T:
        objects = self._objects.setdefault(os.getpid(), {})
        return objects[settings] if settings in objects else objects.setdefault(settings, self._create(settings))

    def all(self) -> list[T]:
        return list(self._objects.get(os.getpid(), {}).values())
