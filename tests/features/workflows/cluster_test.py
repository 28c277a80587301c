#!/usr/bin/python3
"""Workflows through a follower, across failovers and with partitions."""

from harness.messages import child, encode, graph, step
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from workflow_case import WorkflowCase, page


class Cluster(WorkflowCase, TaskCluster):
    def fail_over(self) -> None:
        leader = self.cluster.await_well()
        self.cluster.end(leader)
        self.cluster.await_well(*self.others(leader))
        self.cluster.start(leader)
        self.cluster.await_well()
        self.use(leader)

    def test_a_workflow_survives_a_failover_at_every_stage(self) -> None:
        self.use(self.others(self.begin().await_well())[0])
        root = self.start(graph(step("h"), step("w", "h", signal="go"), step("join", inputs={"h": "h", "w": "w"})))
        run = self.take("h")
        run.apply("r", run={"result": {"data": encode("once")}})
        run.apply("m", map=page(range(1500), end=1000))
        run.end({"released": {}})
        self.process("c", 400)
        self.signal(root, "go", "yes", requestId="r")
        self.fail_over()

        self.signal(root, "go", "yes", requestId="r")
        self.assertEqual(len(self.call("GetWorkflow", taskId=root)["unreadSignals"]), 1)
        run = self.take("h")
        run.apply("m", map=page(range(1500), run.steps()["m"]["nextOffset"]))
        run.suspend("m")
        self.fail_over()

        self.process("c", 1100)
        run = self.take("h")
        self.assertEqual(run.results("m"), list(range(1500)))
        run.complete(run.results("r"))
        self.take("join").reject()
        self.failure(root)
        self.fail_over()

        self.call("RetryWorkflow", taskId=root)
        self.process("join", 1)
        self.assertEqual(self.result(root), {"h": ["once"], "w": "yes"})
        self.assertEqual(self.count("enqueuedTotal"), 1503)
        self.verify()

    def test_a_workflow_stays_in_one_partition(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        split = {"queue": "apart", **graph(step("a", task={"queue": "mail"}))}
        for method in ("ValidateWorkflow", "Enqueue"):
            message = self.refused("invalid_argument", self.call, method, task=split)
            self.assertRegex(message, r"steps\[0\].task.queue: mail is in partition 0.* apart is in partition 1")
        spec = graph(step("w", signal="go"), step("h", "w"))
        first, second = (self.blocked(self.start(spec, queue=name, uniqueKey={"key": "u"})) for name in ("q", "apart"))
        self.assertEqual(self.call("GetStatus")["totals"]["blocked"], "2")
        self.assertEqual(len(self.call("SearchTasks", filter={"workflows": True})["tasks"]), 2)
        self.assertEqual(self.call("SignalTask", queue="apart", uniqueKey="u", name="go")["taskId"], second)
        run = self.take("h", "apart")
        self.assertIn("partition", self.refused("invalid_argument", run.apply, "s", call=child()))
        run.apply("s", call=child(queue="apart.more"))
        run.complete(1)
        self.assertEqual(self.result(second), 1)
        plain = self.start(child())
        self.await_bulk(self.start_bulk("cancel", workflows=True))
        self.ends(first, "cancelled")
        self.assertEqual(self.state(plain), "available")
        self.verify()


if __name__ == "__main__":
    main()
