"""Holds back the lines that a replay logs until it is clear whether an earlier run has logged them."""

from __future__ import annotations

from collections import deque

from penstock._context import Context
from penstock._workflows.history import History

_HELD_MAX = 10_000  # more than a task's log can keep


class ReplayLog:
    def __init__(self, context: Context, history: History) -> None:
        self._context = context
        self._history = history
        self._replaying = bool(context._delivery.has_steps)
        self._held: deque[str] = deque(maxlen=_HELD_MAX)

    def write(self, line: str) -> None:
        self._held.append(line)
        if not self._replaying:
            self.flush()

    def flush(self) -> None:
        while self._held:
            self._context._reporter.log(self._context._run, self._held.popleft())

    def on_called(self, *, stored: bool) -> None:
        if stored:
            self._held.clear()
        else:
            self.flush()

    def on_waiting(self) -> None:
        """The handler is about to receive an outcome, or to be suspended."""
        if self._was_here_before():
            self._held.clear()

    def on_received(self) -> None:
        if self._replaying and not self._was_here_before() and self._history.missing_call(None) is None:
            self._replaying = not self._history.called.issuperset(self._history.unordered)
            self.flush()

    def on_suspended(self) -> None:
        """Lines from `finally` blocks are dropped, since the run that leaves those blocks logs them."""
        self.on_waiting()
        self.flush()
        self._held = deque(maxlen=0)

    def _was_here_before(self) -> bool:
        return self._history.suspended is not None and self._history.received <= self._history.suspended
