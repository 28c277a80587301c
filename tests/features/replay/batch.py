"""Runs many trials at once, so that one SIGKILL interrupts them all."""

import heapq
import select
import time
from contextlib import closing

from deployment import Broker, Interpreter, Json
from harness.waiting import LIMIT, until
from programs import RELEASES, TASK_ATTEMPTS
from trial import Reply, Trial

QUEUE = "replay"
MIN_POLL_SECONDS = 0.05
MAX_POLL_SECONDS = 0.5
# The libraries refuse a handler that waits outside steps for 10 s, as an `interrupt` node does until its crash.
OVERDUE_SECONDS = 9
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
        self._workers = [interpreter]
        # By due time. The ID of a response is the index of its worker and that worker's own ID.
        self._replies: list[tuple[float, tuple[int, int], Json]] = []
        self._waiting_since: dict[Trial, float] = {}

    def run(self, trials: list[Trial]) -> None:
        """The trials must not have different setups."""
        if all(trial.interruption.setup != "release" for trial in trials):
            self._run(trials)
            return
        self._end_worker()
        self.interpreter.start(self.broker.endpoint, RELEASES[0])
        with closing(self.interpreter.sibling(self.broker.endpoint, RELEASES[1])) as second:
            self._workers.append(second)
            until("both releases connect", lambda: {each.get("release") for each in self._sessions()} >= set(RELEASES))
            self._run(trials)
            self._workers.pop()
        self._end_worker()
        self.restart()

    def restart(self) -> None:
        self.interpreter.start(self.broker.endpoint)

    def _run(self, trials: list[Trial]) -> None:
        results = self.broker.call("TaskService/EnqueueMany", tasks=[TASK] * len(trials))["results"]
        for trial, result in zip(trials, results, strict=True):
            trial.task_id = result["taskId"]
            self._trials[trial.task_id] = trial
        self._serve(trials)
        while waiting := [trial for trial in trials if trial.awaits_crash or trial.awaits_drain]:
            if waiting[0].awaits_drain:
                self._drain(waiting)
            else:
                self._crash(waiting)
            self.restart()
            self._serve(waiting)

    def _crash(self, trials: list[Trial]) -> None:
        for trial in trials:
            for response in trial.last_words:
                self._send(response)
        self._end_worker()
        now = time.monotonic()
        for trial in trials:
            trial.overdue = now - self._waiting_since.pop(trial, now) > OVERDUE_SECONDS
            trial.on_crash()

    def _drain(self, trials: list[Trial]) -> None:
        self.interpreter.drain()
        until("the worker drains", lambda: all(each.get("draining") for each in self._sessions()))
        for trial in trials:
            self._schedule(trial.on_drain())
        deadline = time.monotonic() + self._patience
        while not self.interpreter.exited:
            assert time.monotonic() < deadline, "the worker does not exit after SIGTERM"
            self._exchange(time.monotonic() + MIN_POLL_SECONDS)
        self._end_worker()
        for trial in trials:
            trial.awaits_drain = False

    def _end_worker(self) -> None:
        self.interpreter.close()
        self._replies.clear()

    def _serve(self, trials: list[Trial]) -> None:
        """Returns when each trial has ended, awaits the crash or the drain, or hangs."""
        # Adding up intervals instead of reading the clock keeps a stalled machine from looking like a hang.
        idle, interval = 0.0, MIN_POLL_SECONDS
        while trials and idle < self._patience:
            idle = 0 if self._exchange(time.monotonic() + interval) else idle + interval
            start = time.monotonic()
            tasks = self._unfinished()
            # On a busy machine, frequent polls would take the CPU from the interpreter.
            interval = min(max(MIN_POLL_SECONDS, 10 * (time.monotonic() - start)), MAX_POLL_SECONDS)
            trials = [each for each in trials if not (each.history.ending or each.awaits_crash or each.awaits_drain)]
            for trial in trials:
                # A list can miss a task that is changing its state.
                task = tasks.get(trial.task_id) or trial.task()
                if task["state"] not in UNFINISHED:
                    trial.on_end()
                elif task["state"] == "TASK_STATE_BLOCKED":
                    if "stop" in task:
                        trial.on_stop(task["stop"])
                    else:
                        trial.on_blocked()

    def _exchange(self, deadline: float) -> bool:
        """Responds to the interpreters until the deadline. Returns whether they sent a request."""
        active = False
        while (now := time.monotonic()) < deadline and not self.interpreter.exited:
            while self._replies and self._replies[0][0] <= now:
                self._send(heapq.heappop(self._replies)[2])
            wake = min(deadline, self._replies[0][0]) if self._replies else deadline
            for worker in select.select(self._workers, [], [], max(0, wake - now))[0]:
                for request in worker.receive():
                    active = True
                    request.update(id=(self._workers.index(worker), request["id"]), release=worker.release)
                    trial = self._trials[request["task"]]
                    self._schedule(trial.on_request(request))
                    if request["ask"] == "interrupt" and trial.awaits_crash:
                        self._waiting_since[trial] = now
        return active

    def _schedule(self, replies: list[Reply]) -> None:
        for delay, response in replies:
            heapq.heappush(self._replies, (time.monotonic() + delay, response["id"], response))

    def _send(self, response: Json) -> None:
        worker, number = response["id"]
        self._workers[worker].send({**response, "id": number})

    def _unfinished(self) -> dict[str, Json]:
        page = self.broker.call("TaskService/ListTasks", filter={"queue": QUEUE, "states": UNFINISHED}, pageSize=1000)
        return {task["taskId"]: task for task in page.get("tasks", [])}

    def _sessions(self) -> list[Json]:
        workers = self.broker.call("AdminService/ListWorkers").get("workers", [])
        return [worker for worker in workers if worker.get("connected")]
