"""Makes `inspect scheduled` and `inspect query_task` include the tasks that wait in the broker."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from typing import Any

from celery.worker.control import Panel
from kombu.utils.functional import maybe_list

from penstock._clock import monotonic
from penstock._proto import task_service_pb2 as pb
from penstock.celery._envelope import Envelope, from_spec, tag_of
from penstock.celery._http import BrokerError, Http
from penstock.celery._lookup import find_tasks
from penstock.celery._threads import log
from penstock.celery._transport import Transport

# The command blocks the worker's event loop, and its caller waits for one second.
_MAX_TASKS = 200
_MAX_SECONDS = 0.5
_MAX_ARGUMENT_BYTES = 2_048
# The priority of the timers that Celery sets for ETAs.
_TIMER_PRIORITY = 6


def scheduled(state: Any, **options: Any) -> list[Any]:
    entries: list[Any] = Panel.data["scheduled"](state, **options)
    transport = state.consumer.connection.transport
    queues = _queues_of(state, transport)
    deadline = monotonic() + _MAX_SECONDS
    with transport.http() as http:
        for envelope in itertools.chain.from_iterable(_scheduled_in(http, queue) for queue in queues):
            entries.append(_entry(envelope, state.hostname, bool(options.get("safe"))))
            if len(entries) >= _MAX_TASKS or monotonic() > deadline:
                log.warning("`inspect scheduled` stops at %d tasks; `penstock task list` shows all", len(entries))
                break
    return entries


def query_task(state: Any, ids: Any, **options: Any) -> dict[str, Any]:
    found: dict[str, Any] = Panel.data["query_task"](state, ids, **options)
    transport = state.consumer.connection.transport
    queues = _queues_of(state, transport)
    try:
        with transport.http() as http:
            for name in set(maybe_list(ids)) - found.keys():
                scheduled = [
                    task
                    for task in find_tasks(http, transport.settings, tag_of(name))
                    if task["state"] == "TASK_STATE_SCHEDULED" and task["spec"]["queue"] in queues
                ]
                for envelope in _envelopes_of(http, scheduled):
                    found[name] = ("scheduled", _entry(envelope, state.hostname, safe=False)["request"])
    except BrokerError as error:
        log.warning("`inspect query_task` omits scheduled tasks: %s", error)
    return found


def _queues_of(state: Any, transport: Transport) -> list[str]:
    return [transport.settings.queue_name(queue.name) for queue in state.consumer.task_consumer.queues]


def _envelopes_of(http: Http, tasks: list[dict[str, Any]]) -> Iterator[Envelope]:
    for listed in tasks:
        get = pb.GetTaskRequest(task_id=listed["taskId"], include_payload=True)
        task = pb.GetTaskResponse.FromString(http.call("TaskService/GetTask", get)).task
        if task.withheld:
            raise BrokerError("the worker lacks the read-payloads permission")
        try:
            yield from_spec(task.spec)
        except ValueError:
            continue  # it has just finished, or is not a Celery task


def _scheduled_in(http: Http, queue: str) -> Iterator[Envelope]:
    request = {"filter": {"queue": queue, "states": ["TASK_STATE_SCHEDULED"]}, "pageSize": _MAX_TASKS}
    try:
        while True:
            page = http.call("TaskService/ListTasks", request)
            yield from _envelopes_of(http, page.get("tasks", []))
            if "nextPageToken" not in page:
                return
            request["pageToken"] = page["nextPageToken"]
    except BrokerError as error:
        if error.code != "not_found":
            log.warning("`inspect scheduled` omits the tasks of the queue %s: %s", queue, error)


def _entry(envelope: Envelope, hostname: str, safe: bool) -> dict[str, Any]:
    fields, properties = envelope.task_fields(), envelope.properties
    body = None if safe or len(envelope.body) > _MAX_ARGUMENT_BYTES else envelope.json_body()
    args, kwargs = body[:2] if isinstance(body, list) else (fields.get("argsrepr"), fields.get("kwargsrepr"))
    request = {
        "id": fields.get("id"),
        "name": fields.get("shadow") or fields.get("task"),
        "args": args,
        "kwargs": kwargs,
        "type": fields.get("task"),
        "hostname": hostname,
        "time_start": None,
        "acknowledged": False,
        "delivery_info": properties["delivery_info"] | {"priority": properties.get("priority"), "redelivered": False},
        "worker_pid": None,
    }
    return {"eta": fields.get("eta"), "priority": _TIMER_PRIORITY, "request": request}
