"""Measures how a worker's CPU time grows with the length of a loop that has a `run` step and a child per turn."""

import select
from collections import Counter

from batch import MIN_POLL_SECONDS, TASK, UNFINISHED
from deployment import Broker, Interpreter, Json
from harness.waiting import until

SHORT_TURNS = 50
LONG_TURNS = 500
TARGET_RATIO = 15
# A handler that is replayed for every child needs one run per turn.
MAX_RUNS = LONG_TURNS // 10


def measure(broker: Broker, interpreter: Interpreter) -> int:
    """Prints the CPU times, and returns the exit code. Only the number of runs decides it."""
    # The first loop pays for imports and compilation.
    _run_loop(broker, interpreter, SHORT_TURNS)
    repeats, start = LONG_TURNS // SHORT_TURNS, interpreter.cpu_seconds()
    for _ in range(repeats):
        _run_loop(broker, interpreter, SHORT_TURNS)
    middle = interpreter.cpu_seconds()
    runs = _run_loop(broker, interpreter, LONG_TURNS)
    short, long = (middle - start) / repeats, interpreter.cpu_seconds() - middle
    print(f"worker CPU time: {short:.3f} s for {SHORT_TURNS} turns, {long:.3f} s for {LONG_TURNS} turns")
    print(f"ratio: {long / short:.1f} (target: at most {TARGET_RATIO})")
    print(f"runs for {LONG_TURNS} turns: {runs} (limit: {MAX_RUNS})")
    return 0 if runs <= MAX_RUNS else 1


def _run_loop(broker: Broker, interpreter: Interpreter, turns: int) -> int:
    """Returns the number of runs of the handler."""
    # A growing trace would make the interpreter itself quadratic.
    turn = [{"op": "run", "name": "model"}, {"op": "call", "name": "tool"}, {"op": "forget"}]
    program = [{"op": "loop", "times": turns, "body": turn}]
    task_id = broker.call("TaskService/EnqueueMany", tasks=[TASK])["results"][0]["taskId"]
    requests: Counter[str] = Counter()

    def serve() -> Json | None:
        """Responds until the interpreter pauses. Returns the task if it has ended or stopped."""
        while select.select([interpreter], [], [], MIN_POLL_SECONDS)[0]:
            for request in interpreter.receive():
                requests[request["ask"]] += 1
                response = {"program": program} if request["ask"] == "program" else {"value": "v"}
                interpreter.send({"id": request["id"], **response})
        task: Json = broker.call("TaskService/GetTask", taskId=task_id)["task"]
        return task if task["state"] not in UNFINISHED or "stop" in task else None

    task = until("the loop ends", serve, interval=0)
    assert task["state"] == "TASK_STATE_COMPLETED", task
    assert requests["effect"] == 2 * turns, requests
    return requests["program"]
