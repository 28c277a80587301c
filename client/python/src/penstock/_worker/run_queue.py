"""What was delivered and has not started: which tasks start next, alone or as a batch. Pure; time is an argument.

Tasks start in the order in which they came. A batch is due when it is full, or when its first task has waited for
`max_wait`; from then on it stands in the order by the age of its first task. When it is its turn and there are fewer slots
than it has tasks, it waits `max_wait` for more, and those behind it wait with it: otherwise tasks that need one slot would
take every slot that comes free, and batches of a busy worker would be batches of one.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Mapping

from penstock._worker.worker_core import Run

_NEVER = float("inf")


class _Line:
    """Waiting tasks of a type that runs in batches."""

    def __init__(self, max_size: int, max_wait: float) -> None:
        self.max_size = max_size
        self.max_wait = max_wait
        self.waiting: deque[tuple[int, float, Run]] = deque()  # order, when it came

    def due(self) -> float:
        if not self.waiting:
            return _NEVER
        came = self.waiting[0][1]
        return came if len(self.waiting) >= self.max_size else came + self.max_wait

    def count_now(self, free: int, now: float) -> int:
        """How many tasks of the next batch start now; 0: it waits for more slots."""
        wanted = min(self.max_size, len(self.waiting))
        if free >= wanted:
            return wanted
        return free if now >= self.waiting[0][1] + 2 * self.max_wait else 0


class RunQueue:
    def __init__(self, batches: Mapping[str, tuple[int, float]]) -> None:
        self._single: deque[tuple[int, Run]] = deque()
        self._lines = {type_: _Line(size, wait) for type_, (size, wait) in batches.items()}
        self.has_batches = bool(batches)
        self._order = 0

    def add(self, run: Run, now: float) -> None:
        self._order += 1
        line = self._lines.get(run.type) if self._lines else None
        if line is None:
            self._single.append((self._order, run))
        else:
            line.waiting.append((self._order, now, run))

    def take(self, free: int, now: float) -> list[Run]:
        """What starts now, with so many free slots: nothing, one task, or a batch of tasks of one type."""
        if free <= 0:
            return []
        line = self._next_line(now) if self._lines else None
        if line is None:
            return [self._single.popleft()[1]] if self._single else []
        return [line.waiting.popleft()[2] for _ in range(line.count_now(free, now))]

    def _next_line(self, now: float) -> _Line | None:
        """The batch whose turn it is; None: it is that of a single task, or of nothing."""
        first = self._single[0][0] if self._single else _NEVER
        found = None
        for line in self._lines.values():
            if line.due() <= now and line.waiting[0][0] < first:
                first, found = line.waiting[0][0], line
        return found

    def next_due(self, now: float) -> float:
        """When time alone makes a batch start, if slots are free."""
        moment = _NEVER
        for line in self._lines.values():
            due = line.due()
            if due <= now and line.waiting:
                due = line.waiting[0][1] + 2 * line.max_wait
            if now < due < moment:
                moment = due
        return moment

    def prune(self) -> None:
        """Removes tasks that were handed back or lost."""
        self._single = deque(each for each in self._single if each[1].ours)
        for line in self._lines.values():
            line.waiting = deque(each for each in line.waiting if each[2].ours)

    def clear(self) -> None:
        self._single.clear()
        for line in self._lines.values():
            line.waiting.clear()
