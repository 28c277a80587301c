"""Waits for tasks to end, for any number of callers.

A broker takes so many calls on a connection, and the next would wait for one of them to end, be it an enqueue. So waits
that are many have connections of their own.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable, Iterator
from typing import Any

from penstock._clock import monotonic
from penstock._convert import read
from penstock._payload import decode_result
from penstock._proto import task_pb2 as task_pb
from penstock._proto import task_service_pb2 as pb
from penstock._rpc.calls import Call, Calls, Method
from penstock._rpc.connection import Connection
from penstock._times import Seconds
from penstock.errors import DeadlineExceeded, Error, TaskCancelled, TaskDead
lazy from penstock import _models as models

WAIT = Method("TaskService/WaitTask", pb.WaitTaskResponse)
# One call lasts at most this long; then it is made again.
PIECE = 600.0
# What the broker has for its answer when the time is up.
_ANSWER = 5.0
_WAITS_PER_CONNECTION = 500


class Waits:
    def __init__(self, calls: Calls, connect: Callable[[], Connection]) -> None:
        self._calls = [calls]
        self._connect = connect
        self._lock = threading.RLock()  # the garbage collector may release the connection of a stream
        self._counts = [0]

    def _begin(self) -> int:
        """The connection to wait on."""
        with self._lock:
            index = next(
                (i for i, count in enumerate(self._counts) if count < _WAITS_PER_CONNECTION), len(self._counts)
            )
            if index == len(self._counts):
                self._calls.append(Calls(self._connect(), fail_fast=self._calls[0].fail_fast))
                self._counts.append(0)
            self._counts[index] += 1
            return index

    def _end(self, index: int) -> None:
        with self._lock:
            self._counts[index] -= 1

    def reserve(self) -> tuple[Connection, Callable[[], None]]:
        """Reserves room for one other long call. Call the returned function once, when it has ended."""
        index = self._begin()
        return self._calls[index].connection, lambda: self._end(index)

    @contextlib.contextmanager
    def reserved_calls(self) -> Iterator[Calls]:
        """Reserves room for one long unary call at a time."""
        index = self._begin()
        try:
            yield self._calls[index]
        finally:
            self._end(index)

    def ask(self, task: str, task_type: str, deadline: float, until_failure: bool) -> task_pb.Task:
        """The task when it is finished or the deadline has passed, or with `until_failure` after a failed attempt."""
        index = self._begin()
        try:
            while True:
                request, until = _piece(task, task_type, deadline, until_failure)
                answer = self._calls[index].ask(WAIT, request, until)
                if _is_over(answer, deadline, until_failure):
                    return answer.task
        finally:
            self._end(index)

    def start(
        self, task: str, task_type: str, deadline: float, until_failure: bool, done: Callable[[Any], None]
    ) -> Wait:
        """The same for a callback, which may also get an Error."""
        index = self._begin()

        def ended(answer: Any) -> None:
            self._end(index)
            done(answer)

        wait = Wait(self._calls[index], task, task_type, deadline, until_failure, ended)
        wait.send()
        return wait

    def close(self) -> None:
        for calls in self._calls:
            calls.connection.close()


def _is_over(answer: pb.WaitTaskResponse, deadline: float, until_failure: bool) -> bool:
    if answer.finished or monotonic() >= deadline:
        return True
    return until_failure and any(each.outcome == task_pb.ATTEMPT_OUTCOME_FAILED for each in answer.task.attempts)


def call_timeout(deadline: float) -> float:
    """The time for a call that is part of a wait. Even a wait of 0 s needs a response."""
    return max(deadline - monotonic(), 0.0) + _ANSWER


def _piece(task: str, task_type: str, deadline: float, until_failure: bool) -> tuple[bytes, float]:
    """The next call of a wait, and its own deadline."""
    now = monotonic()
    seconds = min(max(deadline - now, 0.0), PIECE)
    request = pb.WaitTaskRequest(task_id=task, type=task_type, until_failure=until_failure)
    request.timeout.seconds, request.timeout.nanos = int(seconds), int(seconds % 1 * 1e9)
    return request.SerializeToString(), now + seconds + _ANSWER


class Wait:
    __slots__ = ("_call", "_calls", "_deadline", "_done", "_task", "_task_type", "_until_failure")

    def __init__(
        self, calls: Calls, task: str, task_type: str, deadline: float, until_failure: bool, done: Callable[[Any], None]
    ) -> None:
        self._calls = calls
        self._task = task
        self._task_type = task_type
        self._deadline = deadline
        self._until_failure = until_failure
        self._done = done
        self._call: Call | None = None

    def send(self) -> None:
        request, until = _piece(self._task, self._task_type, self._deadline, self._until_failure)
        self._call = self._calls.start(WAIT, request, until, self._answered)

    def _answered(self, answer: Any) -> None:
        self._call = None
        if isinstance(answer, Error):
            self._done(answer)
        elif _is_over(answer, self._deadline, self._until_failure):
            self._done(answer.task)
        else:
            self.send()

    def cancel(self) -> None:
        call = self._call
        if call is not None:
            call.cancel()


def task_info(task: task_pb.Task) -> models.TaskInfo:
    return read(models.TaskInfo, task)


def result_of_message(task: task_pb.Task, timeout: Seconds, wanted: Any) -> Any:
    """Like `awaited_result`. Building a TaskInfo costs more than the call does, so only an error gets one."""
    if task.state == task_pb.TASK_STATE_COMPLETED and not task.withheld:
        return decode_result(task.task_id, task.result, task.result_content_type, wanted)
    return awaited_result(task_info(task), timeout, wanted)


def awaited_result(task: models.TaskInfo, timeout: Seconds, wanted: Any) -> Any:
    if not task.finished:
        raise DeadlineExceeded(describe_unfinished(task, timeout))
    return result_of(task, wanted)


def describe_unfinished(task: models.TaskInfo, timeout: Seconds) -> str:
    if task.queue:
        return f"{_label(task)} is still {task.state} after {timeout} s{describe_waiting(task)}"
    advice = "check that its transaction has committed, and that penstock-relay is running"
    return f"the relay has not enqueued the outbox row {task.id} after {timeout} s; {advice}"


def describe_waiting(task: models.TaskInfo) -> str:
    return f": {task.waiting_reason}" if task.waiting_reason else f"; see `penstock explain {task.id}`"


def _label(task: models.TaskInfo) -> str:
    """An outbox row has no type before it is relayed."""
    return f"task {task.id} ({task.type})" if task.type else f"task {task.id}"


def describe_dead_reason(task: models.TaskInfo) -> str:
    """The words that the CLI and the dashboard use."""
    reason = task.dead_reason or "dead"
    return "retries exhausted" if reason == "attempts_used_up" else reason.replace("_", " ")


def result_of(task: models.TaskInfo, wanted: Any) -> Any:
    """What a caller gets who waited for the result of a finished task."""
    if task.state == "completed":
        return task.value(wanted)
    if task.state == "dead":
        error = task.error
        said = f": {error.type}: {error.message}" if error is not None else ""
        raise TaskDead(f"{_label(task)} is dead, {describe_dead_reason(task)}{said}", task)
    reason = f": {task.cancel_reason}" if task.cancel_reason else ""
    raise TaskCancelled(f"{_label(task)} was cancelled{reason}", task)
