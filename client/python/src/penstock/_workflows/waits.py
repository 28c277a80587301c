"""Decides which of its waiting steps a handler still uses, and when it should be suspended on them."""

from __future__ import annotations

import math
from collections.abc import Iterable
from typing import NamedTuple

from penstock._workflows.branches import Branch
from penstock._workflows.call import Call
from penstock._workflows.survey import Survey

# How long a handler keeps its slot for a native timeout, or for I/O in a branch that it awaits.
_NATIVE_WAIT_MAX = 10.0
# The same for a branch that it does not await, and for a message of unknown origin.
_DOUBT = 2.0

_TIMEOUT_WARNING = (
    "native-timer",
    f"a native timeout around a waiting step is ignored after {_NATIVE_WAIT_MAX:g} s, because it does not outlast a "
    "suspension; use step.select with penstock.After",
)
_BUSY_WARNING = (
    "busy-branch",
    "suspending although a branch is busy outside a step, so that branch starts again only when the task wakes; move "
    "its I/O into step.run, and replace its timers with step.sleep",
)
_POOL_WARNING = (
    "abandoned-wait",
    "leaving a thread pool waits for a signal that has lost a race or timed out; use step.select, or "
    "pool.shutdown(wait=False) instead of `with`",
)


class Usage(NamedTuple):
    calls: list[Call]
    """Those that are certainly in use come first."""
    patience: float
    """For how many seconds without progress the handler keeps running."""
    warning: tuple[str, str] | None = None
    """What a suspension after that time loses."""


class Waits:
    def __init__(self) -> None:
        self._once_awaited: set[Branch] = set()

    def note(self, survey: Survey) -> None:
        self._once_awaited |= set(filter(survey.has_awaiter, survey.awaiters.keys() - self._once_awaited))

    def has_awaited(self, call: Call | None) -> bool:
        return call is not None and call.branch in self._once_awaited

    def has_lost(self, branch: Branch, survey: Survey) -> bool:
        """Whether the handler has stopped awaiting the branch, as after a race."""
        return any(self._was_dropped(each, survey) and each not in survey.awaited for each in survey.lineage(branch))

    def _was_dropped(self, branch: Branch, survey: Survey) -> bool:
        return branch in self._once_awaited and not survey.has_awaiter(branch)

    def usage(self, waiting: Iterable[Call], survey: Survey) -> Usage:
        self.note(survey)
        used: list[Call] = []
        background: list[Call] = []
        lost: list[Call] = []
        for call in waiting:
            if call.branch in survey.awaited:
                used.append(call)
            else:
                (lost if self.has_lost(call.branch, survey) else background).append(call)
        # Any branch may be the one that sends the message, or that occupies the pool.
        unclear = bool(survey.in_state("message") & survey.awaited) or (survey.has_queued and not used)
        calls = used + background + [call for call in lost if unclear or not call.takes_signal]
        busy = survey.busy()
        if not used and not (unclear and background and not busy & survey.awaited):
            return Usage(calls, math.inf)
        timeouts = survey.native_timeouts()
        if timeouts and min(timeouts) <= _NATIVE_WAIT_MAX:
            return Usage(calls, _NATIVE_WAIT_MAX + _DOUBT, _TIMEOUT_WARNING)
        if busy & survey.awaited:
            return Usage(calls, _NATIVE_WAIT_MAX, _BUSY_WARNING)
        if not all(self.has_lost(branch, survey) for branch in busy):
            return Usage(calls, _DOUBT if used else _NATIVE_WAIT_MAX, _BUSY_WARNING)
        if used and all(call.takes_signal and self._was_dropped(call.branch, survey) for call in used):
            return Usage(calls, 0, _POOL_WARNING)
        return Usage(calls, 0 if used else _DOUBT, _TIMEOUT_WARNING if timeouts else None)
