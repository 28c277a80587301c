"""Fixtures that run the brokers and the Python worker of the previous release."""

import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.old_build import PREVIOUS_RELEASE, extract, old_programs
from harness.paths import BIN
from harness.task_case import TaskCase
from harness.task_cluster import TWO_PARTITIONS, TaskCluster

OLD_WORKER = """
import penstock
worker = penstock.Worker(queues=["q"])

@worker.task("h")
def double(number: int) -> int:
    if number < 0:
        raise ConnectionError("no response")
    return 2 * number

worker.run()
"""


class MixedCluster(TaskCluster):
    def upgrade(self, name: str) -> None:
        self.cluster.end(name, how=signal.SIGTERM)
        self.cluster.setup["programs"] = str(BIN)
        self.cluster.start(name)
        self.cluster.await_well()

    def begin_mixed(self) -> None:
        """Starts the old leaders a and b, and the upgraded follower c."""
        cluster = self.make(*TWO_PARTITIONS)
        cluster.setup["programs"] = str(old_programs(PREVIOUS_RELEASE))
        cluster.start()
        cluster.begin()
        self.lead("a", "b")
        self.upgrade("c")


class OldWorkerCase(TaskCase):
    def start_old_worker(self) -> None:
        """The worker doubles the `number` of tasks of the type h, and fails if it is negative."""
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        extract(PREVIOUS_RELEASE, directory, "CMakeLists.txt", "LICENSE", "proto", "client/python")
        subprocess.run([sys.executable, "-m", "venv", directory / "env"], check=True)
        python = directory / "env/bin/python"
        subprocess.run([python, "-m", "pip", "install", "--quiet", directory / "client/python"], check=True)

        environment = {"PENSTOCK_ENDPOINT": f"127.0.0.1:{self.b.grpc_port}"}
        worker = self.enterContext(subprocess.Popen([python, "-c", OLD_WORKER], env=environment))
        self.addCleanup(worker.kill)
