#!/usr/bin/python3
"""Workflows with the brokers and workers of ded253e, which has none."""

from harness.messages import child, graph, step
from harness.old_release import MixedCluster, OldWorkerCase
from harness.tiers import main
from harness.waiting import until


class OldBroker(MixedCluster):
    def test_an_old_leader_rejects_workflows_and_never_inherits_one(self) -> None:
        self.begin_mixed()
        cluster = self.cluster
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


class OldWorker(OldWorkerCase):
    def test_an_old_worker_runs_graph_steps_but_no_task_with_a_journal(self) -> None:
        self.on_disk()
        durable = self.handler(payloadJson={"number": 1})
        durable.apply("s", run={})
        durable.end({"released": {}})
        self.start_old_worker()
        first = step("h", forEach="$input", inputs={"number": "$item"})
        second = step("again", forEach="h", inputs={"number": "$item"}, task={"type": "h"})
        self.assertEqual(self.result(self.start(graph(first, second, output="again"), payloadJson=[1, 2])), [4, 8])
        self.assertEqual(self.state(durable.id), "available")


if __name__ == "__main__":
    main()
