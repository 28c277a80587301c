"""A test case that runs a standalone broker, penstock-worker and the CLI."""

import json
import os
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness.cluster_case import SMALL
from harness.launcher import BrokerProcess
from harness.paths import BIN
from harness.waiting import LIMIT

TIMEOUT = LIMIT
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

    def start_broker(self, *options, name="broker", address="127.0.0.1:0", prefix=()):
        """Returns the process and its address. PENSTOCK_ENDPOINT is set to the first broker's."""
        listeners = ["--grpc.address", address, "--http.address", "", "--web.address", ""]
        options = ("--data-dir", name, *SMALL, *listeners, *options)
        log = self.folder / f"{name}.log"
        process = BrokerProcess(*options, log=log, prefix=prefix, cwd=self.folder, env=self.environment)
        self.addCleanup(process.stop, signal.SIGKILL)
        address = f"{address.split(':')[0]}:{process.grpc_port}"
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
