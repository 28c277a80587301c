"""One thread of the process that calls functions later. It sleeps for as long as nothing is due."""

from __future__ import annotations

import heapq
import itertools
import logging
import threading
from collections.abc import Callable

from penstock._clock import monotonic
from penstock._rpc import fork
from penstock._rpc.gevent import start_daemon

_log = logging.getLogger("penstock")


class Timer:
    def __init__(self) -> None:
        self._due = threading.Condition(threading.Lock())
        self._calls: list[tuple[float, int, Callable[[], None]]] = []
        self._order = itertools.count()
        self._started = False

    def call_at(self, moment: float, function: Callable[[], None]) -> None:
        """`moment` is of time.monotonic. The function must not block."""
        with self._due:
            heapq.heappush(self._calls, (moment, next(self._order), function))
            if not self._started:
                try:
                    start_daemon("penstock-timer", self._run)
                    self._started = True
                except RuntimeError:
                    if threading.main_thread().is_alive():  # at exit, calls rely on their deadlines alone
                        raise
            elif self._calls[0][2] is function:
                self._due.notify()

    def cancel(self, function: Callable[[], None]) -> None:
        with self._due:
            self._calls = sorted(call for call in self._calls if call[2] != function)
            self._due.notify()

    def _run(self) -> None:
        while True:
            with self._due:
                while not self._calls or self._calls[0][0] > monotonic():
                    self._due.wait(self._calls[0][0] - monotonic() if self._calls else None)
                function = heapq.heappop(self._calls)[2]
            try:
                function()
            except Exception:
                _log.exception("an internal timer callback failed")
            del function


_timer = Timer()


def call_at(moment: float, function: Callable[[], None]) -> None:
    _timer.call_at(moment, function)


def cancel(function: Callable[[], None]) -> None:
    _timer.cancel(function)


def _after_fork() -> None:
    global _timer
    _timer = Timer()


fork.reset_in_child(_after_fork)
