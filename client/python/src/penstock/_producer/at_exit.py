"""Keeps a process that ends from losing tasks that it enqueued without waiting for the answer.

Functions of atexit come too late for that: no thread can be started then, and children of
multiprocessing do not call them. But the interpreter waits for threads that are no daemons, and so this one waits for the
main thread, and then for the answers.
"""

from __future__ import annotations

import logging
import threading
import weakref
from typing import Protocol

from penstock._rpc import fork

_log = logging.getLogger("penstock")
# An enqueue has its own deadline; this is for those that have a longer one.
_LONGEST = 30.0


class Flushed(Protocol):
    def flush(self, timeout: float) -> int:
        """Returns how many bytes were not answered in time."""


_lock = threading.Lock()
_watched: weakref.WeakSet[Flushed] = weakref.WeakSet()
_thread: threading.Thread | None = None
exiting = False
"""The final flush has begun, so nothing waits for later enqueues."""


def wait_for(flushed: Flushed) -> None:
    global _thread, exiting
    if _thread is not None and flushed in _watched:
        return
    with _lock:
        _watched.add(flushed)
        exiting |= not threading.main_thread().is_alive()
        if exiting or _thread is not None:
            return
        _thread = threading.Thread(target=_wait, name="penstock-exit", daemon=False)
    try:
        _thread.start()
    except RuntimeError:  # Python starts no thread during shutdown
        exiting = True


def _wait() -> None:
    global exiting
    threading.main_thread().join()
    with _lock:
        exiting, watched = True, list(_watched)
    for flushed in watched:
        lost = flushed.flush(_LONGEST)
        if lost:
            _log.error("the process is exiting before the broker has confirmed the last %d bytes of enqueues", lost)


def _after_fork() -> None:
    global _thread, _lock, exiting
    exiting = False
    _lock = threading.Lock()
    _thread = None
    _watched.clear()


fork.reset_in_child(_after_fork)
