"""Runs many trials at once, so that one SIGKILL interrupts them all."""

import heapq
import time
from collections.abc import Iterator

from deployment import Broker, Interpreter, Json
from harness.waiting import LIMIT
from programs import TASK_ATTEMPTS
from trial import Trial

QUEUE = "replay"
MIN_POLL_SECONDS = 0.05
MAX_POLL_SECONDS = 0.5
TASK = {
    "queue": QUEUE,
    "type": "program",
    "payloadJson": {},
    "retryPolicy": {"maxAttempts": TASK_ATTEMPTS, "initialBackoff": "0.001s", "maxBackoff": "0.001s"},
}
UNFINISHED = [f"TASK_STATE_{state}" for state in ("AVAILABLE", "SCHEDULED", "RETRYABLE", "RUNNING", "BLOCKED")]


class BatchRunner:
    def __init__(self, broker: Broker, interpreter: Interpreter, patience: float = LIMIT) -> None:
        """Tasks hang if the interpreter sends no request for `patience` seconds."""
        self.broker, self.interpreter, self._patience = broker, interpreter, patience
        self._trials: dict[str, Trial] = {}
        self._replies: list[tuple[float, int, Json]] = []

    def run(self, trials: list[Trial]) -> None:
        results = self.broker.call("TaskService/EnqueueMany", tasks=[TASK] * len(trials))["results"]
        for trial, result in zip(trials, results, strict=True):
            trial.task_id = result["taskId"]
            self._trials[trial.task_id] = trial
        self._serve(trials)
        while waiting := [trial for trial in trials if trial.awaits_crash]:
            for trial in waiting:
                for response in trial.last_words:
                    self.interpreter.send(response)
            self.interpreter.close()
            self._replies.clear()
            for trial in trials:
                trial.on_crash()
            self.restart()
            self._serve(waiting)

    def restart(self) -> None:
        self.interpreter.start(self.broker.endpoint)

    def _serve(self, trials: list[Trial]) -> None:
        """Returns when each trial has ended, awaits the crash or hangs."""
        # Adding up intervals instead of reading the clock keeps a stalled machine from looking like a hang.
        idle, interval = 0.0, MIN_POLL_SECONDS
        while trials and idle < self._patience:
            idle = 0 if self._exchange(time.monotonic() + interval) else idle + interval
            start = time.monotonic()
            states = dict(self._unfinished())
            # On a busy machine, frequent polls would take the CPU from the interpreter.
            interval = min(max(MIN_POLL_SECONDS, 10 * (time.monotonic() - start)), MAX_POLL_SECONDS)
            trials = [trial for trial in trials if not trial.history.ending and not trial.awaits_crash]
            for trial in trials:
                # A list can miss a task that is changing its state.
                state = states.get(trial.task_id) or self._state(trial)
                if state == "TASK_STATE_BLOCKED":
                    trial.on_blocked()
                elif state not in UNFINISHED:
                    trial.on_end()

    def _exchange(self, deadline: float) -> bool:
        """Responds to the interpreter until the deadline. Returns whether it sent a request."""
        active = False
        while (now := time.monotonic()) < deadline:
            while self._replies and self._replies[0][0] <= now:
                self.interpreter.send(heapq.heappop(self._replies)[2])
            wake = min(deadline, self._replies[0][0]) if self._replies else deadline
            for request in self.interpreter.receive(wake - now):
                active = True
                for delay, response in self._trials[request["task"]].on_request(request):
                    heapq.heappush(self._replies, (time.monotonic() + delay, response["id"], response))
        return active

    def _unfinished(self) -> Iterator[tuple[str, str]]:
        page = self.broker.call("TaskService/ListTasks", filter={"queue": QUEUE, "states": UNFINISHED}, pageSize=1000)
        return ((task["taskId"], task["state"]) for task in page.get("tasks", []))

    def _state(self, trial: Trial) -> str:
        return str(self.broker.call("TaskService/GetTask", taskId=trial.task_id)["task"]["state"])
