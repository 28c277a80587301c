"""Penstock for Python: a client that enqueues tasks, and a worker that runs them."""

from pkgutil import extend_path

from penstock import _preload  # noqa: F401 (registers a fork hook)

# Stubs that users generate from proto/ are penstock.v1, in a folder of theirs.
__path__ = extend_path(__path__, __name__)

lazy from penstock import errors
lazy from penstock._admin.admin import Part, ScheduleSettings, Times
lazy from penstock._admin.admin_async import AsyncBulk, AsyncQueues, AsyncSchedules, AsyncThrottles
lazy from penstock._admin.admin_client import Bulk, Queues, Schedules, Throttles
lazy from penstock._admin_models import (
    Backoff,
    BulkAction,
    BulkJob,
    BulkJobState,
    CacheStats,
    CatchUp,
    CircuitBreaker,
    EventSettings,
    EventSettingsChange,
    Finding,
    HeldKey,
    Overlap,
    Queue,
    QueueChange,
    QueuePause,
    QueueSettings,
    QueueStats,
    ReleaseStats,
    RetryPolicy,
    RetryPolicyChange,
    Schedule,
    ScheduleRun,
    ScheduleTimes,
    StateCount,
    Throttle,
    ThrottleMeter,
    ThrottlePer,
    ThrottleRate,
    ThrottleSettings,
)
lazy from penstock._cache.models import CacheLookup, Fetched
lazy from penstock._cache.policy import CachePolicy
lazy from penstock._codecs.resolve import register_codec
lazy from penstock._context import Context
lazy from penstock._current import TaskLogFilter, current_task
lazy from penstock._dead_events import DeadEvent
lazy from penstock._files.models import Destination, File, FileLink, FileSource, Readable, StoredFile, Upload, Writable
lazy from penstock._files.readers import AsyncFileReader, FileReader
lazy from penstock._handlers.registry import Handlers
lazy from penstock._health import Health
lazy from penstock._hooks import Failure
lazy from penstock._models import (
    Attempt,
    AttemptOutcome,
    Changed,
    DeadReason,
    Deletion,
    Explanation,
    FinishedTask,
    LogLine,
    Page,
    Progress,
    QueuePosition,
    RelatedTasks,
    ResultLink,
    RetriedStep,
    TaskError,
    TaskInfo,
    TaskLog,
    TaskParent,
    TaskState,
    TimeEstimate,
    Update,
    WaitReason,
    WorkflowStop,
)
lazy from penstock._new_task import NewTask
lazy from penstock._options import CallOptions, EnqueueOptions
lazy from penstock._outcome import Cancelled, Reject, Release, Result, Retry, Snooze
lazy from penstock._output.models import OutputEnd, OutputEvent, OutputItem, OutputRestart, StreamLink
lazy from penstock._output.reader import AsyncOutputStream, OutputStream
lazy from penstock._producer.async_client import AsyncClient
lazy from penstock._producer.client import Client
lazy from penstock._producer.defaults import default_client
lazy from penstock._producer.operations import FinishedState, TaskChange, TaskFilter
lazy from penstock._producer.outgoing import on_enqueue
lazy from penstock._proto._built import __version__
lazy from penstock._rpc.async_stream import AsyncStream
lazy from penstock._rpc.connection import Endpoint
lazy from penstock._rpc.streams import Stream
lazy from penstock._spool.directory import SpoolStatus
lazy from penstock._task import Task
lazy from penstock._task_id import AsyncTaskId, TaskId
lazy from penstock._times import Seconds
lazy from penstock._tls import Tls
lazy from penstock._transactional.enqueue import aenqueue_all_in, aenqueue_in, enqueue_all_in, enqueue_in
lazy from penstock._transactional.row import OutboxRow, outbox_row
lazy from penstock._warnings import ignore_warning
lazy from penstock._worker.worker import Worker
lazy from penstock._worker.worker_core import CancelReason
lazy from penstock._workflows.builder import Workflow
lazy from penstock._workflows.exceptions import ChildFailed, StepFailed, StepInterrupted, Suspended
lazy from penstock._workflows.graph import Step, StepOptions
lazy from penstock._workflows.models import Signal, StepInfo, UnreadSignal, ValueView, WorkflowInfo
lazy from penstock._workflows.results import AsyncMapResults, MapResults
lazy from penstock._workflows.selection import After, OnSignal, Selected
lazy from penstock._workflows.steps import AsyncSteps, Steps
lazy from penstock.errors import Error

__all__ = [
    "After",
    "AsyncBulk",
    "AsyncClient",
    "AsyncFileReader",
    "AsyncMapResults",
    "AsyncOutputStream",
    "AsyncQueues",
    "AsyncSchedules",
    "AsyncSteps",
    "AsyncStream",
    "AsyncTaskId",
    "AsyncThrottles",
    "Attempt",
    "AttemptOutcome",
    "Backoff",
    "Bulk",
    "BulkAction",
    "BulkJob",
    "BulkJobState",
    "CacheLookup",
    "CachePolicy",
    "CacheStats",
    "CallOptions",
    "CancelReason",
    "Cancelled",
    "CatchUp",
    "Changed",
    "ChildFailed",
    "CircuitBreaker",
    "Client",
    "Context",
    "DeadEvent",
    "DeadReason",
    "Deletion",
    "Destination",
    "Endpoint",
    "EnqueueOptions",
    "Error",
    "EventSettings",
    "EventSettingsChange",
    "Explanation",
    "Failure",
    "Fetched",
    "File",
    "FileLink",
    "FileReader",
    "FileSource",
    "Finding",
    "FinishedState",
    "FinishedTask",
    "Handlers",
    "Health",
    "HeldKey",
    "LogLine",
    "MapResults",
    "NewTask",
    "OnSignal",
    "OutboxRow",
    "OutputEnd",
    "OutputEvent",
    "OutputItem",
    "OutputRestart",
    "OutputStream",
    "Overlap",
    "Page",
    "Part",
    "Progress",
    "Queue",
    "QueueChange",
    "QueuePause",
    "QueuePosition",
    "QueueSettings",
    "QueueStats",
    "Queues",
    "Readable",
    "Reject",
    "RelatedTasks",
    "Release",
    "ReleaseStats",
    "Result",
    "ResultLink",
    "RetriedStep",
    "Retry",
    "RetryPolicy",
    "RetryPolicyChange",
    "Schedule",
    "ScheduleRun",
    "ScheduleSettings",
    "ScheduleTimes",
    "Schedules",
    "Seconds",
    "Selected",
    "Signal",
    "Snooze",
    "SpoolStatus",
    "StateCount",
    "Step",
    "StepFailed",
    "StepInfo",
    "StepInterrupted",
    "StepOptions",
    "Steps",
    "StoredFile",
    "Stream",
    "StreamLink",
    "Suspended",
    "Task",
    "TaskChange",
    "TaskError",
    "TaskFilter",
    "TaskId",
    "TaskInfo",
    "TaskLog",
    "TaskLogFilter",
    "TaskParent",
    "TaskState",
    "Throttle",
    "ThrottleMeter",
    "ThrottlePer",
    "ThrottleRate",
    "ThrottleSettings",
    "Throttles",
    "TimeEstimate",
    "Times",
    "Tls",
    "UnreadSignal",
    "Update",
    "Upload",
    "ValueView",
    "WaitReason",
    "Worker",
    "Workflow",
    "WorkflowInfo",
    "WorkflowStop",
    "Writable",
    "__version__",
    "aenqueue_all_in",
    "aenqueue_in",
    "current_task",
    "default_client",
    "enqueue_all_in",
    "enqueue_in",
    "errors",
    "ignore_warning",
    "on_enqueue",
    "outbox_row",
    "register_codec",
]
