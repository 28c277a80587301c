"""A test case with real brokers and a worker to monitor."""

import json
import os
import tempfile
import unittest
from collections.abc import Sequence
from pathlib import Path

from files import ROOT
from harness.waiting import until
from local_cluster import HTTP, LocalCluster
from prometheus_api import responds

BIN = Path(os.environ.get("PENSTOCK_BIN", ROOT / "build/dev/bin")).resolve()
# Offsets of ports that LocalCluster reserves but does not use.
WORKER, PROMETHEUS = 6, 7


class InstallationCase(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="penstock_monitoring_")))
        (self.directory / "backups").mkdir()

    def create(self, brokers: int, *options: str) -> None:
        options += ("--disk.ballast=0", "--disk.watermark=1MiB", f"--backup.dir={self.directory}/backups")
        LocalCluster.create(self.directory, BIN, brokers=brokers, members=1, options=options)
        self.cluster = LocalCluster(self.directory)
        self.addCleanup(self.cluster.end)
        self.broker_targets = [self.cluster.address(name, HTTP) for name in self.cluster.brokers]
        self.worker_target = self.cluster.address("a", WORKER)

    def start_standalone(self, *options: str) -> None:
        self.create(1, *options)
        command = self.cluster.command("a")
        etcd = command.index("--cluster.etcd")
        self.launch("a", command[:etcd] + command[etcd + 2 :])
        self.cluster.await_start("a")

    def start_cluster(self, *options: str) -> None:
        self.create(3, "--cluster.failover-after=30s", *options)
        self.cluster.start()
        self.cluster.begin()

    def start_worker(self, *queues: str) -> None:
        handlers = [{"type": "succeed", "command": ["true"]}, {"type": "fail", "command": ["false"]}]
        config = {"broker": self.cluster.endpoints, "queues": queues, "handlers": handlers}
        (self.directory / "worker.yaml").write_text(json.dumps({**config, "health_address": self.worker_target}))
        self.launch("worker", [f"{BIN}/penstock-worker", "--config=worker.yaml"])
        until("the worker is connected", lambda: responds(f"http://{self.worker_target}/readyz"))

    def launch(self, name: str, command: Sequence[str]) -> None:
        self.cluster.launch(name, command)
        self.addCleanup(self.cluster.end, name)

    def penstock(self, *arguments: str) -> None:
        done = self.cluster.penstock(*arguments, "--timeout=2m")
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
