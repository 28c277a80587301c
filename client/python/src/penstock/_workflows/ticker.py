"""Runs a scheduler without a thread of its own: on the handler's event loop, or else on the library's timer thread."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import math
import threading
import weakref
from collections.abc import Callable

from penstock import _timer
from penstock._clock import monotonic
from penstock._context import Context

# How many turns the handler's callbacks get on a loop that other handlers keep busy.
_TURNS_MAX = 32
# After this time a loop counts as blocked, perhaps by waiting for a thread that is in a step.
_LOOP_PATIENCE = 0.5


class Ticker:
    def __init__(self, lock: threading.RLock, tick: Callable[[], None], context: Context) -> None:
        self._lock = lock
        self._tick = tick
        self._context = context
        self._due = math.inf
        self._turns: int | None = None
        self.serves_threads = False

    @property
    def _loop(self) -> asyncio.AbstractEventLoop | None:
        root = self._context._root
        return root.get_loop() if isinstance(root, asyncio.Task) else None

    def request(self, delay: float = 0) -> None:
        """Calls `tick` under the lock after at most this many seconds. The caller holds the lock."""
        if self._loop is not None and delay <= 0:
            if self._turns is None:
                with contextlib.suppress(RuntimeError):  # the loop has been closed, with the handler on it
                    soon = self._loop.call_soon if self._on_loop() else self._loop.call_soon_threadsafe
                    soon(self._turn, self._loop, context=contextvars.Context())
            self._turns = _TURNS_MAX
            if not self.serves_threads:
                return
            delay = _LOOP_PATIENCE
        if (due := monotonic() + delay) < self._due:
            self._due = due
            ring = weakref.WeakMethod(self._ring)  # a timer must not keep a finished run in memory
            _timer.call_at(due, lambda: method(due) if (method := ring()) else None)

    def _on_loop(self) -> bool:
        return asyncio._get_running_loop() is self._loop

    def _ring(self, due: float) -> None:
        with self._lock:
            if due == self._due:
                self._due = math.inf
                if self._loop is None or (self.serves_threads and self._turns is not None):
                    self._tick()
                else:
                    self.request()

    def _turn(self, loop: asyncio.AbstractEventLoop) -> None:
        with self._lock:
            if self._turns and getattr(loop, "_ready", True):
                self._turns -= 1
                loop.call_soon(self._turn, loop)
            else:
                self._turns, self._due = None, math.inf
                self._tick()
