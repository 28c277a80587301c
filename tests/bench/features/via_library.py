"""The four libraries, through their drivers in tests/languages."""

import base64
import collections
import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Generator, Sequence
from pathlib import Path
from typing import Any, override

from harness.paths import ROOT
from harness.ports import reserved_port
from harness.waiting import LIMIT
from interface import Absent, Handler, Interface, Json, encode, require, short
from kit.driver import Driver
from server import Server, process_cpu
from via_http import SERVICES

# The driver's request for each method that has a wrapper. The others use the library's generic call.
_WRAPPERS = {
    "Enqueue": "enqueue",
    "EnqueueMany": "enqueue_many",
    "GetTask": "get",
    "ListTasks": "list",
    "WaitTask": "wait",
    "WaitTasks": "wait_all",
    "ListTaskLogLines": "log",
    "UpdateTask": "update",
    "DeleteTask": "delete",
    "ExplainTask": "explain",
    "CancelTask": "cancel",
    "RetryTask": "retry",
    "RerunTask": "rerun",
    "InvalidateCache": "cache.invalidate",
    "CreateFileLink": "file_link",
    "CreateStreamLink": "stream_link",
    "SignalTask": "signal",
    "GetWorkflow": "workflow.get",
    "RetryWorkflow": "workflow.retry",
    "RunScheduleNow": "schedule.run",
    "PreviewSchedule": "schedule.preview",
    "GetBulkJob": "bulk.get",
    "ListBulkJobs": "bulk.list",
    "StopBulkJob": "bulk.stop",
} | {
    f"{verb.title()}{kind.title()}": f"{kind}.{verb}"
    for kind, verbs in {
        "queue": "create get update pause resume drain purge delete",
        "schedule": "create get update pause resume delete",
        "throttle": "create get update delete",
    }.items()
    for verb in verbs.split()
}
_STREAMS = {"WatchTask": "watch", "SubscribeTasks": "subscribe", "StreamOutput": "stream"}
_ENDINGS: dict[str, Json] = {
    "fail": {"outcome": "retry", "error": {"message": "try again"}},
    "reject": {"outcome": "reject", "error": {"message": "invalid"}},
    "snooze": {"outcome": "snooze", "delay": 3600},
}


def build(library: str, programs: Path) -> list[str]:
    """Returns the command of a library's driver."""
    if library == "cpp":
        return [str(programs / "language_driver")]
    home = ROOT / "client" / library
    environment = os.environ | {"PENSTOCK_BIN": str(programs)}
    subprocess.run([home / "check", "driver"], check=True, env=environment, stdout=sys.stderr)
    return {
        "python": [f"{home}/build/env/bin/python", f"{home}/tests/driver.py", "threads"],
        "typescript": ["node", f"{home}/build/test/conformance/driver.js"],
        "go": [f"{home}/build/driver"],
    }[library]


def _convert(value: Any) -> Any:
    """From the API's JSON to that of the drivers."""
    match value:
        case {"content_type": "application/json", "payload": payload, **rest}:
            return {**_convert(rest), "json": json.loads(payload)}
        case dict():
            return {name: _convert(item) for name, item in value.items()}
        case list() | tuple():
            return [_convert(item) for item in value]
        case bytes():
            return base64.b64encode(value).decode()
        case str() if re.fullmatch(r"[\d.]+s", value):
            return float(value[:-1])
    return short(value)


def _arguments(method: str, request: Json) -> Json:
    fields = {name: value for name, value in request.items() if name != "update_mask"}
    match method, fields:
        case ("CreateQueue" | "UpdateQueue", {"queue": queue}):
            return {"queue": queue["name"], "settings": queue.get("settings", {})}
        case (_, {"name": name, **rest}) if method.endswith("Queue"):
            return {"queue": name, **rest}
        case ("UpdateSchedule" | "UpdateThrottle", {"name": name, **rest}):
            return {"name": name, method.removeprefix("Update").lower(): rest}
        case ("UpdateTask", {"spec": change, **rest}):
            return {"change": change, **rest}
    return fields


class Library(Interface):
    def __init__(self, server: Server, command: list[str]) -> None:
        super().__init__()
        self._server = server
        self._log: collections.deque[str] = collections.deque(maxlen=3)
        self._driver = Driver(command, lambda source, line: self._log.append(line[:200]) if source == "#" else None)
        self._ask("open", endpoint=server.endpoint, timeout=LIMIT)

    def _send(self, action: str, /, **fields: Any) -> int:
        return self._driver.send({"do": action, "client": "c", **_convert(fields)})

    def _response(self, request: int, action: str) -> Any:
        response = self._driver.answer(request, action, LIMIT)
        require("error" not in response, f"{action}: {response.get('error')} {list(self._log)}")
        return response.get("ok")

    def _ask(self, action: str, /, **fields: Any) -> Any:
        return self._response(self._send(action, **fields), action)

    @override
    def call(self, method: str, /, **request: Any) -> Any:
        if method in _WRAPPERS and "include_groups" not in request:
            return self._ask(_WRAPPERS[method], **_arguments(method, request))
        generic = {"method": f"{SERVICES[method]}.{method}", "request": json.loads(encode(request))}
        return self._response(self._driver.send({"do": "call", "client": "c", **generic}), method)

    @override
    def follow(self, method: str, /, **request: Any) -> Generator[Any]:
        if method not in _STREAMS:
            raise Absent(f"no equivalent of {method}")
        number = self._send(_STREAMS[method], **request)
        self._response(number, method)
        try:
            while True:
                event = self._driver.event(lambda event: event.get("of") == number, method)
                require("error" not in event, f"{method}: {event}")
                yield event
                if event.get("kind") == "end":
                    return
        finally:
            self._ask("unwatch", of=number)

    @override
    def enqueue_all(self, tasks: list[Json]) -> Any:
        response = self._ask("enqueue_all", tasks=tasks)
        require(not response.get("error"), f"enqueue_all: {response.get('error')}")
        return [{"task_id": task_id} for task_id in response["task_ids"]]

    @override
    def spool(self, tasks: list[Json]) -> None:
        with tempfile.TemporaryDirectory(dir=self._server.directory) as directory, reserved_port() as closed:
            self._ask("open", client="s", endpoint=f"127.0.0.1:{closed}", spool_dir=directory, spool_timeout=0.01)
            for task in tasks:
                require(self._ask("enqueue_or_spool", client="s", task=task).get("spooled"), "a task was not spooled")
            self._ask("close", client="s")
            self._ask("open", client="s", endpoint=self._server.endpoint, spool_dir=directory)
            self._ask("spool.flush", client="s", timeout=LIMIT)
            self._ask("close", client="s")

    @override
    def bulk(self, spec: Json, task_ids: Sequence[str] = ()) -> Any:
        if task_ids:
            job_id = self.call("StartSelectedBulkJob", spec=spec, task_ids=task_ids)["job"]["jobId"]
        elif spec["action"] in ("BULK_ACTION_MOVE", "BULK_ACTION_SET_RELEASE") or "queue" not in spec["filter"]:
            job_id = self.call("StartBulkJob", spec=spec)["job"]["jobId"]
        else:
            job_id = self._ask("bulk.start", spec=spec)["job_id"]
        return self._ask("bulk.wait", job_id=job_id, timeout=LIMIT)

    @override
    def result(self, task_id: str) -> bytes:
        return base64.b64decode(self._ask("wait", task_id=task_id, timeout=LIMIT)["result"])

    @override
    def download(self, task_id: str, name: str) -> bytes:
        return base64.b64decode(self._ask("download", task_id=task_id, name=name)["data"])

    @override
    def work(self, queue: str, count: int, handler: Handler) -> None:
        batch = {"batch": handler.slots, "batch_wait": 0.001} if handler.batch else {}
        options = {name: value for name in ("labels", "release") if (value := getattr(handler, name))}
        types = [{"type": "work", **batch}, {"type": "child"}]
        endpoint = self._server.endpoint
        self._ask(
            "work", worker="w", endpoint=endpoint, queues=[queue], types=types, concurrency=handler.slots, **options
        )
        try:
            while count > 0:
                event = self._driver.event(lambda event: "of" not in event, f"from the worker of {queue}")
                require(event["event"] in ("run", "batch", "step"), f"unexpected event: {event}")
                if event["event"] == "step":
                    count -= event["step"] == "last"
                else:
                    count -= sum(self._handle(run, handler) for run in event.get("runs", [event]))
        finally:
            self._stop_worker()

    def _handle(self, run: Json, handler: Handler) -> bool:
        """Returns whether the task has reached the handler's last outcome."""
        end: Json = {"outcome": "done"}
        is_last = False
        if run["spec"]["type"] == "child":
            pass
        elif handler.steps:
            end = {"outcome": "steps", "steps": handler.steps}
        elif handler.outcome == "retry" and run["attempt"] == 1:
            end = _ENDINGS["fail"]
        else:
            is_last = True
            for order in handler.orders:
                self._ask(order["do"], run=run["run"], **{name: order[name] for name in order.keys() - {"do"}})
            result = {"result": handler.result, "content_type": "text/plain"} if handler.result else {}
            end = _ENDINGS.get(handler.outcome, end | result)
        self._ask("end", run=run["run"], **end)
        return is_last

    def _stop_worker(self) -> None:
        """A worker on a longer backlog has started more tasks by now."""
        self._driver.on_run(lambda run: {"do": "end", "run": run["run"], "outcome": "done"})
        stop = self._send("stop", worker="w")
        for run in self._driver.open_runs():
            self._send("end", run=run, outcome="done")
        self._response(stop, "stop")
        self._driver.forget()

    @override
    def client_cpu(self) -> float:
        return process_cpu(self._driver._process.pid)

    @override
    def close(self) -> None:
        self._driver.close()
