#!/usr/bin/python3
"""Stored references to queues prevent a change of partitions, and misplaced queues can be removed."""

import signal

from harness.messages import child, graph, step
from harness.task_cluster import TaskCluster
from harness.tiers import main
from harness.waiting import until
from workflow_case import WorkflowCase


def later_step_in(queue):
    return graph(step("w", signal="go"), step("send", "w", task={"queue": queue}))


class Placement(WorkflowCase, TaskCluster):
    def check(self, *patterns):
        return self.cluster.penstock("cluster", "check-partitions", *patterns)

    def blocks(self, queue, reference):
        ran = self.check(queue)
        self.assertIn(f"{reference} queue {queue} is in partition 0, and would belong to partition 1", ran.stderr)
        self.assertEqual(ran.returncode, 6)

    def allows(self, *patterns):
        ran = self.check(*patterns)
        self.assertEqual(ran.returncode, 0, ran.stderr)

    def restart(self, patterns):
        self.cluster.end("a", how=signal.SIGTERM)
        self.cluster.launch("a", [*self.cluster.command("a"), "--limits.memory=4GiB", "--cluster.partitions", patterns])
        self.cluster.await_start("a")
        self.await_etcd()

    def test_every_stored_reference_prevents_a_change(self):
        self.begin(brokers=1)
        self.use("a")
        waiting = self.blocked(self.start(later_step_in("r.step")))
        self.blocks("r.step", f"step send of workflow {waiting} for")
        outer = {"workflow": {"name": "outer", "steps": [{"name": "inner", "task": later_step_in("r.nested")}]}}
        delayed = self.start(outer, delay="3600s")
        self.blocks("r.nested", f"step inner of workflow {delayed} for")

        dead = self.start(graph(step("first"), step("send", "first", task={"queue": "r.dead"})))
        self.take("first").reject()
        self.failure(dead)
        self.blocks("r.dead", f"step send of workflow {dead} for")

        handler = self.start({"type": "h"})
        run = self.take("h")
        run.apply("undo", origin={}, deferred={**child(queue="r.deferred"), "payload": "eHh4" * 1000})
        self.blocks("r.deferred", f"step undo of workflow {handler} for")
        # So many steps get their own keys.
        for number in range(40):
            run.apply(f"s{number}", run={"followUps": [child(queue=f"r.follow-up{number}")] * 3})
        self.blocks("r.follow-up39", f"step s39 of workflow {handler} for")

        task = {"queue": "q", **later_step_in("r.scheduled")}
        self.call("CreateSchedule", schedule={"name": "yearly", "times": {"cron": "0 0 1 6 *"}, "task": task})
        self.blocks("r.scheduled", "step send of schedule yearly for")
        self.call("ReportSource", queue="r.source", name="outbox", kind="outbox", relay={"instance": "i", "state": 2})
        self.blocks("r.source", "source outbox of")

        self.ok("queue", "create", "r.dlq")
        self.ok("queue", "create", "origin", "--dead-letter-queue", "r.dlq", "--max-attempts", "1")
        letter = self.start({"type": "t"}, queue="origin")
        self.take("t", "origin").end({"failed": {"error": {"message": "no"}}})
        self.ok("queue", "delete", "origin", "--yes")
        self.blocks("origin", f"dead letter {letter} of")
        self.ok("queue", "delete", "r.dlq", "--yes", "--force")

        self.ok("task", "cancel", waiting, delayed)
        self.ends(waiting, "cancelled")
        self.allows("r.step r.nested origin")
        self.restart("r.dead")
        for force in ((), ("--accept-loss", "--partition", "0")):
            self.assertIn(f"workflow {dead}", self.cluster.penstock("cluster", "begin", "--anew", *force).stderr)
        self.restart("r.step")
        self.ok("cluster", "begin", "--anew")

    def test_restored_data_with_a_misplaced_queue_is_served_and_reported(self):
        cluster = self.make(brokers=1)
        cluster.start("etcd-a")
        self.start_standalone("a")
        self.use("a")
        stranded, existing, absent = (self.blocked(self.start(later_step_in(name))) for name in ("mail", "mail", "sms"))
        self.signal(stranded, "go", 1)
        until("the step has started", lambda: "mail" in self.ok("queue", "list", "-o", "name"))
        unreachable = self.start(child(), queue="mail")
        self.restart("mail sms")
        self.assertIn("add --anew --accept-loss", cluster.penstock("cluster", "begin").stderr)
        begun = cluster.penstock("cluster", "begin", "--anew", "--accept-loss", "--partition", "0")
        self.assertIn("warning: queue mail is misplaced", begun.stderr)
        self.ok("cluster", "begin")
        self.use("a")
        self.await_problem("penstock queue delete mail --partition 0")
        self.assertIn("misplaced in partition 0", self.ok("explain", unreachable))
        self.allows("mail sms", "push")

        for workflow in (existing, absent):
            self.signal(workflow, "go", 1)
            self.assertIn("belongs to partition 1", str(self.failure(workflow)))
        kept = self.start(child(), queue="mail")
        self.assertCountEqual(self.ok("queue", "list", "-o", "name").split(), ["mail", "mail", "q"])

        delete = ("queue", "delete", "mail", "--yes", "--partition")
        self.assertIn("is not misplaced", cluster.penstock(*delete, "1", "--force").stderr)
        self.assertIn("has 2 waiting", cluster.penstock(*delete, "0").stderr)
        self.ok(*delete, "0", "--force")
        self.failure(stranded)
        self.assertEqual(self.state(kept), "available")
        until("the problem is gone", lambda: "misplaced" not in str(cluster.view()["problems"]))
        self.verify()


if __name__ == "__main__":
    main()
