"""A test case that enqueues and inspects tasks, with workers that it drives one call at a time."""

import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

from harness.broker import Broker, Case, GrpcStream, Refused
from harness.messages import REJECTED, Json, completed, decode, lease_of, word
from harness.paths import BIN
from harness.waiting import until


class Run:
    """One run of one task, in a session of its own."""

    def __init__(self, broker: Broker, stream: GrpcStream, token: str | None) -> None:
        self.broker, self.stream, self.token = broker, stream, token
        stream.say({"credit": 1})
        self.delivery: Json = next(frame["deliveries"][0] for frame in stream if "deliveries" in frame)
        self.id: str = self.delivery["taskId"]
        self.spec: Json = self.delivery["spec"]
        stream.say({"starts": [lease_of(self.delivery)]})

    @property
    def input(self) -> Any:
        return decode(self.spec.get("payload", ""))

    def call(self, method: str, /, **fields: Any) -> Json:
        return dict(self.broker.grpc(method, lease_of(self.delivery) | fields, self.token))

    def apply(self, name: str, **action: Any) -> Json:
        return dict(self.call("ApplyStep", name=name, **action)["step"])

    def steps(self) -> dict[str, Json]:
        return {one["name"]: one for one in self.call("ReadSteps").get("steps", [])}

    def results(self, name: str) -> list[Any]:
        values: list[Any] = []
        response: Json = {"nextOffset": 0}
        while "nextOffset" in response:
            response = self.call("ReadStepResults", step=name, offset=response["nextOffset"])
            values += [decode(one.get("result", {}).get("data", "")) for one in response.get("children", [])]
        return values

    def report(self, outcome: Json) -> str:
        """Ends the session, and returns the broker's reasons for rejecting the outcome."""
        self.stream.say({"frameNumber": 1, "outcomes": [lease_of(self.delivery) | outcome], "goodbye": True})
        return "; ".join(refusal["message"] for frame in self.stream for refusal in frame.get("refusals", []))

    def end(self, outcome: Json) -> str:
        refusal = self.report(outcome)
        assert not refusal, refusal
        return self.id

    def complete(self, value: Any = None) -> str:
        return self.end(completed(value))

    def reject(self) -> str:
        return self.end(REJECTED)

    def suspend(self, *steps: str) -> str:
        return self.end({"snoozed": {"steps": steps}})

    def obey_cancel(self) -> None:
        next(frame for frame in self.stream if self.id in frame.get("cancelledTaskIds", []))
        self.end({"cancelled": {}})


class TaskCase(Case):
    b: Broker
    token: str | None = None

    def on_disk(self, *options: str, access: list[Json] | None = None, programs: Path = BIN) -> None:
        """Starts a broker whose data must pass --verify after the test. `programs` applies only to the first start."""
        self.b = Broker(*options, access=access, programs=programs)
        self.addCleanup(self.b.close, verify=True)

    def with_clock(self, *options: str) -> None:
        """Starts an in-memory broker whose clock the test can advance."""
        self.b = self.broker(*options, dev=True)

    def crash(self) -> None:
        self.b.stop(signal.SIGKILL)
        self.b.start()

    def call(self, method: str, /, **request: Any) -> Json:
        return dict(self.b.web(method, request, self.token))

    def start(self, spec: Json, **fields: Any) -> str:
        return str(self.call("Enqueue", task={"queue": "q", **spec, **fields})["result"]["taskId"])

    def configure(self, queue: str, **settings: Any) -> None:
        self.call("CreateQueue", queue={"name": queue, "settings": settings})

    def signal(self, task: str, name: str, value: Any = None, **fields: Any) -> None:
        self.call("SignalTask", taskId=task, name=name, value={"dataJson": value}, **fields)

    def session(self, task_type: str, queue: str = "q", **hello: Any) -> GrpcStream:
        defaults = {"workerName": "w", "concurrency": 1, "lease": "43200s", "durableSteps": True}
        stream = self.enterContext(GrpcStream(self.b.channel, "Work", self.token, [("penstock-forward", "1")]))
        stream.say({"hello": {"queues": [queue], "types": [{"type": task_type}], **defaults, **hello}})
        self.assertIn("welcome", next(stream))
        return stream

    def take(self, task_type: str, queue: str = "q", **hello: Any) -> Run:
        return Run(self.b, self.session(task_type, queue, **hello), self.token)

    def handler(self, **fields: Any) -> Run:
        """Enqueues a task of the type h, and takes it."""
        self.start({"type": "h"}, **fields)
        return self.take("h", fields.get("queue", "q"))

    def process(self, task_type: str, count: int, outcome: Callable[[Any], Json] = completed, queue: str = "q") -> None:
        """Runs `count` tasks. By default, each returns its input."""
        stream = self.session(task_type, queue, concurrency=1000)
        stream.say({"credit": count})
        for number, frame in enumerate(stream, 1):
            self.assertNotIn("refusals", frame)
            if tasks := frame.get("deliveries"):
                count -= len(tasks)
                outcomes = [lease_of(task) | outcome(decode(task["spec"].get("payload", ""))) for task in tasks]
                stream.say({"frameNumber": number, "outcomes": outcomes, "goodbye": count == 0})

    def get(self, task: str, **fields: Any) -> Json:
        return dict(self.call("GetTask", taskId=task, **fields)["task"])

    def state(self, task: str) -> str:
        return word(self.get(task)["state"])

    def blocked(self, task: str) -> str:
        until(lambda: self.state(task) == "blocked")
        return task

    def ends(self, task: str, state: str) -> Json:
        found: Json = self.call("WaitTask", taskId=task)["task"]
        self.assertEqual(word(found["state"]), state, found)
        return found

    def result(self, task: str) -> Any:
        return decode(self.ends(task, "completed").get("result", ""))

    def failure(self, task: str) -> str:
        found = self.ends(task, "dead")
        self.assertEqual(word(found["deadReason"]), "child_failed")
        return str(found["attempts"][-1]["error"]["message"])

    def steps(self, task: str) -> dict[str, Json]:
        return {one["name"]: one for one in self.call("GetWorkflow", taskId=task).get("steps", [])}

    def child_of(self, task: str, name: str) -> str:
        return str(until(lambda: self.steps(task).get(name, {}).get("taskId")))

    def count(self, counter: str, queue: str = "q") -> int:
        return int(self.call("GetQueue", name=queue)["queue"].get("stats", {}).get(counter, 0))

    def findings(self, queue: str = "q") -> list[str]:
        return [finding["code"] for finding in self.call("GetQueue", name=queue)["queue"].get("findings", [])]

    def reasons(self, task: str) -> list[str]:
        return [reason["code"] for reason in self.call("ExplainTask", taskId=task)["reasons"]]

    def storage_status(self) -> Json:
        """Empty while a compaction reopens the store."""
        try:
            return self.call("GetStorageStatus")
        except Refused as error:
            self.assertEqual(error.code, "unavailable")
            return {}

    def start_bulk(self, action: str, rate: float = 0, **conditions: Any) -> str:
        spec = {"action": action, "rate": rate, "filter": {"queue": "q", **conditions}}
        return str(self.call("StartBulkJob", spec=spec)["job"]["jobId"])

    def await_bulk(self, job: str) -> Json:
        until(lambda: "endTime" in self.call("GetBulkJob", jobId=job)["job"])
        return dict(self.call("GetBulkJob", jobId=job)["job"])
