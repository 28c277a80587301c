"""Runs a scheduler whenever its handler is blocked, without a thread of its own."""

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
from penstock._rpc.loop import running_loop
from penstock._workflows import loop_hooks

# A task that only ever yields to the loop holds up the others for this many turns.
_TURNS_MAX = 1_000


class Ticker:
    def __init__(self, lock: threading.RLock, tick: Callable[[], None], context: Context) -> None:
        self._lock = lock
        self._tick = tick
        self._context = context
        self._due = math.inf
        self._is_pending = False
        self._is_stirred = False

    def request(self, delay: float = 0) -> None:
        """Calls `tick` under the lock after at most this many seconds. The caller holds the lock."""
        if delay > 0:
            if (due := monotonic() + delay) < self._due:
                self._due = due
                ring = weakref.WeakMethod(self._ring)  # a timer must not keep a finished run in memory
                _timer.call_at(due, lambda: method(due) if (method := ring()) else None)
            return
        self._is_stirred = True
        if self._is_pending:
            return
        if not isinstance(root := self._context._root, asyncio.Task):
            self._tick_now()
            return
        loop = root.get_loop()
        with contextlib.suppress(RuntimeError):  # the loop has been closed, with the handler on it
            soon = loop.call_soon if running_loop() is loop else loop.call_soon_threadsafe
            soon(self._turn, loop, 0, context=contextvars.Context())
            self._is_pending = True

    def _tick_now(self) -> None:
        try:
            self._is_pending = True
            while self._is_stirred:
                self._is_stirred = False
                self._tick()
        finally:
            self._is_pending = False

    def _ring(self, due: float) -> None:
        with self._lock:
            if due == self._due:
                self._due = math.inf
                self.request()

    def _stir(self) -> None:
        self._is_stirred = True

    def _turn(self, loop: asyncio.AbstractEventLoop, turns: int) -> None:
        """All tasks of the handler are blocked once a whole turn of the loop has scheduled nothing for them."""
        with self._lock:
            if turns == 0:
                loop_hooks.listen(loop, self._context, self._stir)
            if self._is_stirred and turns < _TURNS_MAX:
                self._is_stirred = False
                loop.call_soon(self._turn, loop, turns + 1)
            else:
                loop_hooks.stop_listening(loop, self._context)
                self._is_pending = False
                self._tick()
