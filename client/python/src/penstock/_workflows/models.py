"""The state of a workflow. Fields have the names and meanings of proto/penstock/v1/workflow_service.proto."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal

from penstock import _payload
from penstock._models import RetriedStep, TaskError, TaskState
from penstock.errors import FailedPrecondition, PermissionDenied

When = Literal["success", "failure", "always"]


@dataclass(frozen=True)
class Signal[T]:
    """A signal that a handler has received."""

    value: T
    sender: str
    """The principal that sent it. Empty if the broker has no access file."""


@dataclass(frozen=True, kw_only=True, slots=True)
class ValueView:
    """The result of a step or the value of a signal."""

    extent: Literal["complete", "preview", "truncated", "not_retained", "withheld"]
    """How much of the value `data` contains. For a preview, `get_workflow(step=...)` returns all of it."""
    data: bytes
    content_type: str
    size: int
    """The size of the whole value, or 0 if it is unknown."""

    def decode(self, type: Any = Any) -> Any:
        """Decodes the value like a result. Raises an error unless it is complete."""
        if self.extent == "withheld":
            raise PermissionDenied("the value requires the read-payloads permission")
        if self.extent == "preview":
            raise FailedPrecondition("the value is only a preview; request its step to get all of it")
        if self.extent != "complete":
            raise FailedPrecondition("the broker has not retained the whole value")
        return _payload.decode(self.data, self.content_type, type, "value")


@dataclass(frozen=True, kw_only=True, slots=True)
class StepInfo:
    """The progress of one step."""

    name: str
    kind: Literal["run", "sleep", "signal", "call", "map", "callback", "select", "defer"]
    state: Literal["pending", "running", "completed", "failed", "skipped", "cancelled"]
    start_time: datetime | None
    end_time: datetime | None
    wake_time: datetime | None
    """When a sleep ends, or a wait for a signal times out."""
    depends_on: list[str]
    when: When | None
    allow_failure: bool
    task_id: str
    """The child of a call, or the first failed child of a fan-out."""
    type: str
    """The type of the children, or the name of the signal."""
    error: TaskError | None
    timed_out: bool
    sender: str
    children: int
    completed: int
    failed: int
    sealed: bool
    """Whether all children of a fan-out have been enqueued."""
    winner: str = ""
    """The case that ended a select."""
    attempts: int = 0
    """The failed attempts of a `run` step that has its own retry options."""
    handled: bool = False
    """Whether the handler has continued after the step's failure, which makes the failure final."""
    value: ValueView | None = None
    """With `include_values`: the result of a completed step, or its signal. None for a sleep, timeout or fan-out."""
    retrying: int = 0
    """The children that are being retried after a failure. 1 for a `run` step that is being retried."""
    last_failure: RetriedStep | None = None


@dataclass(frozen=True, kw_only=True, slots=True)
class UnreadSignal:
    """A signal that no step has received."""

    name: str
    sender: str
    send_time: datetime | None
    value: ValueView | None = None


@dataclass(frozen=True, kw_only=True, slots=True)
class WorkflowInfo:
    """The steps of a task."""

    steps: list[StepInfo]
    graph: bool
    """Whether the task is a graph, as opposed to a durable handler."""
    unread_signals: list[UnreadSignal]
    ending: TaskState | None
    """The state that the task will have once its children have ended, if that is already decided."""
