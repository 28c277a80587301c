"""When a call is made again. Pure: time is an argument."""

from __future__ import annotations

import random


def pause(failures: int, shortest: float = 0.05, longest: float = 5.0) -> float:
    """Before trying again after so many failures in a row: drawn from 0 to a bound that doubles.

    Many clients of one broker must not come back at once.
    """
    return random.random() * min(longest, shortest * 2 ** min(failures - 1, 20))


class RetryBudget:
    """How often a client may repeat what a busy broker refused: once for ten new calls, and once a second beside that.

    Without it, repetitions of many clients would keep an overloaded broker overloaded. A repetition that the broker takes
    costs nothing. A few may be saved up.
    """

    _PER_CALL = 0.1
    _SAVED = 10.0

    def __init__(self) -> None:
        self._tokens = self._SAVED
        self._last: float | None = None

    def on_call(self) -> None:
        self._tokens = min(self._tokens + self._PER_CALL, self._SAVED)

    def on_taken(self) -> None:
        """A repetition was not refused again."""
        self._tokens = min(self._tokens + 1, self._SAVED)

    def take(self, now: float) -> float:
        """0: a repetition may be made now, and is paid for. Otherwise after how many seconds to ask again."""
        if self._last is not None and now > self._last:
            self._tokens = min(self._tokens + now - self._last, self._SAVED)
        self._last = now
        if self._tokens < 1:
            return 1 - self._tokens
        self._tokens -= 1
        return 0.0
