"""Runs graphs and durable handlers through outages, and checks that no acknowledged step is lost or repeated.

Each execution of a step returns a unique value, and a workflow's result contains the values of all its steps.
"""

import http.client
import itertools
import threading
import uuid
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any, Self

from harness.broker import Broker, Refused
from harness.messages import Json, completed, decode, graph, lease_of, step
from harness.waiting import until

QUEUE = "flows"
KINDS = ("graph", "handler")
STEPS = ("first", "child", "signal", "last")
SLEEP = "0.2s"


@dataclass
class Flow:
    name: str
    task: str = ""
    acknowledged: dict[str, str] = field(default_factory=dict)

    def execute(self, step_name: str) -> str:
        assert step_name not in self.acknowledged, f"the stored step {step_name} runs again: {self}"
        return uuid.uuid4().hex


def graph_of(flow: Flow) -> Json:
    task = {"headers": {"flow": flow.name}}
    return graph(
        step("first", task=task),
        step("sleep", "first", sleep=SLEEP),
        step("child", "sleep", task=task),
        step("signal", "child", signal="go"),
        step("last", "signal", task=task),
        step("join", task=task, inputs={name: name for name in STEPS}),
    )


class WorkflowTraffic:
    """Runs inside a `with` block. Calls go to the brokers in turn."""

    def __init__(self, brokers: Sequence[Broker]) -> None:
        self._brokers = itertools.cycle(brokers)
        self._flows: dict[str, Flow] = {}
        self._finished = dict.fromkeys(KINDS, 0)
        self._draining, self._stopped = threading.Event(), threading.Event()
        self._pool = ThreadPoolExecutor(1 + len(KINDS))

    def __enter__(self) -> Self:
        # A single worker records each acknowledgement before it leases again.
        self._worker = self._pool.submit(self._work)
        self._producers = [self._pool.submit(self._produce, kind) for kind in KINDS]
        return self

    def __exit__(self, *_: object) -> None:
        self._stopped.set()
        self._pool.shutdown()

    def park(self) -> list[Flow]:
        """Runs one workflow of each kind up to its signal."""
        flows = [self._start(kind) for kind in KINDS]

        def waits(flow: Flow) -> bool:
            steps = self._call("GetWorkflow", taskId=flow.task).get("steps", [])
            return any((one["name"], one["state"]) == ("signal", "STEP_STATE_RUNNING") for one in steps)

        self._until("the workflows wait for their signals", lambda: all(map(waits, flows)))
        return flows

    def signal(self, flow: Flow) -> None:
        value = flow.execute("signal")
        self._call("SignalTask", taskId=flow.task, name="go", value={"dataJson": value}, requestId=value)
        flow.acknowledged["signal"] = value

    def await_progress(self) -> None:
        """Until a workflow of each kind has both started and ended."""
        goals = {kind: count + 2 for kind, count in self._finished.items()}
        self._until("workflows complete", lambda: all(self._finished[kind] >= goals[kind] for kind in KINDS))

    def drain(self) -> int:
        """Checks the results of all workflows, and returns their number."""
        self._draining.set()
        self._until("the producers stop", lambda: all(producer.done() for producer in self._producers))
        self._until("all workflows complete", lambda: all(map(self._has_completed, self._flows.values())))
        return len(self._flows)

    def _until(self, what: str, condition: Callable[[], bool]) -> None:
        def probe() -> bool:
            holds = condition()
            for actor in (self._worker, *self._producers):
                if actor.done():
                    actor.result()
            return holds

        until(what, probe)

    def _call(self, method: str, /, **request: Any) -> Json:
        """Retries through outages, so the request must be idempotent."""

        def attempt() -> list[Json]:
            assert not self._stopped.is_set(), "the traffic has stopped"
            try:
                return [next(self._brokers).web(method, request)]
            except (ConnectionError, http.client.HTTPException):
                return []
            except Refused as error:
                if error.code != "unavailable":
                    raise
                return []

        return until(f"a broker answers {method}", attempt)[0]

    def _start(self, kind: str) -> Flow:
        flow = Flow(uuid.uuid4().hex)
        self._flows[flow.name] = flow
        spec = graph_of(flow) if kind == "graph" else {"type": "handler", "headers": {"flow": flow.name}}
        flow.task = self._call("Enqueue", task={"queue": QUEUE, **spec}, requestId=flow.name)["result"]["taskId"]
        return flow

    def _has_completed(self, flow: Flow) -> bool:
        task = self._call("WaitTask", taskId=flow.task, timeout="1s")["task"]
        if "endTime" not in task:
            return False
        assert task["state"] == "TASK_STATE_COMPLETED", task
        result = decode(task["result"])
        assert set(result) == set(STEPS) and flow.acknowledged.items() <= result.items(), f"{flow} returned {result}"
        return True

    def _produce(self, kind: str) -> None:
        while not self._draining.is_set():
            flow = self._start(kind)
            self.signal(flow)
            while not self._has_completed(flow):
                pass
            self._finished[kind] += 1

    def _work(self) -> None:
        poll = {"queues": [QUEUE], "durableSteps": True, "wait": "1s", "duration": "10s"}
        while not self._stopped.is_set():
            for delivery in self._call("Lease", requestId=uuid.uuid4().hex, **poll).get("deliveries", []):
                try:
                    self._run(delivery["spec"], lease_of(delivery))
                except Refused as error:
                    if error.code != "aborted":  # The lease expired, so the task will be delivered again.
                        raise

    def _run(self, spec: Json, lease: Json) -> None:
        flow, task_type = self._flows[spec["headers"]["flow"]], spec["type"]
        if task_type == "handler":
            self._finish(lease, self._replay(flow, lease))
        elif task_type == "join":
            self._finish(lease, completed(decode(spec["payload"])))
        else:
            value = flow.execute(task_type)
            if self._finish(lease, completed(value)):
                flow.acknowledged[task_type] = value

    def _finish(self, lease: Json, outcome: Json) -> bool:
        return not self._call("Finish", queue=QUEUE, outcomes=[lease | outcome]).get("refusals")

    def _replay(self, flow: Flow, lease: Json) -> Json:
        """Runs the durable handler until it has to wait, and returns its outcome."""
        waits: dict[str, Json] = {
            "sleep": {"sleep": SLEEP},
            "child": {"call": {"queue": QUEUE, "type": "child", "headers": {"flow": flow.name}}},
            "signal": {"signal": {"name": "go"}},
        }
        steps = {one["name"]: one for one in self._call("ReadSteps", **lease).get("steps", [])}
        for name in ("first", *waits, "last"):
            if name not in steps and name in waits:
                steps[name] = self._call("ApplyStep", name=name, **waits[name], **lease)["step"]
            elif name not in steps:
                value = flow.execute(name)
                steps[name] = self._call("ApplyStep", name=name, run={"result": {"dataJson": value}}, **lease)["step"]
                flow.acknowledged[name] = value
            if steps[name]["state"] == "STEP_STATE_RUNNING":
                return {"snoozed": {"steps": [name]}}
        return completed({name: decode(steps[name]["result"]["data"]) for name in STEPS})
