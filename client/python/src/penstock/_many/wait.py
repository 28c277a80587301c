"""`wait_all`: waits for any number of tasks with one call at a time."""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from itertools import islice
from typing import Any

from penstock._clock import monotonic
from penstock._modes.mode import Mode
from penstock._modes.replies import start_call
from penstock._producer.core import Core
from penstock._producer.waits import PIECE, WAIT, call_timeout, describe_unfinished, result_of_message, task_info
from penstock._proto import task_service_pb2 as pb
from penstock._rpc import intercept
from penstock._rpc.calls import Calls, Method
from penstock._status import make_error
from penstock._task_id import AsyncTaskId, TaskId
from penstock._times import Seconds, set_duration
from penstock.errors import DeadlineExceeded, Error, NotFound

_WAIT_TASKS = Method("TaskService/WaitTasks", pb.WaitTasksResponse)
_TASKS_MAX = 1_000
_DESCRIBE_TIMEOUT = 5.0
_TYPED_IDS = (TaskId, AsyncTaskId)


async def wait_all(
    core: Core, mode: Mode, tasks: Iterable[str], timeout: Seconds, wanted: Any, return_exceptions: bool
) -> list[Any]:
    if isinstance(tasks, str):
        raise TypeError("tasks: must be a list of task IDs, not one ID; use wait(task)")
    deadline, tasks = core.deadline(timeout), list(tasks)
    results: list[Any] = [None] * len(tasks)
    failed: dict[int, Error] = {}
    pending: dict[str, list[int]] = {}
    for index, task in enumerate(tasks):
        if not isinstance(task, str):
            raise TypeError(f"tasks[{index}]: must be a task ID, got a {type(task).__name__}")
        pending.setdefault(str(task), []).append(index)
    with core.waits.reserved_calls() as calls:
        while pending:
            ids = list(islice(pending, _TASKS_MAX))
            entries = await _wait_for_some(calls, mode, ids, deadline)
            if not entries and monotonic() >= deadline:
                raise await _timed_out(calls, mode, ids[0], len(pending), timeout)
            for entry in entries:
                for index in pending.pop(ids[entry.index]):
                    try:
                        results[index] = _result(entry, tasks[index], timeout, wanted)
                    except Error as error:
                        results[index] = failed[index] = error
    if failed and not return_exceptions:
        raise failed[min(failed)]
    return results


async def _wait_for_some(calls: Calls, mode: Mode, ids: list[str], deadline: float) -> list[pb.WaitTasksResponse.Entry]:
    if (backend := intercept.current) is not None and mode.is_async:
        for task in ids:
            with contextlib.suppress(NotFound):  # its entry reports that
                await backend.before_wait(task)
    now = monotonic()
    end = min(deadline, now + PIECE)
    request = pb.WaitTasksRequest(task_ids=ids)
    set_duration(request.timeout, max(end - now, 0.0), "timeout")
    try:
        response = await start_call(calls, _WAIT_TASKS, request.SerializeToString(), now + call_timeout(end)).receive(
            mode
        )
    except DeadlineExceeded:
        if end == deadline or backend is not None:
            raise
        return []  # an outage has outlasted this call, but not the wait
    return list(response.entries)


async def _timed_out(calls: Calls, mode: Mode, first: str, count: int, timeout: Seconds) -> DeadlineExceeded:
    """Names the cause for the first unfinished task, which may be an outbox row that was not relayed."""
    request = pb.WaitTaskRequest(task_id=first)
    request.timeout.SetInParent()
    reply = start_call(calls, WAIT, request.SerializeToString(), monotonic() + _DESCRIBE_TIMEOUT)
    try:
        task = task_info((await reply.receive(mode)).task)
        cause = "" if task.finished else f": {describe_unfinished(task, timeout)}"
    except Error as error:
        cause = f"; cannot read its state: {error}"
    return DeadlineExceeded(f"timed out waiting for task {first} and up to {count - 1:,} others{cause}")


def _result(entry: pb.WaitTasksResponse.Entry, task: str, timeout: Seconds, wanted: Any) -> Any:
    if entry.error_code:
        raise make_error(entry.error_code, entry.error_message)
    if wanted is Any and isinstance(task, _TYPED_IDS):
        wanted = task._result
    return result_of_message(entry.task, timeout, wanted)
