"""A long run: a driver works while the broker restarts and connections break, and the history is judged at the end."""

import argparse
import base64
import random
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from typing import Any

from kit.broker import Broker
from kit.driver import Driver, Json
from kit.messages import Api
from kit.problem import Problem
from kit.relay import Relay
from kit.tap import ADJUSTED, MICROS, History, SessionTap

_PROTO = Path(__file__).parent.parent.parent.parent / "proto"
_QUEUES = ("plain", "ordered")
_WORKERS = ("w0", "w1")
_CLIENTS = ("c0", "c1")
_GRACE = 1.5
_LIVENESS = 60.0
"""Seconds in which everything has to end once the faults are over."""
_CALLS_OPEN = 200
_PACE = 0.005
"""Seconds between two enqueues, so that slow machines keep up."""
_COUNTS = {"dead", "enqueued_total", "completed_total", "failed_total", "cancelled_total", "dead_total"}
_CONNECTION = ("cut", "refuse", "hold answers", "hold requests", "lose answer", "lose request")


class Soak:
    """One run. The parts are told apart by names: clients enqueue, workers run, the broker and the network fail."""

    def __init__(self, folder: Path, program: Path, command: list[str], seed: int, log: Path) -> None:
        self._random = random.Random(seed)
        self._api = Api(_PROTO)
        self._log = log.open("w", encoding="utf-8")
        self.history_path = folder / "history.jsonl"
        self._history = History(self.history_path)
        grace = ["--sessions.grace", f"{_GRACE}s", "--sessions.reclaim-window", "3s"]
        self._broker = Broker(program, self._api, grace)
        self._driver = Driver(command, self._note)
        self._relays = {name: Relay(self._broker.endpoint) for name in _CLIENTS}
        vouched = round((_GRACE - 0.1) * MICROS)
        for name in _WORKERS:
            tap = SessionTap(self._history, self._api, name, vouched)
            self._relays[name] = Relay(self._broker.endpoint, tap)
        self._made = 0
        self._tasks: set[str] = set()
        self._end = 0.0  # of the faults and of new tasks

    def run(self, seconds: float) -> None:
        """Problem: something does not come to its end."""
        self._history.write("config", max_commit=10 * MICROS, liveness=round(_LIVENESS * MICROS))
        for queue in _QUEUES:
            self._broker.call("AdminService.CreateQueue", {"queue": {"name": queue}})
        self._driver.on_run(self._decide)
        for name in _CLIENTS:
            self._ask({"do": "open", "client": name, "endpoint": self._relays[name].endpoint, "timeout": 60})
        for name in _WORKERS:
            self._ask(self._work(name, self._relays[name].endpoint))
        self._end = time.monotonic() + seconds
        producer = threading.Thread(target=self._produce)
        producer.start()
        self._break_things()
        producer.join()
        self._history.write("quiet")
        self._drain()

    def close(self) -> None:
        self._driver.on_run(None)
        for run in self._driver.open_runs():
            self._driver.send({"do": "end", "run": run, "outcome": "done"})
        self._driver.close()
        for relay in self._relays.values():
            relay.close()
        self._broker.close()
        self._history.close()
        self._log.close()

    def _note(self, who: str, line: str) -> None:
        self._log.write(f"{who} {line}\n")

    def _ask(self, request: Json) -> Any:
        said = self._driver.ask(request)
        if "error" in said:
            raise Problem(f"{request['do']}: {said['error']}")
        return said.get("ok")

    def _work(self, name: str, endpoint: str) -> Json:
        types = [{"type": "one"}, {"type": "two", "max_concurrency": 3}]
        queues = list(_QUEUES)
        return {
            "do": "work", "worker": name, "name": name, "endpoint": endpoint, "queues": queues, "types": types,
            "concurrency": 8, "lease": 3, "drain_grace": 1,
        }  # fmt: skip

    # --- workers ---

    def _decide(self, run: Json) -> Json | None:
        """How a handler ends. Called as it begins; some take their time."""
        self._history.write("start", who=run["worker"], task=run["task_id"], token=int(run["fencing_token"]))
        end = self._draw_end(run["run"])
        if time.monotonic() > self._end or self._random.random() < 0.9:
            return end
        timer = threading.Timer(self._random.choice((0.05, 0.5, 3)) * self._random.random(), self._driver.send, [end])
        timer.daemon = True
        timer.start()
        return None

    def _draw_end(self, run: int) -> Json:
        draw = self._random.random()
        end = {"do": "end", "run": run, "error": {"message": "drawn by lot"}}
        if draw < 0.75:
            return {**end, "outcome": "done", "result": "ZG9uZQ=="}
        if draw < 0.85:
            return {**end, "outcome": "retry"}
        if draw < 0.9:
            return {**end, "outcome": "raise"}
        if draw < 0.95:
            return {**end, "outcome": "snooze", "delay": round(self._random.random(), 3)}
        return {**end, "outcome": "reject"}

    # --- clients ---

    def _produce(self) -> None:
        """Enqueues until the end, some calls at a time, and writes down what is asked and answered."""
        under_way: list[tuple[int, int, str]] = []
        while time.monotonic() < self._end or under_way:
            while time.monotonic() < self._end and len(under_way) < _CALLS_OPEN:
                under_way.append(self._enqueue())
                time.sleep(_PACE)
            number, call, client = under_way.pop(0)
            said = self._driver.answer(number, "enqueue", 2 * _LIVENESS)
            if "error" in said:
                unsure = said["error"]["code"] in ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED")
                self._history.write("enqueued", who=client, call=call, phase="unknown" if unsure else "fail")
                continue
            task = said["ok"]["task_id"]
            self._tasks.add(task)
            duplicate = bool(said["ok"].get("duplicate"))
            self._history.write("enqueued", who=client, call=call, phase="ok", task=task, dup=duplicate)

    def _enqueue(self) -> tuple[int, int, str]:
        self._made += 1
        client = self._random.choice(_CLIENTS)
        payload = f"{client}.{self._made}"
        backoff = self._random.randint(10, 300) / 1000
        attempts = self._random.randint(1, 4)
        line: Json = {"q": self._random.choice(_QUEUES), "type": self._random.choice(("one", "two"))}
        policy = {"max_attempts": attempts, "initial_backoff": backoff, "max_backoff": backoff, "jitter": 0}
        task: Json = {"queue": line["q"], "type": line["type"], "retry_policy": policy}
        if line["q"] == "ordered":
            line["key"] = task["key"] = f"k{self._random.randint(1, 20)}"
        elif self._random.random() < 0.2:
            task["delay"] = self._random.randint(10, 1500) / 1000
            line["delay"] = round(task["delay"] * MICROS) - ADJUSTED
        elif self._random.random() < 0.2:
            line["unique"] = f"u{self._random.randint(1, 20)}"
            task["unique_key"] = {"key": line["unique"]}
        self._history.write(
            "enqueue", who=client, call=self._made, i=0, payload=payload, max_attempts=attempts,
            backoff=round(backoff * MICROS) - ADJUSTED, max_backoff=round(backoff * MICROS) - ADJUSTED, **line
        )  # fmt: skip
        task["payload"] = base64.b64encode(payload.encode()).decode()
        return self._driver.send({"do": "enqueue", "client": client, "task": task}), self._made, client

    # --- faults ---

    def _break_things(self) -> None:
        while (left := self._end - time.monotonic()) > 0:
            time.sleep(min(left, self._random.uniform(0.05, 0.6)))
            if self._random.random() < 0.25:
                self._broker.call("DevService.StopBroker", {})
                time.sleep(self._random.uniform(0, 1))
                self._broker.call("DevService.StartBroker", {})
                continue
            relay = self._relays[self._random.choice(list(self._relays))]
            what = self._random.choice(_CONNECTION)
            relay.do(what)
            if what in ("refuse", "hold answers", "hold requests"):
                time.sleep(self._random.uniform(0, 2))  # some for longer than the session's grace
                relay.do("cut")
                relay.do("accept")
                relay.do("flow")
        for relay in self._relays.values():
            relay.heal()

    # --- the end ---

    def _drain(self) -> None:
        """Waits until nothing waits or runs, and writes down how everything is."""
        deadline = time.monotonic() + _LIVENESS
        while True:
            queues = self._broker.call("AdminService.ListQueues", {}).get("queues", [])
            stats = [queue.get("stats", {}) for queue in queues]
            if not any(stat.get(name) for stat in stats for name in ("scheduled", "available", "running", "retryable")):
                break
            if time.monotonic() > deadline:
                raise Problem(f"not everything has come to its end after {_LIVENESS:.0f} s: {stats}")
            time.sleep(0.05)
        self._history.write("drained")
        for name in _WORKERS:
            self._ask({"do": "stop", "worker": name})
        for task in sorted(self._tasks):
            state = self._broker.call("TaskService.GetTask", {"task_id": task})["task"]["state"]
            self._history.write("task", task=task, state=state)
        for queue in queues:
            counts = {name: value for name, value in queue["stats"].items() if name in _COUNTS}
            self._history.write("counters", q=queue["name"], **counts)


def main() -> int:
    """0: no promise was broken. 1: some were. 2: it could not begin."""
    parser = argparse.ArgumentParser(
        prog="tests/languages/soak",
        description="Lets a library work while the broker restarts and connections break, and judges what happened.",
    )
    programs = "folder of penstock-broker and penstock-histcheck (build/dev/bin)"
    parser.add_argument("--bin", type=Path, default=Path("build/dev/bin"), help=programs)
    parser.add_argument("--seconds", type=float, default=180, help="how long things break (180)")
    parser.add_argument("--seed", type=int, default=1, help="of what is drawn by lot (1)")
    parser.add_argument("--keep", type=Path, help="folder for the history and all that was said")
    parser.add_argument("driver", nargs="+", metavar="DRIVER", help="the command that starts the driver, after --")
    options = parser.parse_args()
    for name in ("penstock-broker", "penstock-histcheck"):
        if not (options.bin / name).exists():
            print(
                f"tests/languages/soak: there is no {options.bin / name}; name the folder with --bin", file=sys.stderr
            )
            return 2
    with tempfile.TemporaryDirectory() as temporary:
        folder = options.keep or Path(temporary)
        folder.mkdir(parents=True, exist_ok=True)
        soak = Soak(folder, options.bin / "penstock-broker", options.driver, options.seed, folder / "driver.log")
        try:
            soak.run(options.seconds)
        except Problem as problem:
            print(f"FAILED: {problem}")
            return 1
        finally:
            soak.close()
        return subprocess.run([options.bin / "penstock-histcheck", soak.history_path], check=False).returncode
