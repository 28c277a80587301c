"""Finds the events outside steps, such as native timers, that are racing a step when its outcome is delivered.

If two runs disagree about a race, one of them delivers the outcome while the rival is pending. Checking each delivery
therefore also covers the losses that `races` has missed.
"""

from __future__ import annotations

from penstock._proto import workflow_service_pb2 as pb
from penstock._workflows.branches import Branch
from penstock._workflows.history import History, origin_time
from penstock._workflows.survey import Survey

CLOSE = 0.05
"""A race that is decided by fewer seconds may end differently in another run."""
# A longer time until the handler responded is a gap between two runs.
_LATENCY_MAX = 2.0

Rivals = dict[object, float | None]
"""For each wait, at most how many seconds it has left. None for I/O."""


def rivals_of(branch: Branch, survey: Survey) -> Rivals:
    lineage = set(survey.lineage(branch))
    racing = {each for each in lineage if survey.activities[each].races}
    busy = survey.busy()
    contenders = {each for each in lineage if not lineage.isdisjoint(survey.activities[each].awaits)} | {branch}
    for each in busy | survey.in_state("message"):
        if each in lineage or not racing.isdisjoint(survey.lineage(each)):
            contenders.add(each)
    rivals: Rivals = {timer.handle: timer.seconds_left for timer in survey.loop_timers if timer.target is None}
    for each in contenders:
        timers = {timer.handle: timer.seconds_left for timer in survey.loop_timers if timer.wakes(each)}
        rivals.update(timers)
        if (timeout := survey.activities[each].timeout) is not None:
            rivals[survey.stack(each)[-1]] = timeout
        elif each in busy and not timers:
            rivals[each] = None
    return rivals


class Timeline:
    """Compares the timers of a replay with the times that the broker has stored."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._deadlines: dict[object, float] = {}
        self._last_end = 0.0

    @property
    def has_rivals(self) -> bool:
        return bool(self._deadlines)

    def wait_for(self, step: pb.Step) -> float:
        """For at least how many seconds the handler originally waited for this outcome after the previous one."""
        return max(_end_of(step) - max(step.start_time.ToNanoseconds() / 1e9, self._last_end), 0)

    def advance(self, step: pb.Step, rivals: Rivals) -> bool:
        """Records a delivery. Returns whether a rival may be first in another run."""
        start, end = max(origin_time(step), self._last_end), _end_of(step)
        self._last_end = max(self._last_end, end)
        received = min(max(self._history.acted_on.get(step.sequence, end), end), end + _LATENCY_MAX)
        replayed = step.sequence <= self._history.loaded
        deadlines = [self._deadlines.setdefault(wait, start + (left or 0)) for wait, left in rivals.items()]
        is_close = any(left is None or left < CLOSE for left in rivals.values())
        return is_close or (replayed and any(deadline < received + CLOSE for deadline in deadlines))


def _end_of(step: pb.Step) -> float:
    return step.end_time.ToNanoseconds() / 1e9
