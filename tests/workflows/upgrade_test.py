#!/usr/bin/python3
"""Workflows with the brokers and workers of the last release, which has none."""

import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from broker import BIN, main, until
from upgrade import RELEASE, build, git

from workflow_case import WorkflowCase, child, graph, step
from workflow_cluster import TWO_PARTITIONS, WorkflowCluster

OLD_WORKER = """
import penstock
worker = penstock.Worker(queues=["q"])

@worker.task("h")
def double(number: int) -> int:
    return 2 * number

worker.run()
"""


class OldBroker(WorkflowCluster):
    def upgrade(self, name: str) -> None:
        self.cluster.end(name, how=signal.SIGTERM)
        self.cluster.setup["programs"] = str(BIN)
        self.cluster.start(name)
        self.cluster.await_well()

    def test_an_old_leader_rejects_workflows_and_never_inherits_one(self) -> None:
        cluster = self.make(*TWO_PARTITIONS)
        cluster.setup["programs"] = str(Path(os.environ.get("PENSTOCK_OLD_BIN") or build(RELEASE)).resolve())
        cluster.start()
        cluster.begin()
        self.lead("a", "b")
        self.upgrade("c")
        spec = {"queue": "q", **graph(step("w", signal="go"), step("a", input="w"))}
        self.use("a")
        plain, run = self.start(child()), self.handler()
        for name in "ac":
            self.use(name)
            run.broker = self.b
            self.refused("invalid_argument", self.b.grpc, "Enqueue", {"task": spec})
            self.refused("unimplemented", run.steps)
            self.refused("unimplemented", run.apply, "s", run={})
        run.complete()
        self.refused("unimplemented", self.start_bulk, "cancel", workflows=True)
        self.refused("unimplemented", self.start_bulk, "cancel", parent=run.id)
        self.refused("unimplemented", self.call, "ListTasks", filter={"queue": "q", "parent": run.id})
        self.assertEqual(self.state(plain), "available")

        self.lead("c", "b")
        root = self.blocked(self.start(spec))
        handover = self.refused("failed_precondition", self.call, "HandOverCluster", broker="a", partition=0)
        self.assertIn("upgrade it first", handover)
        cluster.end("c")
        until(lambda: "format" in str(cluster.view("a").get("problems")))
        cluster.start("c")
        for name in "ab":
            self.upgrade(name)
        self.lead("a", "b")
        self.use("a")
        self.signal(root, "go", "yes")
        self.process("a", 1)
        self.assertEqual(self.result(root), "yes")
        self.verify()


class OldWorker(WorkflowCase):
    def test_an_old_worker_runs_graph_steps_but_no_task_with_a_journal(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        sources = git("archive", RELEASE, "CMakeLists.txt", "LICENSE", "proto", "client/python")
        subprocess.run(["tar", "-x", "-C", directory], input=sources, check=True)
        subprocess.run([sys.executable, "-m", "venv", directory / "env"], check=True)
        python = directory / "env/bin/python"
        subprocess.run([python, "-m", "pip", "install", "--quiet", directory / "client/python"], check=True)

        self.on_disk()
        durable = self.handler(payloadJson={"number": 1})
        durable.apply("s", run={})
        durable.end({"released": {}})
        environment = {"PENSTOCK_ENDPOINT": f"127.0.0.1:{self.b.grpc_port}"}
        worker = self.enterContext(subprocess.Popen([python, "-c", OLD_WORKER], env=environment))
        self.addCleanup(worker.kill)
        first = step("h", forEach="$input", inputs={"number": "$item"})
        second = step("again", forEach="h", inputs={"number": "$item"}, task={"type": "h"})
        self.assertEqual(self.result(self.start(graph(first, second, output="again"), payloadJson=[1, 2])), [4, 8])
        self.assertEqual(self.state(durable.id), "available")


if __name__ == "__main__":
    main()
