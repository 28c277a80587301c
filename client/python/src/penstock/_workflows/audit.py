"""Warns about runs that the library cannot make agree with earlier ones, and about errors that get lost."""

from __future__ import annotations

import asyncio
import traceback
from concurrent.futures import Future

from penstock._context import Context
from penstock._proto import workflow_service_pb2 as pb
from penstock._warnings import warn_task
from penstock._workflows.branches import Branch
from penstock._workflows.call import Call
from penstock._workflows.history import History
from penstock._workflows.races import is_marker
from penstock._workflows.survey import Survey


class Audit:
    def __init__(self, context: Context, history: History) -> None:
        self._context = context
        self._history = history
        self._new: dict[tuple[int, int], str] = {}  # by kind and origin
        self._failed: dict[Branch, str] = {}
        self._overtaken: list[tuple[list[str], str, int]] = []

    def on_uncertain_race(self, name: str) -> None:
        warn_task(
            "native-timer",
            self._context,
            f"a native timer or I/O races step {name!r}, so replays may disagree about which was first; use "
            "step.select or the step's timeout, and move I/O into step.run",
        )

    def on_overtaken(self, names: list[str], by: str = "") -> None:
        """The handler has continued without the outcomes of these steps, perhaps by calling another."""
        self._overtaken.append((names, by, self._history.received))

    def check_overtaken(self) -> None:
        """A timeout may expire in a replay before the stored outcome arrives. Requires the loaded history."""
        steps = self._history.steps
        while self._overtaken:
            names, by, received = self._overtaken.pop()
            if by not in steps or steps[by].origin.after_sequence > received:
                for name in names:
                    if name in steps and steps[name].sequence in self._history.acted_on:
                        self.on_uncertain_race(name)

    def on_new(self, call: Call) -> None:
        self._new.setdefault((call.kind, call.origin.after_sequence), call.name)

    def check_renamed(self) -> None:
        steps = self._history.steps
        for old in sorted(steps.keys() - self._history.called):
            if is_marker(old):
                continue
            stored = steps[old]
            origin = stored.origin.after_sequence if stored.HasField("origin") else stored.sequence - 1
            new = steps.get(self._new.get((stored.kind, origin), ""))
            if new is not None and new.state != pb.STEP_STATE_FAILED:
                warn_task(
                    "renamed-step",
                    self._context,
                    f"step {new.name!r} started in place of the stored step {old!r}, so its work may be repeated; keep "
                    "step names until started workflows have ended, and put clocks and random values inside steps",
                )
                return

    def on_failed(self, call: Call, survey: Survey) -> None:
        for branch in survey.lineage(call.branch)[:-1]:
            if isinstance(branch, asyncio.Future):
                self._failed[branch] = call.name
            elif isinstance(branch, Future) and branch not in self._failed:
                frames = (frame for each in survey.awaiters.get(branch, ()) for frame in survey.stack(each))
                if not any(frame.f_code is Future.exception.__code__ for frame in frames):
                    self._watch(branch, call.name)

    def _watch(self, future: Branch, name: str) -> None:
        def exception(timeout: float | None = None) -> object:
            self._failed.pop(future, None)
            return original(timeout)

        self._failed[future] = name
        original, future.exception = future.exception, exception

    def check_unread(self) -> None:
        for future, name in self._failed.copy().items():
            if isinstance(future._exception, Exception) and not _was_raised(future):
                warn_task(
                    "unread-step-error",
                    self._context,
                    f"the handler completed without reading the error of step {name!r}, so the step is not retried; "
                    "await its task, or call result() on its future",
                )


def _was_raised(future: Branch) -> bool:
    if isinstance(future, asyncio.Future):
        return not future._log_traceback
    return any(
        frame.f_code is Future.result.__code__ for frame, _ in traceback.walk_tb(future._exception.__traceback__)
    )
