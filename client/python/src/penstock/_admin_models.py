"""Queues, schedules, throttles and bulk jobs. Fields have the names and meanings of proto/penstock/v1/*_service.proto."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Literal, TypedDict

from penstock._models import RelatedTasks, TaskState, TimeEstimate
from penstock._times import Seconds

Backoff = Literal["exponential", "linear", "fixed"]
CatchUp = Literal["none", "one", "all"]
Overlap = Literal["allow", "skip", "cancel_previous"]
ThrottlePer = Literal["all", "queue", "type", "group", "key"]
BulkAction = Literal["cancel", "retry", "delete", "rerun", "set_release"]
BulkJobState = Literal["running", "done", "stopped", "failed"]


class RetryPolicy(TypedDict, total=False):
    """How failed attempts are repeated: docs/guides/retries.md."""

    max_attempts: int
    initial_backoff: Seconds
    multiplier: float
    max_backoff: Seconds
    jitter: float
    backoff: Backoff


class EventSettings(TypedDict, total=False):
    """Enqueues a CloudEvent in `queue` whenever a task finishes: docs/guides/events.md."""

    queue: str
    states: list[Literal["completed", "cancelled", "dead"]]
    """Default: all three."""
    include_result: bool


class QueueSettings(TypedDict, total=False):
    """What a queue does where its tasks say nothing else, and when it is full: docs/guides/queues.md."""

    durability: Literal["sync", "relaxed"]
    retry_policy: RetryPolicy
    result_retention: Seconds
    cancelled_retention: Seconds
    dead_retention: Seconds
    late_threshold: Seconds
    run_timeout: Seconds
    dead_key_policy: Literal["release", "block"]
    group_weights: Mapping[str, float]
    max_waiting: int
    max_waiting_bytes: int
    max_stored_bytes: int
    max_retention: Seconds
    overflow_policy: Literal["reject", "drop_oldest"]
    keep_input: bool
    max_crashes: int
    dead_letter_queue: str
    events: EventSettings | None


class RetryPolicyChange(TypedDict, total=False):
    """The fields of a `RetryPolicy` to change. None resets one."""

    max_attempts: int | None
    initial_backoff: Seconds | None
    multiplier: float | None
    max_backoff: Seconds | None
    jitter: float | None
    backoff: Backoff | None


class EventSettingsChange(TypedDict, total=False):
    """The fields of `EventSettings` to change. None resets one."""

    queue: str
    states: list[Literal["completed", "cancelled", "dead"]] | None
    include_result: bool | None


class QueueChange(TypedDict, total=False):
    """The `QueueSettings` to change. None resets a setting to the broker's default."""

    durability: Literal["sync", "relaxed"] | None
    retry_policy: RetryPolicyChange | RetryPolicy | None
    result_retention: Seconds | None
    cancelled_retention: Seconds | None
    dead_retention: Seconds | None
    late_threshold: Seconds | None
    run_timeout: Seconds | None
    dead_key_policy: Literal["release", "block"] | None
    group_weights: Mapping[str, float | None] | None
    """Groups that are not named keep their weights. None removes a weight, and `{}` removes all."""
    max_waiting: int | None
    max_waiting_bytes: int | None
    max_stored_bytes: int | None
    max_retention: Seconds | None
    overflow_policy: Literal["reject", "drop_oldest"] | None
    keep_input: bool | None
    max_crashes: int | None
    dead_letter_queue: str | None
    events: EventSettingsChange | EventSettings | None
    """None turns events off."""


@dataclass(frozen=True, kw_only=True, slots=True)
class QueuePause:
    """A queue, or a part of it, of which no task is handed out."""

    type: str
    group: str
    key: str
    end_time: datetime | None
    cooled: bool


@dataclass(frozen=True, kw_only=True, slots=True)
class CacheStats:
    """The use of a queue's result cache since the broker started or became the leader."""

    hits: int
    stale: int
    joined: int
    misses: int
    invalidations: int


@dataclass(frozen=True, kw_only=True, slots=True)
class ReleaseStats:
    """The unfinished tasks of a queue that are pinned to a release, and that release's workers."""

    release: str
    tasks: int
    workers: int


@dataclass(frozen=True, kw_only=True, slots=True)
class QueueStats:
    """How many tasks a queue has, and had since it was created."""

    scheduled: int
    available: int
    running: int
    retryable: int
    dead: int
    enqueued_total: int
    completed_total: int
    failed_total: int
    cancelled_total: int
    dead_total: int
    oldest_age: timedelta | None
    enqueue_rate: float
    finish_rate: float
    unhandled_types: list[str]
    waiting_bytes: int
    suspects: int = 0
    """Waiting or running tasks that are suspected of crashing workers."""
    blocked: int = 0
    """Workflows that are waiting for children, a sleep or a signal."""
    cache: CacheStats | None = None
    drained_in: TimeEstimate | None
    stored_bytes: int = 0
    """The size of unfinished and retained tasks, including results, logs and steps."""
    stored_bytes_incomplete: bool = False
    """Whether the broker is still counting older tasks."""
    dead_lettered: int = 0
    """The available tasks that came from `Queue.dead_letter_sources`."""
    dead_letters_unhandled: bool = False
    releases: list[ReleaseStats] = field(default_factory=list)
    stopped: int = 0
    """Workflows with a `TaskInfo.stop`."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Finding:
    """A current condition that an operator should know about: docs/reference/findings.md."""

    code: str
    severity: Literal["problem", "notice"]
    subject: str
    type: str
    """The task type, if the finding concerns only one."""
    cause: str
    command: str
    """The command to run next."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Queue:
    """A queue with its settings in force."""

    name: str
    settings: QueueSettings
    paused: bool
    draining: bool
    create_time: datetime | None
    stats: QueueStats
    pauses: list[QueuePause]
    dead_letter_sources: list[str] = field(default_factory=list)
    """The queues that have this one as their `dead_letter_queue`."""
    chosen_settings: list[str] = field(default_factory=list)
    """The settings that were set for this queue, such as "retry_policy.max_attempts". The others follow the broker."""
    findings: list[Finding] = field(default_factory=list)
    """What `penstock status` reports about this queue."""


@dataclass(frozen=True, kw_only=True, slots=True)
class HeldKey:
    """A FIFO key that a task holds, which the key's other tasks wait for."""

    key: str
    task_id: str
    state: TaskState
    run_time: datetime | None
    waiting: int


@dataclass(frozen=True, kw_only=True, slots=True)
class ScheduleTimes:
    """When a schedule has ticks: by `cron` or by `interval`."""

    cron: str
    interval: timedelta | None
    time_zone: str
    start_time: datetime | None
    end_time: datetime | None


@dataclass(frozen=True, kw_only=True, slots=True)
class ScheduleRun:
    """A task that a schedule has enqueued, and its outcome so far."""

    task_id: str
    tick_time: datetime | None
    state: TaskState
    failed_attempts: int
    error: str
    """The start of the last error. Empty once the task has completed."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Schedule:
    """When which task is made, and what came of it: docs/guides/schedules.md."""

    name: str
    times: ScheduleTimes
    catch_up: CatchUp | None
    overlap: Overlap | None
    start_within: timedelta | None
    note: str
    paused: bool
    create_time: datetime | None
    update_time: datetime | None
    next_times: list[datetime]
    last_tick_time: datetime | None
    last_task_id: str
    fired_total: int
    skipped_total: int
    missed_total: int
    failed_total: int
    error: str
    error_time: datetime | None
    suspended: bool = False
    """It does not fire, because the workers that declared it were replaced by workers that do not."""
    runs: list[ScheduleRun] = field(default_factory=list)
    """The most recent runs, newest first."""
    failed_runs: int = 0
    """The runs that have failed since the last success or pause."""
    last_run_error: str = ""
    declared_by: str = ""
    """A connected worker whose code declares the schedule, which therefore cannot be updated or deleted."""


class ThrottleRate(TypedDict, total=False):
    """At most `tasks` units start in any period. With `burst`, that many may start at once after an idle time."""

    tasks: int
    period: Seconds
    burst: int


class CircuitBreaker(TypedDict, total=False):
    """Stops dispatch while too many attempts fail: docs/guides/throttles.md. `{}` selects all defaults."""

    failure_percent: int
    window: int
    """A number of attempts."""
    open_for: Seconds
    max_open_for: Seconds
    error_types: list[str]


class ThrottleSettings(TypedDict, total=False):
    """What a throttle counts, and how much of it may run: docs/guides/throttles.md."""

    queues: Iterable[str] | None
    types: Iterable[str] | None
    groups: Iterable[str] | None
    keys: Iterable[str] | None
    per: ThrottlePer
    max_running: int | None
    rate: ThrottleRate | None
    circuit_breaker: CircuitBreaker | None
    note: str
    unit: str | None
    """Counts this named cost of each task, such as "tokens", instead of its numeric cost."""


@dataclass(frozen=True, kw_only=True, slots=True)
class ThrottleMeter:
    """What a throttle counts apart."""

    scope: str
    running: int
    available: int
    state: Literal["open", "full", "rate", "cooled"]
    open_time: datetime | None
    waiting: int
    circuit: Literal["closed", "open", "half_open"] | None = None
    failures: int = 0
    """The failed attempts in the window of a closed circuit."""
    throttled_tasks: int = 0


@dataclass(frozen=True, kw_only=True, slots=True)
class Throttle:
    """A throttle and what it counts now."""

    name: str
    queues: list[str]
    types: list[str]
    groups: list[str]
    keys: list[str]
    per: ThrottlePer | None
    max_running: int | None
    rate: ThrottleRate | None
    note: str
    create_time: datetime | None
    update_time: datetime | None
    running: int
    waiting_meters: int
    meters: list[ThrottleMeter]
    more_meters: bool
    circuit_breaker: CircuitBreaker | None = None
    open_circuits: int = 0
    """The circuits that are open or half-open."""
    unit: str = ""
    throttled_tasks: int = 0
    """The available tasks that it holds back. Lists omit it."""
    more_throttled_tasks: bool = False
    """Whether those counts are lower bounds."""


@dataclass(frozen=True, kw_only=True, slots=True)
class StateCount:
    """The number of tasks in one state."""

    state: TaskState
    count: int


@dataclass(frozen=True, kw_only=True, slots=True)
class BulkJob:
    """A job that changes many tasks, and how far it is: docs/operations/bulk.md."""

    job_id: str
    state: BulkJobState
    create_time: datetime | None
    end_time: datetime | None
    seen: int
    matched: int
    changed: int
    skipped: int
    error: str
    compensated_workflow_ids: list[str] = field(default_factory=list, hash=False)
    """The first 100 workflows that a retry has skipped, because their compensation has run."""
    warnings: list[str] = field(default_factory=list, hash=False)
    related: RelatedTasks | None = None
    """For a deletion that includes completed tasks: their children and events."""
    running: int = 0
    """For such a deletion: the matching tasks that stay because they are running."""
    superseded: int = 0
    """The skipped tasks that were not redriven because a newer task has their unique key."""
    expired: int = 0
    """The skipped tasks that were not redriven because they have expired."""
    not_due: int | None = None
    """For a retry without states: the scheduled and snoozed tasks that it has left waiting."""
    asked_to_stop: int = 0
    """The changed tasks that were running, so that a cancellation only asked them to stop."""
    without_input: int = 0
    """The tasks that cannot be rerun because their input was not kept."""
    matched_states: list[StateCount] = field(default_factory=list, hash=False)
    """For a dry run: the matched tasks by state."""
