"""Brings answers from the library's threads to event loops: those that come together with one call of the loop."""

from __future__ import annotations

import asyncio
import threading
import weakref
from collections import deque
from collections.abc import Callable
from typing import Any

_bridges: weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, _Bridge] = weakref.WeakKeyDictionary()


class _Bridge:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = weakref.ref(loop)
        self._lock = threading.Lock()
        self._answers: deque[tuple[asyncio.Future[Any], Any]] = deque()

    def answer(self, future: asyncio.Future[Any], answer: Any) -> None:
        with self._lock:
            first = not self._answers
            self._answers.append((future, answer))
        if first:
            loop = self._loop()
            try:
                if loop is not None:
                    loop.call_soon_threadsafe(self._deliver)
            except RuntimeError:  # the loop is closed, and nobody waits any more
                self._answers.clear()

    def _deliver(self) -> None:
        with self._lock:
            answers, self._answers = self._answers, deque()
        for future, answer in answers:
            if future.done():  # cancelled meanwhile
                continue
            if isinstance(answer, Exception):
                future.set_exception(answer)
            else:
                future.set_result(answer)


def running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None


def waiter() -> tuple[asyncio.Future[Any], Callable[[Any], None]]:
    """A future of the running loop, and what answers it from any thread."""
    loop = asyncio.get_running_loop()
    bridge = _bridges.get(loop)
    if bridge is None:
        bridge = _bridges[loop] = _Bridge(loop)
    future: asyncio.Future[Any] = loop.create_future()
    return future, lambda answer: bridge.answer(future, answer)
