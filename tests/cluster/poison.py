"""One task that kills its penstock-worker, among seven healthy ones."""

import json
import subprocess

from harness.paths import BIN
from harness.waiting import until

QUEUE = "poisoned"


class PoisonedQueue:
    def __init__(self, case):
        self.case = case
        self.crashes = 0
        options = ("x", "--max-attempts", "2", "-o", "name", "--timeout", "2m")
        self.healthy = [case.ok("enqueue", QUEUE, "healthy", *options, "--key", f"k{n}").strip() for n in range(3)]
        self.healthy += [case.ok("enqueue", QUEUE, "healthy", *options).strip() for _ in range(4)]
        self.poison = case.ok("enqueue", QUEUE, "poison", *options).strip()

    def get(self, task):
        return json.loads(self.case.ok("task", "get", task, "-o", "json", "--timeout", "2m"))

    def start_worker(self, healthy, poison):
        """The shell commands find the worker's process id in $WORKER."""
        cluster = self.case.cluster
        commands = {"healthy": healthy, "poison": poison}
        pid_file = str(cluster.folder / "poisoned.pid")
        handlers = [
            {"type": name, "command": ["sh", "-c", f'read WORKER < "$0"; {command}', pid_file]}
            for name, command in commands.items()
        ]
        config = cluster.folder / "poisoned.yaml"
        config.write_text(json.dumps({"broker": cluster.endpoints, "queues": [QUEUE], "handlers": handlers}))
        command = ["sh", "-c", 'echo $$ > "$2"; exec "$0" --config "$1"', BIN / "penstock-worker", config, pid_file]
        with (cluster.folder / "poisoned.log").open("a") as log:
            worker = subprocess.Popen(command, stderr=log)
        self.case.addCleanup(worker.wait)
        self.case.addCleanup(worker.kill)
        return worker

    def await_loss(self):
        self.crashes += 1
        until("the run is lost", lambda: self.get(self.poison).get("lost_runs") == self.crashes)

    def make_suspects(self):
        """Loses all eight tasks together, twice."""
        hang = "exec tail --pid $WORKER -f /dev/null"
        for _ in range(2):
            worker = self.start_worker(hang, hang)
            for task in (*self.healthy, self.poison):
                until("it starts", lambda task=task: len(self.get(task).get("attempts", [])) > self.crashes)
            worker.kill()
            self.await_loss()

    def crash_a_worker(self):
        self.case.assertEqual(self.start_worker("true", "kill -9 $WORKER").wait(120), -9)
        self.await_loss()

    def assert_only_the_culprit_dies(self):
        while self.crashes < 5:
            self.crash_a_worker()
        self.case.assertEqual(self.get(self.poison).get("dead_reason"), "DEAD_REASON_QUARANTINED")
        worker = self.start_worker("true", "true")
        self.case.ok("task", "wait", *self.healthy, "--timeout", "2m")
        self.case.ok("task", "retry", self.poison)
        self.case.ok("task", "wait", self.poison, "--timeout", "2m")
        worker.terminate()
        worker.wait(120)
