"""Decides which failures a handler has acted on, and what it means if the handler ends with one."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable
from typing import NamedTuple

from penstock._outcome import Outcome
from penstock._workflows.branches import Task
from penstock._workflows.call import Call
from penstock._workflows.error_capture import message_of
from penstock._workflows.exceptions import ChildFailed


class _Failure(NamedTuple):
    """A failure that the handler has received."""

    sequence: int
    branch: object

    def was_caught(self, unwinding: Container[object]) -> bool:
        """Follows the error from task to task. One in `unwinding` may still be on its way to raise it."""
        holder, passed = self.branch, set()
        while isinstance(holder, Task) and holder.has_failed and holder not in passed:
            passed.add(holder)
            holder = holder.reader
        return holder is not None and holder not in unwinding


class Finality:
    def __init__(self) -> None:
        self._undecided: dict[str, _Failure] = {}
        self._abandoned: dict[str, set[str]] = {}  # with the failures that may have caused the cancellation
        self._raised: dict[int, tuple[str, BaseException]] = {}
        self._unreported: set[str] = set()
        self.final: set[str] = set()
        self.exhausted: set[str] = set()

    def on_delivered(self, call: Call, sequence: int) -> None:
        self._undecided[call.name] = _Failure(sequence, call.branch)

    def on_raised(self, name: str, error: BaseException) -> None:
        self._raised[id(error)] = name, error

    def on_abandoned(self, name: str) -> None:
        self._abandoned[name] = set(self._undecided)

    def on_starting(self, call: Call, unwinding: Container[object]) -> None:
        # A failure can lead to a step unread, as by releasing a semaphore or by cancelling a task that then cleans up.
        self._decide(
            lambda failure: (
                failure.sequence == call.origin.after_sequence
                or call.cancellations > 0
                or failure.was_caught(unwinding)
            )
        )

    def on_waiting(self, unwinding: Container[object]) -> None:
        self._decide(lambda failure: failure.was_caught(unwinding))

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

    def is_from_step(self, error: object) -> bool:
        return isinstance(error, BaseException) and bool(self._failures_in(error))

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
