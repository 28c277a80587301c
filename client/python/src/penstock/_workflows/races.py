"""Notices that a native timer has beaten a step. See "Native timers" in docs/reference/step-protocol.md."""

from __future__ import annotations

import zlib
from collections.abc import Iterable

from penstock._workflows.branches import Branch, handler_frames
from penstock._workflows.call import Call
from penstock._workflows.survey import Survey


def marker_name(after_sequence: int) -> str:
    return f"(lost race after {after_sequence})"


def is_marker(name: str) -> bool:
    return name.startswith("(lost race after ")


def _position(branch: Branch, survey: Survey) -> list[object]:
    return [(frame.f_code, frame.f_lasti) for frame in handler_frames(survey.stack(branch))]


class Race:
    """Covers the time from one call or outcome to the next."""

    def __init__(self) -> None:
        self._waiters: dict[Branch, list[object]] = {}
        self.is_observed = False
        self.is_lost = False
        """A branch that was waiting for a step has continued without it."""
        self.place = b""
        """Identifies the lines at which those branches now are. A marker stores it, since several timers may expire."""

    @property
    def has_waiters(self) -> bool:
        return bool(self._waiters)

    def was_waiting(self, branch: Branch) -> bool:
        return branch in self._waiters

    def observe(self, survey: Survey, calls: Iterable[Call]) -> None:
        """Requires that all branches are blocked."""
        self.is_observed = True
        self.is_lost |= any(_position(branch, survey) != was for branch, was in self._waiters.items())
        in_step = {call.branch for call in calls}
        lines = set()
        for branch in {each for step in in_step for each in survey.lineage(step)} - in_step:
            activity = survey.activities[branch]
            if (activity.awaits or activity.state != "passive") and (position := _position(branch, survey)):
                self._waiters[branch] = position
                for frame in handler_frames(survey.stack(branch)):
                    lines.add(f"{frame.f_code.co_name}+{(frame.f_lineno or 0) - frame.f_code.co_firstlineno}")
        self.place = b"%d" % zlib.crc32(",".join(sorted(lines)).encode())
