"""What the broker tells of tasks. Fields have the names and meanings of proto/penstock/v1/task.proto."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Literal

from penstock import _payload
from penstock._files.models import File
from penstock.errors import PermissionDenied

TaskState = Literal["scheduled", "blocked", "available", "running", "retryable", "completed", "cancelled", "dead"]
DeadReason = Literal["attempts_used_up", "rejected", "expired", "dropped", "timed_out", "quarantined", "child_failed"]
AttemptOutcome = Literal["completed", "failed", "snoozed", "released", "lost", "cancelled", "stopped"]
StopReason = Literal["mismatch", "invalid_step"]


def _at(source: str) -> Any:
    """A field that has another place in the API's message."""
    return field(metadata={"source": source})


@dataclass(frozen=True, kw_only=True, slots=True)
class TaskError:
    """Why an attempt failed."""

    type: str
    message: str
    detail: str


@dataclass(frozen=True, kw_only=True, slots=True)
class Attempt:
    """One run of a task."""

    number: int
    worker: str
    start_time: datetime | None
    end_time: datetime | None
    outcome: AttemptOutcome | None
    """None while it runs."""
    error: TaskError | None


@dataclass(frozen=True, kw_only=True, slots=True)
class Progress:
    """The last report of a task's running attempt, or else of its last attempt."""

    percent: float
    text: str
    update_time: datetime | None
    remaining: timedelta | None
    """How long the rest will take if it goes on as it went."""


@dataclass(frozen=True, kw_only=True, slots=True)
class TaskParent:
    """The position of a child in its workflow."""

    task_id: str
    step: str
    index: int | None
    """The position in a fan-out, from 0. None if the step has a single task."""


@dataclass(frozen=True, kw_only=True, slots=True)
class WorkflowStop:
    """Why a worker's code cannot continue a durable handler."""

    reason: StopReason
    step: str
    message: str
    time: datetime | None


@dataclass(frozen=True, kw_only=True, slots=True)
class RetriedStep:
    """A failed attempt of a workflow's step, or of one of the step's children."""

    step: str
    task_id: str
    """The child. Empty if the step ran inside the handler."""
    error: TaskError | None


@dataclass(frozen=True, kw_only=True, slots=True)
class TaskInfo:
    """A task's whole story."""

    id: str = _at("task_id")
    state: TaskState
    queue: str = _at("spec.queue")
    type: str = _at("spec.type")
    payload: bytes = _at("spec.payload")
    """Only if it was asked for and is still kept. A completed or cancelled task keeps it only with keep_input."""
    content_type: str = _at("spec.content_type")
    headers: dict[str, str] = _at("spec.headers")
    tags: list[str] = _at("spec.tags")
    key: str = _at("spec.key")
    group: str = _at("spec.group")
    priority: int | None
    create_time: datetime | None
    run_time: datetime | None
    """When it, or its next attempt, is or was due."""
    end_time: datetime | None
    forget_time: datetime | None
    """When the broker forgets it; once finished."""
    attempt: int
    """Attempts begun so far."""
    max_attempts: int
    attempts: list[Attempt]
    """Oldest first."""
    run_timeout: timedelta | None
    progress: Progress | None
    checkpoint: bytes
    worker: str
    result: bytes
    """What its handler returned, as bytes; `value()` reads them."""
    result_content_type: str
    dead_reason: DeadReason | None
    cancel_requested: bool
    cancel_reason: str
    waiting_reason: str
    stuck: bool
    revision: int
    input_kept: bool
    withheld: bool
    """Payload, headers, checkpoint and result are left out, for the client lacks the right read-payloads."""
    lost_runs: int = 0
    """Consecutive deliveries that were lost with their worker."""
    crashes: int = 0
    """How many of the lost runs count towards the queue's `max_crashes`."""
    parent: TaskParent | None = field(default=None, metadata={"source": "spec.parent"})
    is_workflow: bool = False
    """Whether the task is a graph, or has durable steps or signals. `Client.get_workflow` shows them."""
    unique_key: str = field(default="", metadata={"source": "spec.unique_key.key"})
    workflow_start_time: datetime | None = None
    current_step: str = ""
    """The step that a workflow is running or waiting for, or else the step that failed. Empty between steps."""
    previous_step: str = ""
    """Without a `current_step`: the step that ended last."""
    dead_letter_source: str = ""
    """The queue from which the task was dead-lettered."""
    cost: int | None = field(default=None, metadata={"source": "spec.cost"})
    named_costs: dict[str, int] = field(default_factory=dict, metadata={"source": "spec.named_costs"})
    output_entries: int = 0
    """The number of items and restart markers in the task's output stream."""
    superseded_by: str = ""
    """For a dead or dead-lettered task: the newer task with its unique key. A superseded task cannot be redriven."""
    release: str = ""
    """The release to which a durable handler is pinned."""
    stop: WorkflowStop | None = None
    files: list[File] = field(default_factory=list)
    """The output files of a completed task."""
    input_files: list[File] = field(default_factory=list, metadata={"source": "spec.files"})
    snoozed: bool = False
    """Whether the task is retryable because its handler snoozed it."""
    failing_step: RetriedStep | None = None
    """The first step of a workflow that is being retried after a failure."""
    _listed_error: TaskError | None = field(default=None, repr=False, metadata={"source": "last_error"})

    @property
    def finished(self) -> bool:
        return self.state in ("completed", "cancelled", "dead")

    @property
    def error(self) -> TaskError | None:
        """Of the last attempt that has one. In a list, it has no detail and at most 1 KiB of the message."""
        return next(
            (attempt.error for attempt in reversed(self.attempts) if attempt.error is not None), self._listed_error
        )

    def value(self, type: Any = Any) -> Any:
        """The result as the handler returned it, or as a type says. Raises `errors.PermissionDenied` if it is withheld."""
        if self.withheld:
            raise PermissionDenied(f"the result of task {self.id} requires the read-payloads permission for its queue")
        return _payload.decode_result(self.id, self.result, self.result_content_type, type)


@dataclass(frozen=True, kw_only=True, slots=True)
class ResultLink:
    """Where anybody may read a result, and until when."""

    url: str
    expire_time: datetime


@dataclass(frozen=True, kw_only=True, slots=True)
class FinishedTask:
    """What a subscription tells of a task."""

    id: str = _at("task_id")
    state: TaskState
    type: str
    attempt: int
    time: datetime | None
    dead_reason: DeadReason | None


@dataclass(frozen=True, kw_only=True, slots=True)
class Update:
    """What a subscription tells at a time."""

    tasks: list[FinishedTask]
    missed: int
    """Tasks that were dropped because the reader was too slow."""
    gap: bool
    """The broker was away: tasks that finished meanwhile are missing."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Changed:
    """What became of a task that was updated."""

    revision: int
    run_time: datetime | None


@dataclass(frozen=True, kw_only=True, slots=True)
class LogLine:
    """A line that a handler logged."""

    time: datetime | None
    attempt: int
    text: str


@dataclass(frozen=True, kw_only=True, slots=True)
class TaskLog:
    """Oldest first."""

    lines: list[LogLine]
    last_position: int
    """`client.log(task, after=last_position)` has what came later."""
    truncated: bool


@dataclass(frozen=True, kw_only=True, slots=True)
class TimeEstimate:
    """Most likely `expected`, and in eight to nine cases of ten from `low` to `high`."""

    expected: timedelta
    low: timedelta
    high: timedelta


@dataclass(frozen=True, kw_only=True, slots=True)
class QueuePosition:
    """Tasks that run before it."""

    expected: int
    low: int
    high: int


@dataclass(frozen=True, kw_only=True, slots=True)
class WaitReason:
    """One thing that keeps a task from running."""

    code: str
    text: str
    task_ids: list[str]
    throttle: str
    end_time: datetime | None


@dataclass(frozen=True, kw_only=True, slots=True)
class Explanation:
    """Why a task does not run. No reasons: it has started, is finished or is next in line."""

    state: TaskState
    reasons: list[WaitReason]
    position: QueuePosition | None
    starts_in: TimeEstimate | None
    cache: str = ""
    """For an unfinished task with the option `cache`: whether its result will be cached."""
    task_id: str = ""


@dataclass(frozen=True, kw_only=True, slots=True)
class RelatedTasks:
    """What a deletion did with children, at any depth, and events."""

    deleted: int
    pending: int
    """These are still running. The broker deletes them when they end."""
    kept: int
    """These stay. A warning gives the reason."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Deletion:
    """The outcome of a deletion or its dry run. After a lost response, it counts only what the retry found."""

    deleted: int
    related: RelatedTasks
    warnings: list[str]


@dataclass(frozen=True, slots=True)
class Page[T]:
    """A part of a list."""

    items: list[T]
    next_token: str
    """Names the next page. Empty: this is the last."""
