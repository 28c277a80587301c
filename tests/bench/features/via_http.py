"""The HTTP API, with the pull API as its worker."""

import http.client
import json
import re
import struct
import time
from collections.abc import Generator, Sequence
from contextlib import closing
from typing import Any, override

from harness.paths import ROOT
from harness.waiting import LIMIT
from interface import Absent, Failure, Handler, Interface, Json, encode, require
from server import Server

SERVICES = {
    method: service
    for file in (ROOT / "proto/penstock/v1").glob("*.proto")
    for service, body in re.findall(r"^service (\w+) \{(.*?)^\}", file.read_text(), re.M | re.S)
    for method in re.findall(r"^ +rpc (\w+)", body, re.M)
}
_OUTCOMES: dict[str, Json] = {
    "fail": {"failed": {"error": {"message": "try again"}}},
    "reject": {"failed": {"error": {"message": "invalid"}, "reject": True}},
    "snooze": {"snoozed": {"delay": "3600s"}},
}


class Rejected(Failure):
    def __init__(self, status: int, message: str) -> None:
        super().__init__(message)
        self.status = status


class Connection:
    """Keeps one connection alive."""

    def __init__(self, port: int) -> None:
        self._connection = http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT)
        self._last_use = 0.0

    def open(self, path: str, body: bytes | None = None, **headers: str) -> http.client.HTTPResponse:
        if time.monotonic() - self._last_use > 5:  # The broker closes idle connections.
            self.close()
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        self._connection.request("GET" if body is None else "POST", path, body, headers)
        response = self._connection.getresponse()
        self._last_use = time.monotonic()
        if response.status not in (200, 204):
            raise Rejected(response.status, f"{path}: {response.status} {response.read()[:300]!r}")
        return response

    def send(self, path: str, body: bytes | None = None, **headers: str) -> bytes:
        return self.open(path, body, **headers).read()

    def close(self) -> None:
        self._connection.close()


def lease_of(delivery: Json) -> Json:
    return {"task_id": delivery["taskId"], "fencing_token": delivery["fencingToken"]}


class Http(Interface):
    def __init__(self, server: Server) -> None:
        super().__init__()
        self._port = server.process.web_port
        self.web = Connection(self._port)

    def path(self, method: str) -> str:
        self.used.add(method)
        return f"/penstock.v1.{SERVICES[method]}/{method}"

    @override
    def call(self, method: str, /, **request: Any) -> Any:
        return json.loads(self.web.send(self.path(method), encode(request).encode(), Content_Type="application/json"))

    @override
    def follow(self, method: str, /, **request: Any) -> Generator[Any]:
        body = encode(request).encode()
        envelope = struct.pack(">BI", 0, len(body)) + body
        with (
            closing(Connection(self._port)) as connection,
            connection.open(self.path(method), envelope, Content_Type="application/connect+json") as response,
        ):
            while True:
                is_last, size = struct.unpack(">BI", response.read(5))
                message = json.loads(response.read(size))
                if is_last:
                    require("error" not in message, f"{method}: {message}")
                    return
                yield message

    @override
    def enqueue(self, task: Json) -> Any:
        if "files" in task:
            task = task | {"files": [self._upload(task["queue"], file) for file in task["files"]]}
        return super().enqueue(task)

    def _upload(self, queue: str, file: Json, query: str = "") -> Any:
        return json.loads(self.web.send(f"/files?queue={queue}&name={file['name']}{query}", file["data"]))

    @override
    def bulk(self, spec: Json, task_ids: Sequence[str] = ()) -> Any:
        if task_ids:
            return self.await_job(self.call("StartSelectedBulkJob", spec=spec, task_ids=task_ids))
        return self.await_job(self.call("StartBulkJob", spec=spec))

    def await_job(self, response: Json) -> Json:
        """Polls as the dashboard does."""
        pause = 0.02
        while response["job"]["state"] == "BULK_JOB_STATE_RUNNING":
            time.sleep(pause)
            pause = min(2 * pause, 0.5)
            response = self.call("GetBulkJob", job_id=response["job"]["jobId"])
        return response

    @override
    def result(self, task_id: str) -> bytes:
        return self.web.send(f"/tasks/{task_id}/result")

    @override
    def download(self, task_id: str, name: str) -> bytes:
        return self.web.send(f"/tasks/{task_id}/files/{name}")

    @override
    def work(self, queue: str, count: int, handler: Handler) -> None:
        if handler.release:
            raise Absent("a pull worker has no release")
        while count > 0:
            limit = handler.slots if handler.steps else min(count, handler.slots)  # Children do not count.
            deliveries = self.lease(queue, limit, labels=handler.labels)
            count -= self.handle(queue, deliveries, handler)

    def lease(self, queue: str, limit: int, **more: Any) -> list[Json]:
        response = self.call(
            "Lease", queues=[queue], max_tasks=limit, wait="30s", duration="3600s", durable_steps=True, **more
        )
        require("deliveries" in response, f"{queue} has no available task")
        return list(response["deliveries"])

    def handle(self, queue: str, deliveries: list[Json], handler: Handler) -> int:
        """Returns how many of the tasks have reached the handler's last outcome."""
        outcomes, logs, ended = [], list[Json](), 0
        for delivery in deliveries:
            lease = lease_of(delivery)
            completed = {"result": handler.result, "content_type": "text/plain" if handler.result else ""}
            outcome: Json = {"completed": completed}
            if delivery["spec"]["type"] == "child":
                outcome = {"completed": {}}
            elif waiting := self._run_steps(lease, handler.steps):
                outcome = {"snoozed": {"steps": [waiting]}}
            elif handler.outcome == "retry" and delivery["attempt"] == 1:
                outcome = _OUTCOMES["fail"]
            else:
                for order in handler.orders:
                    self._obey(queue, lease, order, completed, logs)
                outcome = outcome if handler.outcome in ("done", "retry") else _OUTCOMES[handler.outcome]
                ended += 1
            outcomes.append(lease | outcome)
        refusals = self.call("Finish", queue=queue, outcomes=outcomes, log_reports=logs)
        require(not refusals, f"Finish: {refusals}")
        return ended

    def _obey(self, queue: str, lease: Json, order: Json, completed: Json, logs: list[Json]) -> None:
        fields = {name: value for name, value in order.items() if name != "do"}
        query = f"&fencingToken={lease['fencing_token']}"
        match order["do"]:
            case "progress" | "checkpoint":
                response = self.call("Extend", queue=queue, leases=[lease | fields])
                require("refusals" not in response, f"Extend: {response}")
            case "log":
                logs.append(lease | {"lines": [fields]})
            case "follow_up":
                completed["enqueue"] = [order["task"]]
            case "emit":
                writes = [{"json": json.dumps(order["json"])}] * order["count"]
                response = self.call("Emit", queue=queue, batches=[lease | {"writes": writes}])
                require("failure" not in response["results"][0], f"Emit: {response}")
            case "report_cost":
                self.call("ReportCost", **lease, **fields)
            case "read_file":
                data = self.web.send(f"/tasks/{lease['task_id']}/files/{order['name']}?input=true{query}")
                require(bool(data), "the input is empty")
            case "attach":
                file = self._upload(queue, order["source"], f"{query}&taskId={lease['task_id']}")
                self.call("AttachFile", **lease, file=file)
            case unknown:
                raise ValueError(unknown)

    def _run_steps(self, lease: Json, steps: Sequence[Json]) -> str | None:
        """Returns the name of the step that the handler has to wait for."""
        stored = self.call("ReadSteps", **lease).get("steps", []) if steps else []
        done = {step["name"] for step in stored if step["state"] == "STEP_STATE_COMPLETED"}
        for step in steps:
            kind, name = next(iter(step.items()))
            if name not in done:
                if "cost" in step:
                    self.call("ApplyStep", **lease, name=name, start={"named_costs": step["cost"]}, origin={})
                applied = self.call("ApplyStep", **lease, name=name, **{kind: _step_action(kind, step)})
                if applied["step"]["state"] != "STEP_STATE_COMPLETED":
                    return str(name)
            offset = 0
            while kind == "map" and offset < step["count"]:
                offset += len(self.call("ReadStepResults", **lease, step=name, offset=offset)["children"])
        return None

    @override
    def close(self) -> None:
        self.web.close()


def _step_action(kind: str, step: Json) -> Any:
    match kind:
        case "run":
            return {"result": {"data": b"1", "content_type": "application/json"}}
        case "sleep":
            return f"{step['seconds']}s"
        case "signal":
            return {"name": step["signal"]}
        case "call":
            return step["task"]
        case "map":
            return {"tasks": [step["task"]] * step["count"], "fingerprints": [1] * step["count"], "last": True}
    raise ValueError(kind)
