"""The future of an enqueue that nobody need wait for."""

from __future__ import annotations

import logging
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

_log = logging.getLogger("penstock")


class Submitted[T](Future[T]):
    """Its error is logged if nobody asked for it, or a task would be lost without a word."""

    _asked = False

    def result(self, timeout: float | None = None) -> T:
        self._asked = True
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self._asked = True
        return super().exception(timeout)

    def add_done_callback(self, fn: Callable[[Future[T]], Any]) -> None:
        self._asked = True
        super().add_done_callback(fn)

    def __del__(self) -> None:
        if not self._asked and self.done() and not self.cancelled():
            error = super().exception()
            if error is not None:
                _log.error("an enqueue failed, and its result was never retrieved: %s: %s", type(error).__name__, error)
