"""The part of a broker that `TestQueue` models: task states, due times, ordering, retries and deduplication."""

from __future__ import annotations

import datetime
import logging
import threading
from collections import defaultdict, deque
from collections.abc import Sequence
from itertools import islice
from typing import Any

from penstock._context import Context
from penstock._outcome import Outcome
from penstock._proto import task_pb2 as pb
from penstock._proto import task_service_pb2 as service_pb
from penstock._proto import worker_service_pb2 as worker_pb
from penstock._times import to_datetime
from penstock._worker.checkpoint import Checkpoint
from penstock.errors import FailedPrecondition, InvalidArgument, NotFound
from penstock.testing._steps import MemorySteps, NotModeled

_log = logging.getLogger("penstock.testing")

# The defaults of a broker without configuration.
_MAX_ATTEMPTS = 20
DEFAULT_PRIORITY = 5
_RUN_TIMEOUT = datetime.timedelta(minutes=30)
_PAYLOAD_BYTES_MAX = 1 << 20

_UniqueKey = tuple[str, str, str, str]
_Selector = service_pb.GetTaskRequest | service_pb.WaitTaskRequest | service_pb.WatchTaskRequest

Changes = deque[bytes]
"""The serialized WatchTaskResponses that one watcher has not read."""


class Store(MemorySteps):
    """Thread-safe. Also the `Reporter` of the contexts that it creates."""

    def __init__(self) -> None:
        super().__init__("TestQueue")
        self._lock = threading.RLock()
        self._offset = datetime.timedelta()
        self._available: dict[int, dict[str, pb.Task]] = defaultdict(dict)  # by priority
        self._lines: dict[tuple[str, str], dict[str, pb.Task]] = defaultdict(dict)  # by queue and FIFO key
        self._delayed: dict[str, datetime.timedelta] = {}  # the offset at which a task is due
        self._unique: dict[_UniqueKey, tuple[pb.Task, datetime.timedelta]] = {}  # with the offset of the enqueue
        self._successors: dict[_UniqueKey, pb.Task] = {}  # that wait for the holder of their unique key
        self._checkpoints: dict[str, Checkpoint] = {}
        self._uids: dict[str, str] = {}  # the task IDs of outbox rows
        self._deliveries = 0
        self._watchers: dict[str, list[Changes]] = {}

    # Only `advance` makes a task due, so that a slow machine does not change the result of a test.

    def _now(self) -> datetime.datetime:
        return datetime.datetime.now(datetime.UTC) + self._offset

    def advance(self, by: datetime.timedelta) -> None:
        with self._lock:
            if any(_expires(task.spec) for task in self._tasks.values() if not task.HasField("end_time")):
                raise NotModeled("expire_time, start_within and life_timeout when time advances")
            self._offset += by
            for task_id, due in sorted(self._delayed.items(), key=lambda item: item[1]):
                if due <= self._offset:
                    del self._delayed[task_id]
                    self._make_available(self._tasks[task_id])

    def _make_available(self, task: pb.Task) -> None:
        task.state = pb.TASK_STATE_AVAILABLE
        if self._successors.get(_unique_key(task.spec)) is not task:
            self._available[task.priority][task.task_id] = self._line(task)[task.task_id] = task

    def _line(self, task: pb.Task) -> dict[str, pb.Task]:
        """The tasks with the same FIFO key. Each keeps its place from when it is first due until it is finished."""
        return self._lines[task.spec.queue, task.spec.key]

    def _schedule(self, task: pb.Task, delay: datetime.timedelta) -> None:
        task.run_time.FromDatetime(self._now() + delay)
        if delay > datetime.timedelta():
            task.state = pb.TASK_STATE_RETRYABLE if task.attempts else pb.TASK_STATE_SCHEDULED
            self._delayed[task.task_id] = self._offset + delay
        else:
            self._delayed.pop(task.task_id, None)
            self._make_available(task)

    # Enqueueing.

    def add(self, specs: Sequence[pb.TaskSpec], uids: Sequence[str] = ()) -> list[service_pb.EnqueueResult]:
        for spec in specs:
            if spec.HasField("expire_time") and to_datetime(spec.expire_time) <= self._now():
                raise NotModeled("an expire_time in the past")
            if spec.HasField("signal"):
                raise NotModeled("signals")
            if len(spec.payload) > _PAYLOAD_BYTES_MAX:
                problem = f"has {len(spec.payload):,} bytes; a broker's default limit is 1 MiB"
                raise InvalidArgument(f"payload: {problem}; pass large data in files={{name: source}}", field="payload")
            self.files.claim(spec.files)
        with self._lock:
            results = [self._add(spec) for spec in specs]
            self._uids.update(zip(map(_plain_uid, uids), (result.task_id for result in results), strict=False))
        return results

    def _add(self, spec: pb.TaskSpec) -> service_pb.EnqueueResult:
        delay = to_datetime(spec.run_time) - self._now() if spec.HasField("run_time") else spec.delay.ToTimedelta()
        key, holder = _unique_key(spec), self._duplicate_of(spec)
        if holder is not None:
            debounce = spec.unique_key.conflict == pb.UNIQUE_CONFLICT_DEBOUNCE
            if not debounce and spec.unique_key.conflict != pb.UNIQUE_CONFLICT_REPLACE:
                return service_pb.EnqueueResult(task_id=holder.task_id, duplicate=True)
            if not (task := self._successors.get(key, holder)).attempts:
                self._replace(task, spec, delay if debounce else None)
                return service_pb.EnqueueResult(task_id=task.task_id, duplicate=True, replaced=True)
        task = pb.Task(task_id=f"{len(self._tasks) + 1:013}")
        task.create_time.FromDatetime(self._now())
        _set_spec(task, spec)
        self._tasks[task.task_id] = task
        if holder is not None and not holder.HasField("end_time"):
            self._successors[key] = task
        elif spec.unique_key.key:
            self._unique[key] = (task, self._offset)
        self._schedule(task, delay)
        result = service_pb.EnqueueResult(task_id=task.task_id)
        if spec.HasField("cache"):
            result.cache.status, result.cache.key = service_pb.CACHE_STATUS_MISS, spec.cache.key or task.task_id
        return result

    def _replace(self, task: pb.Task, spec: pb.TaskSpec, delay: datetime.timedelta | None) -> None:
        available, line = self._available[task.priority], self._line(task)
        spec.unique_key.CopyFrom(task.spec.unique_key)
        _set_spec(task, spec)
        if delay or available is not self._available[task.priority]:
            available.pop(task.task_id, None)
        if delay or line is not self._line(task):
            line.pop(task.task_id, None)
        if delay is not None:
            self._schedule(task, delay)
        elif task.state == pb.TASK_STATE_AVAILABLE:
            self._make_available(task)

    def _duplicate_of(self, spec: pb.TaskSpec) -> pb.Task | None:
        if _unique_key(spec) not in self._unique:
            return None
        task, enqueued = self._unique[_unique_key(spec)]
        if window := task.spec.unique_key.window.ToTimedelta():
            holds_key = self._offset < enqueued + window
        elif task.spec.unique_key.scope == pb.UNIQUE_SCOPE_WAITING:
            holds_key = not task.attempts
        else:
            holds_key = not task.HasField("end_time")
        return task if holds_key or _unique_key(spec) in self._successors else None

    # Reading.

    def tasks(self) -> list[pb.Task]:
        with self._lock:
            return list(self._tasks.values())

    def get(self, task_id: str) -> pb.Task:
        task_id = self._uids.get(_plain_uid(task_id), task_id)
        if task_id not in self._tasks:
            raise NotFound(f"this TestQueue has no task {task_id!r}")
        return self._tasks[task_id]

    def select(self, request: _Selector) -> pb.Task:
        if request.unique_key:
            return self._find(request)
        task = self.get(request.task_id)
        if request.type not in ("", task.spec.type):
            raise FailedPrecondition(f"task {task.task_id} has the type {task.spec.type!r}, not {request.type!r}")
        return task

    def _find(self, request: _Selector) -> pb.Task:
        """The newest task with a key is its successor, or else its latest holder."""
        with self._lock:
            found = [
                self._successors.get((queue, type_, group, key), task)
                for (queue, type_, group, key), (task, _) in self._unique.items()
                if (queue, key) == (request.queue, request.unique_key)
                and request.type in ("", type_)
                and (not request.HasField("group") or request.group == group)
            ]
        what = f"the unique key {request.unique_key!r} in the queue {request.queue!r}"
        if not found:
            raise NotFound(f"this TestQueue has no task with {what}")
        if len(found) > 1:
            raise FailedPrecondition(f"tasks of several types or groups have {what}; name the type and the group")
        return found[0]

    def watch(self, task: pb.Task) -> Changes:
        with self._lock:
            changes = deque([_snapshot(task)])
            self._watchers.setdefault(task.task_id, []).append(changes)
            return changes

    def _notify(self, task: pb.Task) -> None:
        for changes in self._watchers.get(task.task_id, ()):
            changes.append(_snapshot(task))

    def next_runnable(self, count: int = 1, type: str | None = None) -> list[pb.Task]:
        """Up to `count` tasks that can start now, most urgent first."""
        with self._lock:
            runnable = (
                task
                for priority in sorted(self._available, reverse=True)
                for task in self._available[priority].values()
                if type in (None, task.spec.type)
                and (not task.spec.key or next(iter(self._line(task))) == task.task_id)
            )
            return list(islice(runnable, count))

    def __len__(self) -> int:
        return len(self._tasks)

    # Running.

    def start(self, task: pb.Task) -> Context:
        with self._lock:
            self._deliveries += 1
            self._restart_output(task.task_id)
            self._restart_files(task.task_id)
            del self._available[task.priority][task.task_id]
            task.state = pb.TASK_STATE_RUNNING
            task.attempt += 1
            if task.task_id not in self._steps:
                task.ClearField("progress")
            task.attempts.add(number=task.attempt, worker="TestQueue").start_time.FromDatetime(self._now())
            delivery = worker_pb.Delivery(
                task_id=task.task_id,
                fencing_token=self._deliveries,
                attempt=task.attempt,
                has_steps=task.task_id in self._steps,
                first_step=self._first_step(task.task_id),
                max_attempts=task.max_attempts,
                create_time=task.create_time,
                spec=task.spec,
                run_timeout=task.run_timeout,
            )
            if task.task_id in self._checkpoints:
                self._checkpoints[task.task_id].fill(delivery)
            self._notify(task)
        return Context(delivery, self, task)

    def finish(self, task: pb.Task, outcome: Outcome) -> None:
        with self._lock:
            attempt = task.attempts[-1]
            attempt.end_time.FromDatetime(self._now())
            if outcome.kind == "done":
                attempt.outcome = pb.ATTEMPT_OUTCOME_COMPLETED
                task.result, task.result_content_type = outcome.result, outcome.content_type
                task.files.extend(self.files.outputs(task))
                self._end(task, pb.TASK_STATE_COMPLETED)
                self.add([_follow_up(task.spec, spec) for spec in outcome.tasks or ()])
            elif outcome.kind in ("retry", "reject"):
                self._fail(task, outcome)
            else:
                snoozed = outcome.kind == "snooze"
                attempt.outcome = pb.ATTEMPT_OUTCOME_SNOOZED if snoozed else pb.ATTEMPT_OUTCOME_RELEASED
                task.attempt -= 1
                self._schedule(task, datetime.timedelta(seconds=outcome.delay or 0))
            self._notify(task)

    def _fail(self, task: pb.Task, outcome: Outcome) -> None:
        attempt = task.attempts[-1]
        attempt.outcome = pb.ATTEMPT_OUTCOME_FAILED
        attempt.error.type = outcome.error_type
        attempt.error.message = outcome.message.encode(errors="replace").decode()
        attempt.error.detail = outcome.detail.encode(errors="replace").decode()
        if outcome.kind == "retry" and task.attempt < task.max_attempts:
            self._make_available(task)
        else:
            task.dead_reason = pb.DEAD_REASON_REJECTED if outcome.kind == "reject" else pb.DEAD_REASON_ATTEMPTS_USED_UP
            self._end(task, pb.TASK_STATE_DEAD)

    def _end(self, task: pb.Task, state: pb.TaskState) -> None:
        task.state = state
        task.end_time.FromDatetime(self._now())
        del self._line(task)[task.task_id]
        if (key := _unique_key(task.spec)) in self._successors and self._unique[key][0] is task:
            successor = self._successors.pop(key)
            self._unique[key] = (successor, self._offset)
            if successor.state == pb.TASK_STATE_AVAILABLE:
                self._make_available(successor)

    def progress(self, run: Any, percent: float, text: str) -> None:
        with self._lock:
            run.progress.percent, run.progress.text = min(percent, 100) if percent >= 0 else 0, text
            self._notify(run)

    def log(self, run: Any, line: str) -> None:
        _log.info("task=%s type=%s: %s", run.task_id, run.spec.type, line)

    def checkpoint(self, run: Any, checkpoint: Checkpoint) -> None:
        self._checkpoints[run.task_id], run.checkpoint = checkpoint, checkpoint.data
        self.outputs[run.task_id].keep_items()
        self.files.on_checkpoint(run.task_id)


def _snapshot(task: pb.Task) -> bytes:
    return service_pb.WatchTaskResponse(task=task).SerializeToString()


def _plain_uid(uid: str) -> str:
    return uid.lower().replace("-", "")


def _unique_key(spec: pb.TaskSpec) -> _UniqueKey:
    return spec.queue, spec.type or spec.workflow.name, spec.group, spec.unique_key.key


def _follow_up(parent: pb.TaskSpec, data: bytes) -> pb.TaskSpec:
    spec = pb.TaskSpec.FromString(data)
    spec.group = spec.group or parent.group
    if not spec.tags:
        spec.tags.extend(parent.tags)
    return spec


def _set_spec(task: pb.Task, spec: pb.TaskSpec) -> None:
    task.spec.CopyFrom(spec)
    if spec.HasField("workflow"):
        task.spec.type, task.is_workflow = spec.workflow.name, True
    task.priority = spec.priority if spec.HasField("priority") else DEFAULT_PRIORITY
    task.max_attempts = spec.retry_policy.max_attempts or _MAX_ATTEMPTS
    task.run_timeout.FromTimedelta(spec.run_timeout.ToTimedelta() or _RUN_TIMEOUT)


def _expires(spec: pb.TaskSpec) -> bool:
    return spec.HasField("expire_time") or spec.HasField("start_within") or spec.HasField("life_timeout")
