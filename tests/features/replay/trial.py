"""Plays the outside world for one task: responds to its bodies, sends its signals and interrupts it."""

import base64
import copy
import json
import random
from dataclasses import dataclass

from deployment import Broker, CallFailed, Json
from history import Effect, History
from oracle import Point
from programs import CHILD, LAST_STEP, RESUME, STYLES, TIMEOUT, Block, insert, walk

# A response, and the seconds by which to delay it.
Reply = tuple[float, Json]
# A handler that needs more runs is in an endless loop.
MAX_RUNS = 200
LATE_RESPONSE_SECONDS = 0.15
AT_EFFECTS = ("kill", "drain", "cancel")
# These kinds insert a wait for the signal RESUME.
AT_WAITS = ("suspend", "cancel-wait", "edit", "release")


@dataclass(frozen=True)
class Interruption:
    """README.md describes the kinds. `number` counts effects for the kinds in AT_EFFECTS, and otherwise points."""

    kind: str = "none"
    number: int = 0
    point: Point = ((), "")

    @property
    def crashes(self) -> bool:
        return self.kind in ("kill", "crash") or (self.kind == "suspend" and self.number % 2 == 0)

    @property
    def setup(self) -> str:
        """What the task's batch must do to its workers. Empty if any batch will do."""
        return "crash" if self.crashes else self.kind if self.kind in ("drain", "release") else ""

    def __str__(self) -> str:
        return f"{self.kind}:{self.number}"


class Trial:
    def __init__(self, broker: Broker, seed: int, program: Block, interruption: Interruption) -> None:
        # The trials of a program differ in their timing and idioms.
        self._random = random.Random(f"{seed} {interruption}")
        program = copy.deepcopy(program)
        for node in walk(program):
            if "style" in node and interruption.kind != "none":
                node["style"] = self._random.randrange(STYLES)

        self.seed, self.program, self.interruption = seed, program, interruption
        self.task_id = ""
        self.history = History()
        self.interrupted = False
        self.awaits_crash = False
        self.awaits_drain = False
        # The crash came so late that the library may have refused the wait for it.
        self.overdue = False
        self.runs = 0
        # Sent just before SIGKILL, which then races with the request that stores the step.
        self.last_words: list[Json] = []
        if interruption.kind in AT_WAITS:
            self.program = insert(program, interruption.point[0], {"op": "signal", "name": RESUME, "signal": RESUME})

        self._broker = broker
        nodes = list(walk(program))
        self._steps = {node["name"]: node for node in nodes if "name" in node}
        self._unsent = [node["signal"] for node in nodes if node["op"] == "signal"]
        self._random.shuffle(self._unsent)
        self._slow = {node["releases"] for node in nodes if "releases" in node}
        self._held: dict[str, list[Reply]] = {}
        self._released: set[str] = set()

    def on_request(self, request: Json) -> list[Reply]:
        if request["ask"] == "effect":
            replies = self._on_effect(request)
        elif request["ask"] == "program":
            replies = [(0, {"id": request["id"], "program": self._begin_run(request)})]
        else:
            self.interrupted = True
            self.awaits_crash = self.interruption.crashes
            self.history.retries += not self.awaits_crash
            replies = [(0, {"id": request["id"]})]
        return [] if self.awaits_crash or self.runs > MAX_RUNS else replies

    def on_blocked(self) -> None:
        if self.interruption.kind in AT_WAITS and self._waits_to_resume():
            self._on_wait()
        else:
            self._send_next_signal()

    def on_stop(self, stop: Json) -> None:
        self.history.ending, self.history.output = "stopped", stop["message"]

    def on_drain(self) -> list[Reply]:
        """Called when the worker has begun to drain."""
        return []

    def on_crash(self) -> None:
        self.awaits_crash, self.history.crashed = False, True
        self.last_words.clear()
        self._held.clear()

    def on_end(self) -> None:
        task = self._broker.call("TaskService/WaitTask", taskId=self.task_id)["task"]
        if task["state"] == "TASK_STATE_COMPLETED":
            self.history.output = json.loads(base64.b64decode(task["result"]))
        else:
            self.history.output = task.get("attempts", [{}])[-1].get("error", {}).get("message", "")
            self._count_unread()
        self.history.ending = task.get("deadReason", task["state"]).split("_", 2)[2].lower()

    def task(self) -> Json:
        task: Json = self._broker.call("TaskService/GetTask", taskId=self.task_id)["task"]
        return task

    def workflow(self) -> Json:
        return self._broker.call("WorkflowService/GetWorkflow", taskId=self.task_id)

    def category(self) -> str:
        """Returns the name under which the summary counts the trial."""
        return self.interruption.kind if self.interrupted else "none"

    def describe(self) -> str:
        return f"interrupted: {self.interrupted} {self.interruption.point}"

    def _on_wait(self) -> None:
        """Called while the task waits for RESUME."""
        self.awaits_crash = not self.interrupted and self.interruption.crashes
        self.interrupted = True
        if not self.awaits_crash:
            self._signal(RESUME, RESUME)

    def _begin_run(self, request: Json) -> Block:
        self.runs += 1
        while self.runs == 1 and self._random.random() < 0.3:
            self._send_next_signal()
        if self.interruption.kind in ("crash", "retry") and not self.interrupted:
            position, scope = self.interruption.point
            return insert(self.program, position, {"op": "interrupt", "scope": scope})
        return self.program

    def _on_effect(self, request: Json) -> list[Reply]:
        name = request["step"]
        node = self._steps[name.partition(".")[0]]
        count = 1 + sum(effect.step == name for effect in self.history.effects)
        label = node["label"] if count <= node.get("fails", 0) else ""
        value = f"{name}#{count}" if label else f"{name.rpartition('.')[2] if 'items' in node else 'v'}{count}"
        effect = Effect(name, request["trace"], value, label, self.history.crashed)
        response = {"id": request["id"], **_outcome(effect)}
        is_held = node["name"] in self._slow and name not in self._released

        if self.interruption.kind == "kill" and self.interruption.number == len(self.history.effects):
            self.interrupted = self.awaits_crash = True
            if not is_held and self._random.random() < 0.5:
                self.last_words.append(response)
        self.history.effects.append(effect)
        if name == LAST_STEP:
            # A completed task no longer has its signals.
            self._count_unread()
        elif self._random.random() < 0.35:
            self._send_next_signal()

        delay = LATE_RESPONSE_SECONDS if label == TIMEOUT else self._random.choice((0, 0, 0.002, 0.008, 0.02))
        replies = [(delay, response)]
        if is_held:
            self._held.setdefault(name, []).extend(replies)
            return []
        if "releases" in node:
            slow = node["releases"] + name.removeprefix(node["name"])
            # If the slow step has not even started, a crash now leaves no record of the race.
            if slow in self._held or not self.awaits_crash:
                self._released.add(slow)
                replies += self._held.pop(slow, [])
            elif response in self.last_words:
                # This step must run again, because nothing else releases the slow one.
                self.last_words.remove(response)
        return replies

    def _waits_to_resume(self) -> bool:
        workflow = self.workflow()
        running = [step.get("type") for step in workflow.get("steps", []) if step["state"] == "STEP_STATE_RUNNING"]
        return RESUME in running and all(signal["name"] != RESUME for signal in workflow.get("unreadSignals", []))

    def _count_unread(self) -> None:
        self._unsent.clear()
        if self.history.signals:
            self.history.unread = [signal["name"] for signal in self.workflow().get("unreadSignals", [])]

    def _send_next_signal(self) -> None:
        if self._unsent:
            name = self._unsent.pop()
            values = self.history.signals.setdefault(name, [])
            if self._signal(name, value := f"{name}{len(values) + 1}"):
                values.append(value)

    def _signal(self, name: str, value: str) -> bool:
        """Returns False if the task has ended."""
        data = {"data": base64.b64encode(json.dumps(value).encode()).decode(), "contentType": "application/json"}
        try:
            self._broker.call("WorkflowService/SignalTask", taskId=self.task_id, name=name, value=data)
        except CallFailed as error:
            if error.code != "failed_precondition":
                raise
            return False
        return True


def _outcome(effect: Effect) -> Json:
    if effect.label in ("", TIMEOUT):
        return {"value": effect.value}
    error, code = ("Declined", "0") if effect.label == CHILD else effect.label.split(":")
    return {"error": error, "code": int(code), "message": effect.value}
