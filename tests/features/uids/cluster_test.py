#!/usr/bin/python3
"""Uids and WaitTasks through a follower, with partitions and across a failover."""

from harness.messages import word
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from uid_case import UidCase, new_uid, outcome_of


class Cluster(UidCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_a_uid_finds_its_partition(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        uid, cancelled, rejected, slow = (new_uid() for _ in range(4))
        wait, watch = self.open("WaitTask", taskId=uid), self.watch(uid)
        timed = self.open("WaitTask", taskId=slow, timeout="1s")
        self.assertEqual(self.peek(uid, "0.05s"), "scheduled")
        task = self.arrive(uid, "apart")
        self.arrive(slow, "apart.idle")
        self.take("t", "apart").complete()
        for response in (next(wait), list(watch)[-1]):
            self.assertEqual((response["task"]["taskId"], word(response["task"]["state"])), (task, "completed"))
        self.assertNotIn("finished", next(timed))

        watch = self.watch(rejected)
        self.reject(rejected, "apart")
        self.refused("failed_precondition", next, watch)
        self.call("CancelTask", taskId=cancelled)
        near = self.start({"type": "t"})
        self.take("t").complete()
        self.assertEqual(self.wait_once(uid, near), {0: "completed"})
        self.assertEqual(self.wait_once(near, uid), {0: "completed"})

        self.cluster.end("b")
        self.cluster.await_well("a", "c")
        self.cluster.start("b")
        self.lead("a", "c")
        self.use("a")
        self.assertEqual(self.state(self.arrive(cancelled, "apart")), "cancelled")
        outcomes = [outcome_of(entry) for entry in self.wait_all(near, uid, cancelled, rejected)]
        self.assertEqual(outcomes, ["completed", "completed", "cancelled", 9])
        self.verify()


if __name__ == "__main__":
    main()
