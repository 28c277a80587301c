"""Decides which of its waiting steps a handler still uses, and when it should be suspended on them."""

from __future__ import annotations

import math
from typing import NamedTuple

from penstock._workflows.branches import Survey
from penstock._workflows.call import Call

# How long a handler keeps its slot for a task that it awaits outside steps.
_AWAITED_MAX = 10.0
# The same for background work, and for a task that probably waits only for other tasks.
_DOUBT = 2.0
# The share of either time that a mere doubt gets while other tasks need the slot.
_SHARE_UNDER_LOAD = 0.2

NATIVE_TIMEOUT = (
    "a native timeout, such as asyncio.timeout, wait_for or wait(timeout=...), is around this wait, and would not "
    "survive a suspension; use step.select(name, {..., 'late': penstock.After(seconds)}) or the step's own timeout"
)
BUSY_BRANCH = (
    "the handler cannot be suspended on this step, because it also awaits a timer or I/O outside steps; move I/O into "
    "step.run or step.map, and replace timers with step.sleep or step.select"
)


class Usage(NamedTuple):
    calls: list[Call]
    """Those that are certainly in use come first."""
    patience: float
    """For how many seconds without progress the handler keeps running."""
    is_refused: bool = False
    """Whether it must not be suspended after that time either."""

    @property
    def is_doubt(self) -> bool:
        return self.patience < math.inf and not self.is_refused


def usage(waiting: list[Call], survey: Survey, in_step: set[object], *, is_spare: bool) -> Usage:
    """`is_spare`: no other task needs the handler's slot."""
    if not survey.awaited:  # the handler runs on a thread
        return Usage(waiting, 0 if waiting else math.inf)
    # Any task may be the one that feeds the queue or releases the lock.
    is_opaque = not survey.opaque.isdisjoint(survey.awaited)
    used = [call for call in waiting if call.branch in survey.awaited]
    background = [call for call in waiting if call.branch not in survey.awaited and call.branch not in survey.lost]
    lost = [call for call in waiting if call.branch in survey.lost and not call.takes_signal]
    calls = used + background + lost
    if not survey.busy.isdisjoint(survey.awaited):
        return Usage(calls, _AWAITED_MAX, is_refused=True) if used else Usage(calls, math.inf)
    if not used and not background:
        return Usage(calls, math.inf)
    in_doubt = (survey.busy | survey.opaque | survey.unsure) - survey.lost - in_step
    patience = _AWAITED_MAX if is_opaque else _DOUBT if in_doubt else 0
    return Usage(calls, patience if is_spare else patience * _SHARE_UNDER_LOAD)
