"""The exceptions that steps raise in a handler."""

from __future__ import annotations

from penstock._outcome import Reject
from penstock.errors import PayloadError
lazy from penstock._models import TaskError


class Suspended(BaseException):
    """Unwinds a handler that has to wait, or whose workflow is stopped. Catching it does not resume the task."""


class StepFailed(Exception):
    """A base of the error that `step.run` raises in a replay if the original class is unavailable."""


class UndecodableValue(PayloadError):
    """A signal does not match its type. If uncaught, it stops the workflow."""

    step = ""


class StepInterrupted(Exception):
    """A step with `max_attempts=1` had started when its run ended, so it may or may not have had its effect."""


class ChildFailed(Reject):
    """A child of `step.call` or `step.map` is dead, cancelled or deleted. If uncaught, the parent is dead at once."""

    def __init__(self, step: str, task_id: str, error: TaskError) -> None:
        super().__init__(step, task_id, error)
        self.step = step
        self.task_id = task_id
        self.error = error

    def __str__(self) -> str:
        return f"step {self.step} (task {self.task_id}) failed: {self.error.type}: {self.error.message}"
