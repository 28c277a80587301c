"""Decides which failures a handler has acted on, and what it means if the handler ends with one."""

from __future__ import annotations

import traceback
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from dataclasses import dataclass, field
from typing import Any

from penstock._outcome import Outcome
from penstock._workflows.branches import Branch, handler_frames, is_done
from penstock._workflows.call import Call
from penstock._workflows.error_capture import message_of
from penstock._workflows.exceptions import ChildFailed
from penstock._workflows.survey import Survey


@dataclass(eq=False)
class _Failure:
    """A failure that the handler has received, with the state of its branches at that time."""

    lineage: list[Branch]
    siblings: set[Branch] = field(default_factory=set)
    positions: dict[Branch, object] = field(default_factory=dict)
    read: set[Branch] = field(default_factory=set)
    error: BaseException | None = None

    def watch(self, branch: Branch, survey: Survey) -> None:
        self.positions[branch] = survey.position(branch)
        if survey.has_awaiter(branch):
            self.read.add(branch)
        elif isinstance(branch, Future):  # unlike a task, it does not record that its exception was retrieved
            for name in ("result", "exception"):
                setattr(branch, name, self._reading(branch, getattr(branch, name)))

    def _reading(self, branch: Branch, method: Callable[..., Any]) -> Callable[..., Any]:
        def read(timeout: float | None = None) -> Any:
            self.read.add(branch)
            return method(timeout)

        return read

    def holder(self) -> Branch:
        """The branch that the error has reached, which may have returned since. None while the error is unread."""
        for branch in self.lineage:
            if getattr(branch, "_exception", None) is None:
                if not _only_forwards(branch, self.positions):
                    return branch
            elif branch not in self.read and getattr(branch, "_log_traceback", True):
                return None
        return None

    def led_to(self, branch: Branch, survey: Survey) -> bool:
        """Whether the failure can have influenced a step that the branch starts."""
        if (holder := self.holder()) is None:
            return False
        known = next(each for each in survey.lineage(branch) if each in self.siblings or each in self.lineage)
        if known in self.lineage or is_done(holder):
            return True
        passed = {frame for frame, _ in traceback.walk_tb(self.error.__traceback__ if self.error else None)}
        return not passed.isdisjoint(handler_frames(survey.stack(known)))

    def was_caught(self, survey: Survey) -> bool:
        if (holder := self.holder()) is None:
            return False
        if any(frame.f_code.co_name in ("__exit__", "__aexit__") for frame in survey.stack(holder)):
            return False  # it may be on its way out of a pool or a task group
        return is_done(holder) or survey.position(holder) != self.positions.get(holder)


def _only_forwards(branch: Branch, positions: dict[Branch, object]) -> bool:
    """Whether the branch runs no code of the handler, like the thread of a pool or the future of `gather`."""
    return positions.get(branch) == [] and branch is not next(reversed(positions))


class Finality:
    def __init__(self) -> None:
        self._undecided: dict[str, _Failure] = {}
        self._abandoned: dict[str, set[str]] = {}  # with the failures that may have caused the cancellation
        self._raised: dict[int, tuple[str, BaseException]] = {}
        self._unreported: set[str] = set()
        self.final: set[str] = set()
        self.exhausted: set[str] = set()

    @property
    def is_decided(self) -> bool:
        return not self._undecided

    def on_delivered(self, call: Call, survey: Survey | None) -> None:
        """The handler's own branch needs no survey while there is no other."""
        failure = self._undecided[call.name] = _Failure(survey.lineage(call.branch) if survey else [call.branch])
        if survey is not None:
            failure.siblings = survey.activities.keys() - failure.lineage - survey.in_state("message")
            for branch in failure.lineage:
                failure.watch(branch, survey)

    def on_raised(self, name: str, error: BaseException) -> None:
        self._raised[id(error)] = name, error
        if name in self._undecided:
            self._undecided[name].error = error

    def on_abandoned(self, name: str) -> None:
        self._abandoned[name] = set(self._undecided)

    def on_called(self, call: Call) -> None:
        # A cancelled task that calls a step is cleaning up, perhaps after the failure of a sibling.
        self._decide(lambda failure: failure.lineage[0] is call.branch or call.cancellations > 0)

    def on_starting(self, call: Call, survey: Survey) -> None:
        self._decide(lambda failure: failure.led_to(call.branch, survey))

    def on_waiting(self, survey: Survey) -> None:
        self._decide(lambda failure: failure.was_caught(survey))

    def _decide(self, is_handled: Callable[[_Failure], bool]) -> None:
        for name in [name for name, failure in self._undecided.items() if is_handled(failure)]:
            del self._undecided[name]
            self._unreported.add(name)

    def unreported(self) -> list[str]:
        """The failures to list as handled until the broker has confirmed them."""
        for name in [name for name, causes in self._abandoned.items() if causes.isdisjoint(self._undecided)]:
            del self._abandoned[name]
            self._unreported.add(name)
        return sorted(self._unreported)

    def on_reported(self, names: Iterable[str]) -> None:
        self.final.update(names)
        self._unreported.difference_update(names)

    def _failures_in(self, error: BaseException | None) -> dict[str, BaseException]:
        """The errors of steps that this error is, contains or has as its cause."""
        found, seen, pending = {}, set(), [error]
        while pending:
            if (error := pending.pop()) is None or id(error) in seen:
                continue
            seen.add(id(error))
            if id(error) in self._raised:
                found[self._raised[id(error)][0]] = error
            else:
                parts = error.exceptions if isinstance(error, BaseExceptionGroup) else error.args
                pending += [error.__cause__, *(part for part in parts if isinstance(part, BaseException))]
        return found

    def overrides_suspension(self, error: BaseException | None) -> bool:
        """A waiting branch must not hide that the function of a concurrent step has failed."""
        failures = self._failures_in(error).items()
        return any(name not in self.final and not isinstance(each, ChildFailed) for name, each in failures)

    def judge(self, outcome: Outcome, error: BaseException | None) -> Outcome:
        """Turns the outcome into a rejection if every retry would end with the same error."""
        failures = self._failures_in(error)
        if error is None or not failures or not failures.keys() <= self.final | self.exhausted:
            return outcome
        name = min(failures)
        if name in self.final:
            why = (
                f"step {name} failed and the handler continued, so the failure is final; use `penstock workflow retry "
                "--from STEP` with the first step that the handler has undone"
            )
        else:
            why = f"step {name} has used up its attempts; use `penstock workflow retry` to run it again"
        rejection = Outcome(
            "reject",
            error_type=outcome.error_type or type(error).__qualname__,
            message=f"{outcome.message or message_of(error)} ({why})".lstrip(),
            detail=outcome.detail,
            surprise=outcome.surprise,
        )
        rejection.error, rejection.child_failed = error, outcome.child_failed
        return rejection
