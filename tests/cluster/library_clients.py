"""Producers and workers of the Python, TypeScript and Go libraries, run through the drivers of tests/languages."""

import collections
import os
import subprocess
from pathlib import Path

from harness.paths import BIN, ROOT
from harness.waiting import until
from kit.driver import Driver
from machines import enter_own_network, run

PYTHON = [f"{ROOT}/client/python/build/env/bin/python", f"{ROOT}/client/python/tests/driver.py"]
DRIVERS = {
    "python": [*PYTHON, "threads"],
    "python-async": [*PYTHON, "async"],
    "typescript": ["node", f"{ROOT}/client/typescript/build/test/conformance/driver.js"],
    "go": [f"{ROOT}/client/go/build/driver"],
}
ALL_DRIVERS = {**DRIVERS, "cpp": [f"{BIN}/language_driver"]}
TIMEOUT = 120


def build_and_isolate():
    """Builds the drivers, which may download packages, then restarts this program in its own namespaces."""
    if "PENSTOCK_OWN_NETWORK" not in os.environ:
        for language in ("python", "typescript", "go"):
            run("env", f"PENSTOCK_BIN={BIN}", ROOT / "client" / language / "check", "driver")
    enter_own_network()
    run("ip", "link", "set", "lo", "up")


def new_network():
    """Returns the id of a process that holds a new network namespace."""
    pid = os.spawnlp(os.P_NOWAIT, "unshare", "unshare", "--net", "sleep", "infinity")
    until("the namespace exists", lambda: Path(f"/proc/{pid}/exe").readlink().name == "sleep")
    return str(pid)


def connections_to(address):
    """The established TCP connections, one line each, with their processes."""
    command = ["ss", "-Htnp", "state", "established", "dst", address]
    return subprocess.check_output(command, text=True).splitlines()


class LibraryClient:
    """One process with a client and, after start_worker, a worker. Its queue is named after its language."""

    def __init__(self, name, prefix=(), **connection):
        self.name = name
        self.connection = connection
        self.log = collections.deque(maxlen=15)
        self.driver = Driver([*prefix, *ALL_DRIVERS[name]], lambda who, line: self.log.append(f"{who} {line[:300]}"))
        self.ask("open", timeout=TIMEOUT, **connection)

    def send(self, action, **fields):
        return self.driver.send({"do": action, "client": "c", **fields})

    def response(self, request):
        response = self.driver.answer(request, f"request {request} to {self.name}", 2 * TIMEOUT)
        assert "error" not in response, "\n".join([f"{self.name}: {response}", *self.log.copy()])
        return response.get("ok")

    def ask(self, action, **fields):
        return self.response(self.send(action, **fields))

    def event(self, kind, matches=lambda event: True):
        def wanted(event):
            return event["event"] == kind and ("error" in event or matches(event))

        until(f"{self.name} reports '{kind}'", lambda: self.driver.events(wanted))
        event = self.driver.event(wanted, kind)
        assert "error" not in event, f"{self.name}: {event}"
        return event

    def start_worker(self):
        """Tasks of type `quick` complete at once. Those of type `held` run until the test ends them."""
        done = {"do": "end", "outcome": "done"}
        self.driver.on_run(lambda task: {**done, "run": task["run"]} if task["spec"]["type"] == "quick" else None)
        types = [{"type": "quick"}, {"type": "held"}]
        self.ask("work", worker="w", queues=[self.name], types=types, concurrency=4, **self.connection)

    def enqueue(self, **task):
        return self.ask("enqueue", task={"queue": self.name, "type": "quick", **task})["task_id"]

    def run_task(self):
        task = self.ask("wait", task_id=self.enqueue(), timeout=TIMEOUT)
        assert task["state"] == "completed", f"{self.name}: {task}"

    def close(self):
        self.driver.kill()
