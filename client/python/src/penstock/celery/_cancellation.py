"""Tells Celery about tasks that were cancelled in Penstock, so that callers and chords stop waiting for them.

Each worker watches its queues, and enqueues a notice for every cancelled task. Unique keys leave one notice per task.
The worker that receives it passes the original message to Celery as revoked.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import Any

from penstock._proto import task_pb2
from penstock._proto import task_service_pb2 as pb
from penstock.celery._chords import COUNTED_NOTE, RERUN_HEADER
from penstock.celery._envelope import Envelope, from_spec, is_in_file, unpack
from penstock.celery._files import download
from penstock.celery._http import BrokerError, Http
from penstock.celery._lease import EXPIRED_REASON, REVOKED_REASON
from penstock.celery._settings import Settings
from penstock.celery._threads import Retries, Waker, log, start_thread, warn_once

NOTICE_TYPE = "celery.cancellation"
_LOOKBACK_SECONDS = 7 * 86_400
_FIRST_PAGE, _PAGE = 10, 1_000
_CELERYS_OWN_REASONS = (REVOKED_REASON, EXPIRED_REASON)


class Watcher:
    def __init__(self, settings: Settings, queues: Callable[[], list[str]]) -> None:
        self._interval = settings.call_timeout
        self._queues = queues
        self._http = Http(settings)
        self._waker = Waker()
        self._is_stopped = False
        # For each queue, the end time in microseconds of the newest cancellation that has been handled.
        self._handled: dict[str, int] = {}
        start_thread(self._run)

    def stop(self) -> None:
        self._is_stopped = True
        self._waker.wake()

    def _run(self) -> None:
        retries, denied = Retries("look for cancelled tasks"), set[str]()
        while not self._is_stopped:
            for queue in set(self._queues()) - denied:
                try:
                    self._check(queue)
                except BrokerError as error:
                    if error.code == "permission_denied":
                        denied.add(queue)
                        log.warning("Tasks that are cancelled in Penstock will stay pending in Celery: %s", error)
                    elif error.code != "not_found":
                        retries.failed(error)
            self._waker.wait(self._interval)
        self._http.close()

    def _check(self, queue: str) -> None:
        newest = since = max(self._handled.get(queue, 0), int((time.time() - _LOOKBACK_SECONDS) * 1e6))
        selection = task_pb2.TaskFilter(queue=queue, states=[task_pb2.TASK_STATE_CANCELLED])
        request = pb.ListTasksRequest(filter=selection, page_size=_FIRST_PAGE)
        while not self._is_stopped:
            page = pb.ListTasksResponse.FromString(self._http.call("TaskService/ListTasks", request))  # newest first
            tasks = [task for task in page.tasks if task.end_time.ToMicroseconds() > since]
            newest = max([newest, *(task.end_time.ToMicroseconds() for task in tasks)])
            if notices := [_notice_of(task) for task in tasks if _needs_notice(task)]:
                self._http.call("TaskService/EnqueueMany", pb.EnqueueManyRequest(tasks=notices))
            if len(tasks) < len(page.tasks) or not page.next_page_token:
                self._handled[queue] = newest
                return
            request.page_token, request.page_size = page.next_page_token, _PAGE


def _needs_notice(task: task_pb2.Task) -> bool:
    return bool(task.spec.tags) and task.cancel_reason not in _CELERYS_OWN_REASONS


def _notice_of(task: task_pb2.Task) -> task_pb2.TaskSpec:
    notice = task_pb2.TaskSpec(queue=task.spec.queue, type=NOTICE_TYPE, payload=task.task_id.encode(), priority=9)
    notice.unique_key.key = f"{NOTICE_TYPE}/{task.task_id}"
    notice.unique_key.window.seconds = _LOOKBACK_SECONDS + 86_400
    return notice


def awaits_notice(http: Http, task: dict[str, Any]) -> bool:
    """Whether a worker has yet to tell Celery about this cancelled task."""
    if task.get("cancelReason") in _CELERYS_OWN_REASONS:
        return False
    selection = {"queue": task["spec"]["queue"], "uniqueKey": f"{NOTICE_TYPE}/{task['taskId']}"}
    notices = http.call("TaskService/SearchTasks", {"filter": selection}).get("tasks", [])
    return not any("endTime" in notice for notice in notices)


def cancelled_message(http: Http, notice: task_pb2.TaskSpec, is_wanted: Callable[[], bool]) -> Envelope | None:
    """Returns None if Celery has seen the task end."""
    if RERUN_HEADER in notice.headers:
        return None
    request = pb.GetTaskRequest(task_id=notice.payload.decode(), include_payload=True)
    task = pb.GetTaskResponse.FromString(http.call("TaskService/GetTask", request)).task
    if task.state != task_pb2.TASK_STATE_CANCELLED or task.spec.queue != notice.queue or not task.spec.tags:
        raise ValueError(f"task {task.task_id} is not a cancelled Celery task of this queue")
    if any(run.outcome == task_pb2.ATTEMPT_OUTCOME_FAILED and run.end_time == task.end_time for run in task.attempts):
        return None
    if RERUN_HEADER in task.spec.headers or any(COUNTED_NOTE in run.error.message for run in task.attempts):
        return None  # it has ended before an operator ran it again, and a chord must not count it twice
    if is_in_file(task.spec):
        return unpack(download(http, task.task_id, task.spec.files[0], 0, is_wanted))
    if task.spec.payload:
        return from_spec(task.spec)
    warn_once(
        "Chords and rpc:// callers learn of cancelled tasks only with keep_input and the read-payloads permission"
    )
    headers = {"task": task.spec.type, "id": task.spec.tags[0]}
    return Envelope(b"[[], {}, {}]", "application/json", "utf-8", headers, {"delivery_info": {}})
