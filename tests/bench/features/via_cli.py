"""The CLI, with programs under penstock-worker as its handlers."""

import json
import os
import resource
import select
import shlex
import subprocess
import tempfile
import threading
from collections.abc import Generator, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import IO, Any, override

from harness.ports import reserved_port
from harness.waiting import LIMIT, until
from interface import Absent, Handler, Interface, Json, require, short
from server import Server
from via_http import Http

# A word in braces is a field of the request. The other fields become flags.
_COMMANDS = {
    "Enqueue": "enqueue {queue} {type}",
    "GetTask": "task get {task_id}",
    "ListTasks": "task list",
    "SearchTasks": "task list --newest",
    "WaitTask": "task wait {task_id}",
    "WaitTasks": "task wait {task_ids}",
    "ListTaskLogLines": "task tail {task_id}",
    "UpdateTask": "task update {task_id}",
    "DeleteTask": "task delete {task_id}",
    "PreviewDeleteTask": "task delete {task_id} --dry-run",
    "ExplainTask": "explain {task_id}",
    "SubscribeTasks": "queue watch {queue}",
    "CancelTask": "task cancel {task_id}",
    "RetryTask": "task retry {task_id}",
    "RerunTask": "task rerun {task_id}",
    "CreateResultLink": "task link {task_id}",
    "CreateFileLink": "task link {task_id} --file {name}",
    "StreamOutput": "task stream {task_id}",
    "CreateStreamLink": "task stream {task_id} --link",
    "GetCachedResult": "cache get {queue} {key}",
    "InvalidateCache": "cache invalidate {queue} {key}",
    "GetWorkflow": "workflow get {task_id}",
    "ListStepChildren": "workflow get {task_id}",
    "SignalTask": "workflow signal {task_id} {name}",
    "RetryWorkflow": "workflow retry {task_id}",
    "GetStatus": "status",
    "GetLimits": "limits",
    "GetStats": "stats",
    "ListQueues": "queue list",
    "PurgeQueue": "queue purge {name} --yes",
    "DeleteQueue": "queue delete {name} --yes",
    "ListWorkers": "worker list",
    "DrainWorker": "worker drain {worker}",
    "RedriveDeadTasks": "dead redrive --all",
    "PurgeDeadTasks": "dead purge --all --yes",
    "ListKeys": "key list {queue}",
    "ReleaseKey": "key release {queue} {key}",
    "CreateBackup": "backup create",
    "ListBackups": "backup list",
    "VerifyBackup": "backup verify {backup_id}",
    "DeleteBackup": "backup delete {backup_id} --yes",
    "CompactStorage": "storage compact",
    "GetStorageStatus": "storage status",
    "CreateSchedule": "schedule create {name} {queue} {type}",
    "ListSchedules": "schedule list",
    "RunScheduleNow": "schedule run {name}",
    "PreviewSchedule": "schedule preview",
    "ListThrottles": "throttle list",
    "GetBulkJob": "bulk get {job_id}",
    "ListBulkJobs": "bulk list",
    "StopBulkJob": "bulk stop {job_id}",
    "GetCursor": "source get {name}",
    "ListSources": "source list",
    "ResetCursor": "source reset {name} --yes",
    "SeekCursor": "source seek {name} --no-wait --yes",
    "DeleteCursor": "source delete {name} --yes",
    "DeleteSource": "source delete {name} --yes",
    "AcknowledgeGaps": "source ack {name}",
    "GetCaller": "access whoami",
    "CheckAccess": "access check {who} {action} {queue}",
    "ListQuotas": "access quotas",
    "ListAuditEntries": "audit",
    "FollowAudit": "audit --follow",
} | {
    f"{verb.title()}{kind.title()}": f"{kind} {verb} {{name}}"
    for kind, verbs in {
        "queue": "create get update pause resume drain",
        "schedule": "get update pause resume delete",
        "throttle": "create get update delete reset",
    }.items()
    for verb in verbs.split()
}
# Flags that are not named after their field. None means that the CLI sets the field itself.
_FLAGS = {
    "unique_key.key": "unique-key",
    "unique_key.conflict": "on-conflict",
    "cache.key": "cache-key",
    "cache.ttl": "cache-ttl",
    "signal.name": "signal",
    "events.queue": "events-queue",
    "events.states": "events-states",
    "headers": "header",
    "worker_labels": "worker-label",
    "named_costs": "cost",
    "tags": "tag",
    "states": "state",
    "queues": "queue",
    "page_size": "limit",
    "text": "search",
    "interval": "every",
    "after_position": "after",
    "target_queue": "to",
    "window": "since",
    **dict.fromkeys(["update_mask", "include_groups", "include_values", "search_payloads", "last_number"]),
}
_MAPS = ("headers", "worker_labels", "named_costs")
_ENDINGS = {"fail": "exit 1", "reject": "exit 65", "snooze": "echo 'penstock-snooze: 1h' >&2; exit 1"}


def _flatten(request: Json, parent: str = "") -> Iterator[tuple[str, Any]]:
    for name, value in request.items():
        if name in _MAPS:
            yield name, [f"{key}={item}" for key, item in value.items()]
        elif name == "rate" and isinstance(value, dict):
            yield name, f"{value['tasks']}/{value['period']}"
        elif name == "circuit_breaker":
            yield name, True
        elif isinstance(value, dict):
            yield from _flatten(value, name)
        else:
            yield (f"{parent}.{name}" if f"{parent}.{name}" in _FLAGS else name), value


def _words(value: Any) -> list[str]:
    return [str(short(item)) for item in (value if isinstance(value, list) else [value])]


def _children_cpu() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


class Cli(Interface):
    usual_calls = 3

    def __init__(self, server: Server) -> None:
        super().__init__()
        self._server = server
        self._directory = Path(tempfile.mkdtemp(dir=server.directory))
        self.ended = self._directory / "ended"
        os.mkfifo(self.ended)
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("PENSTOCK_")}
        self._environment = inherited | {"PENSTOCK_ENDPOINT": server.endpoint}

    def _file(self, name: str, data: bytes) -> str:
        (self._directory / name).write_bytes(data)
        return str(self._directory / name)

    def _command(self, template: str, request: Json) -> list[str]:
        self.used.add(template)
        fields = dict(_flatten(request))
        command = [str(self._server.programs / "penstock")]
        for word in template.split():
            command += _words(fields.pop(word[1:-1], [])) if word.startswith("{") else [word]
        for name, value in fields.items():
            if name == "payload":
                command += ["--file", self._file("payload", value)]
            elif name == "files":
                command += [f"--attach={self._file(file['name'], file['data'])}" for file in value]
            elif flag := _FLAGS.get(name, name.replace("_", "-")):
                command += [f"--{flag}"] if value is True else [f"--{flag}={word}" for word in _words(value) if word]
        return command

    def run(self, template: str, request: Json, stdin: bytes = b"") -> bytes:
        command = self._command(template, request)
        done = subprocess.run(command, input=stdin, env=self._environment, capture_output=True, timeout=LIMIT)
        # The neighbors' queues have no workers, which is a problem for `status`.
        allowed = (0, 1) if template.startswith("status") else (0,)
        require(done.returncode in allowed, f"{shlex.join(command[1:])[:200]}: {done.stderr.decode()[:300]}")
        return done.stdout

    def _json(self, template: str, request: Json, stdin: bytes = b"") -> list[Any]:
        text = self.run(f"{template} --output=json", request, stdin).decode().strip()
        values = []
        while text:
            value, end = json.JSONDecoder().raw_decode(text)
            values.append(value)
            text = text[end:].lstrip()
        return values

    @override
    def call(self, method: str, /, **request: Any) -> Any:
        match method, request:
            case (_, {"task": {"workflow": workflow}}):
                return self._run_workflow(workflow, request["task"], method == "ValidateWorkflow")
            case ("EnqueueMany", {"tasks": tasks}):
                return self._import(tasks, all_or_none=True)
            case ("UpdateTask", {"task_id": task_id, "release": release}):
                return self._json("workflow move {task_id}", {"task_id": task_id, "to": release})
            case ("SearchTasks", {"count_only": True}):
                raise Absent("no count of tasks")
        if method not in _COMMANDS:
            return super().call(method)
        return self._json(_COMMANDS[method], request)

    def _run_workflow(self, workflow: Json, task: Json, dry_run: bool) -> Any:
        steps = {}
        for step in workflow["steps"]:
            steps[step["name"]] = step.get("task", {}) | {key: step[key] for key in step.keys() - {"name", "task"}}
        path = self._file("workflow.yaml", json.dumps(workflow | {"steps": steps}).encode())
        return self._json("workflow run {path}", task | {"path": path, "workflow": [], "dry_run": dry_run or []})

    def _import(self, tasks: list[Json], **flags: Any) -> Any:
        options = {name: value for name, value in tasks[0].items() if name != "payload"}
        lines = b"\n".join(task["payload"] for task in tasks)
        return self._json("enqueue {queue} {type} --stdin-lines", options | flags, lines)

    @override
    def enqueue_all(self, tasks: list[Json]) -> Any:
        return self._import(tasks)

    @override
    def follow(self, method: str, /, **request: Any) -> Generator[Any]:
        if method not in _COMMANDS:
            raise Absent(f"no equivalent of {method}")
        command = self._command(f"{_COMMANDS[method]} --output=jsonl", request)
        pipe = subprocess.PIPE
        with subprocess.Popen(command, env=self._environment, stdout=pipe, stderr=pipe) as process:
            assert process.stdout and process.stderr
            watchdog = threading.Timer(LIMIT, process.kill)
            watchdog.start()
            try:
                if method == "SubscribeTasks":
                    self._await_subscription(request["queue"], process.stdout)
                    yield {}
                yield from map(json.loads, process.stdout)
                require(process.wait() == 0, f"{method}: {process.stderr.read()[:300]!r}")
            finally:
                watchdog.cancel()
                process.terminate()

    def _await_subscription(self, queue: str, output: IO[bytes]) -> None:
        """The command does not say when its subscription is active, so this cancels tasks until it shows one."""

        def shows_a_task() -> bool:
            response = http.call("Enqueue", task={"queue": queue, "type": "probe"})
            http.call("CancelTask", task_id=response["result"]["taskId"])
            return bool(select.select([output], [], [], 0.02)[0])

        with closing(Http(self._server)) as http:
            until("the subscription is active", shows_a_task, interval=0)

    @override
    def spool(self, tasks: list[Json]) -> None:
        with tempfile.TemporaryDirectory(dir=self._directory) as directory, reserved_port() as closed:
            for task in tasks:
                flags = {"spool": directory, "spool_timeout": "10ms", "endpoint": f"127.0.0.1:{closed}"}
                self.run("enqueue {queue} {type}", task | flags)
            self.run("spool flush {spool}", {"spool": directory})

    @override
    def bulk(self, spec: Json, task_ids: Sequence[str] = ()) -> Any:
        action = short(spec["action"])
        if action == "set_release":
            move = {"queue": spec["filter"]["queue"], "from": spec["filter"]["release"], "to": spec["target_release"]}
            return self._json("workflow move --yes", move)
        flags = {name: value for name, value in spec.items() if name != "action"} | {"yes": action != "retry" or []}
        if task_ids:
            flags["ids_from"] = self._file("ids", "\n".join(task_ids).encode())
        return self._json(f"bulk {action}", flags)

    @override
    def result(self, task_id: str) -> bytes:
        return self.run("task result {task_id}", {"task_id": task_id})

    @override
    def download(self, task_id: str, name: str) -> bytes:
        return self.run("task download {task_id} {name}", {"task_id": task_id, "name": name})

    @override
    def work(self, queue: str, count: int, handler: Handler) -> None:
        if handler.steps or handler.batch:
            raise Absent("a program has no durable steps and no batches")
        lines = ['[ "$PENSTOCK_ATTEMPT" != 1 ] || exit 1'] if handler.outcome == "retry" else []
        lines += map(self._shell_line, handler.orders)
        lines += [f"cat {self._file('result', handler.result)}"] if handler.result else []
        lines += [f"echo > {self.ended}", _ENDINGS.get(handler.outcome, "")]
        self.run_worker(queue, count, handler, {"command": ["sh", "-e", self._file("work", "\n".join(lines).encode())]})

    def run_worker(self, queue: str, count: int, handler: Handler, how: Json) -> None:
        """Stops the worker once its handlers have written `count` bytes to the pipe `ended`."""
        options = {"queues": [queue], "concurrency": handler.slots, "labels": handler.labels}
        config = self._file("worker.yaml", json.dumps(options | {"handlers": [{"type": "work", **how}]}).encode())
        command: list[str | Path] = [self._server.programs / "penstock-worker", "--config", config]
        log = self._directory / "worker.log"
        with (
            self.ended.open("r+b", buffering=0) as pipe,
            log.open("wb") as output,
            subprocess.Popen(command, env=self._environment, stderr=output) as worker,
        ):
            try:
                while count > 0 and select.select([pipe], [], [], 30)[0]:
                    count -= len(pipe.read(count))
            finally:
                worker.terminate()
        require(count == 0 and worker.returncode == 0, f"{count} tasks did not run: {log.read_text()[-300:]}")

    def _shell_line(self, order: Json) -> str:
        def say(line: str) -> str:
            return f"echo {shlex.quote(line)} >&2"

        match order:
            case {"do": "progress", "percent": percent, "text": text}:
                return say(f"penstock-progress: {percent} {text}")
            case {"do": "log", "text": text}:
                return say(text)
            case {"do": "checkpoint", "checkpoint": checkpoint}:
                return say(f"penstock-checkpoint: {checkpoint.decode()}")
            case {"do": "emit", "json": value, "count": count}:
                return "\n".join([say(f"penstock-emit: {json.dumps(value)}")] * count)
            case {"do": "report_cost", "costs": costs}:
                return "\n".join(say(f"penstock-cost: {unit}={amount}") for unit, amount in costs.items())
            case {"do": "follow_up", "task": task}:
                return f'echo {shlex.quote(json.dumps(task))} >> "$PENSTOCK_ENQUEUE_FILE"'
            case {"do": "read_file", "name": name}:
                return f'test -s "$PENSTOCK_INPUT_DIR/{name}"'
            case {"do": "attach", "source": source}:
                return f'cp {self._file(source["name"], source["data"])} "$PENSTOCK_OUTPUT_DIR"'
        raise ValueError(order)

    @override
    def client_cpu(self) -> float:
        return _children_cpu()
