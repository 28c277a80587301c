"""A few reusable threads, each of which waits for one asynchronous call at a time."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable

from penstock._rpc import fork, gevent

_MAX_THREADS = 4

_log = logging.getLogger("penstock")


class Poller:
    """After `reserve`, call either `run` or `release`."""

    def __init__(self) -> None:
        self._wakeup: threading.Lock | None = None  # set once the thread exists
        self._job: Callable[[], None]

    def run(self, job: Callable[[], None]) -> None:
        assert self._wakeup is not None
        self._job = job
        self._wakeup.release()

    def release(self) -> None:
        _idle.append(self)

    def ensure_thread(self) -> None:
        if self._wakeup is None:
            wakeup = threading.Lock()
            wakeup.acquire()
            gevent.start_daemon("penstock-poller", lambda: self._serve(wakeup))
            self._wakeup = wakeup

    def _serve(self, wakeup: threading.Lock) -> None:
        while wakeup.acquire():
            try:
                self._job()
            except Exception:
                _log.exception("the callback of a call failed")
            del self._job
            self.release()


# A stack, so that further threads start only for concurrent calls. Its pop and append are atomic.
_idle: list[Poller] = []


def reserve() -> Poller | None:
    """Returns None if all threads are busy, or under gevent, which polls in its own thread pool."""
    if gevent.is_patched():
        return None
    try:
        poller = _idle.pop()
    except IndexError:
        return None
    try:
        poller.ensure_thread()
    except RuntimeError:  # no thread can start, but grpcio's may be running already
        poller.release()
        return None
    return poller


def _reset() -> None:
    _idle[:] = [Poller() for _ in range(_MAX_THREADS)]


_reset()
fork.reset_in_child(_reset)
