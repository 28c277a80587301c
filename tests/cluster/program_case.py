"""A test case that runs a standalone broker, penstock-worker and the CLI."""

import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

from cluster_paths import BIN

from cluster_case import SMALL
from local_cluster import until

TIMEOUT = 120
ECHO = {"type": "echo", "command": ["cat"]}


class ProgramCase(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = {"PATH": os.environ["PATH"]}

    def start(self, name, *command):
        with (self.folder / f"{name}.log").open("w") as log:
            process = subprocess.Popen(command, cwd=self.folder, env=self.environment, stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def log(self, name):
        return (self.folder / f"{name}.log").read_text()

    def start_broker(self, *options, name="broker", address="127.0.0.1:0"):
        """Returns the process and its address. PENSTOCK_ENDPOINT is set to the first broker's."""
        listeners = ["--grpc.address", address, "--http.address", "", "--web.address", ""]
        process = self.start(name, BIN / "penstock-broker", "--data-dir", name, *SMALL, *listeners, *options)
        until("the broker listens", lambda: "ready grpc=" in self.log(name) or process.poll() is not None)
        self.assertIn("ready grpc=", self.log(name))
        address = address.split(":")[0] + ":" + self.log(name).split("ready grpc=")[1].split()[0]
        self.environment.setdefault("PENSTOCK_ENDPOINT", address)
        return process, address

    def start_worker(self, handler, *options, prefix=()):
        (self.folder / "worker.yaml").write_text(json.dumps({"queues": ["q"], "handlers": [handler]}))
        return self.start("worker", *prefix, BIN / "penstock-worker", "--config", "worker.yaml", *options)

    def run_program(self, program, *arguments, code=0, **variables):
        environment = {**self.environment, **variables}
        command = [BIN / program, *arguments]
        done = subprocess.run(command, cwd=self.folder, env=environment, capture_output=True, timeout=TIMEOUT)
        self.assertEqual(done.returncode, code, done.stderr)
        return (done.stderr if code else done.stdout).decode().strip()

    def run_task(self, task_type, payload=""):
        return self.run_program("penstock", "enqueue", "q", task_type, payload, "--max-attempts=1", "--wait")
