"""Holds back the log lines and cost reports of a replay until it is clear whether an earlier run has sent them."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Mapping

from penstock._context import Context
from penstock._workflows.history import History

_HELD_MAX = 10_000  # more than a task's log can keep


class ReplayLog:
    def __init__(self, context: Context, history: History) -> None:
        self._context = context
        self._history = history
        self._replaying = bool(context._delivery.has_steps)
        self._held: deque[str] = deque(maxlen=_HELD_MAX)
        self._costs: Counter[str] = Counter()
        self._suspended = False

    def write(self, line: str) -> None:
        self._held.append(line)
        if not self._replaying:
            self.flush()

    def report_cost(self, amounts: Mapping[str, int]) -> None:
        if not self._suspended:
            self._costs.update(amounts)
        if not self._replaying:
            self.flush()

    def flush(self) -> None:
        if self._costs:
            costs, self._costs = self._costs, Counter()
            self._context._reporter.report_cost(self._context._run, costs)
        while self._held:
            self._context._reporter.log(self._context._run, self._held.popleft())

    def on_called(self, *, stored: bool) -> None:
        if stored:
            self._drop()
        else:
            self.flush()

    def on_waiting(self) -> None:
        """The handler is about to receive an outcome, or to be suspended."""
        if self._was_here_before():
            self._drop()

    def on_received(self) -> None:
        if self._replaying and not self._was_here_before() and self._history.missing_call(None) is None:
            self._replaying = False
            self.flush()

    def on_suspended(self) -> None:
        """Lines from `finally` blocks are dropped, since the run that leaves those blocks logs them."""
        self.on_waiting()
        self.flush()
        self._held = deque(maxlen=0)
        self._suspended = True

    def on_mismatch(self) -> None:
        """The broker repeats such a run, which must not fill the task's log."""
        self._drop()
        self._held = deque(maxlen=0)

    def _drop(self) -> None:
        self._held.clear()
        self._costs.clear()

    def _was_here_before(self) -> bool:
        return self._history.suspended is not None and self._history.received <= self._history.suspended
