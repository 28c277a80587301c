#!/usr/bin/python3
"""Dead-letter queues through a follower, with partitions and across a failover."""

from dead_letter_case import DeadLetterCase
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from harness.waiting import until


class Cluster(DeadLetterCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_a_move_stays_in_its_partition_and_survives_a_failover(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        self.create_queues()
        self.configure("apart")
        self.assertIn("partition", self.refused("invalid_argument", self.update, "q", deadLetterQueue="apart"))
        self.assertIn("partition", self.refused("invalid_argument", self.start_move, targetQueue="apart"))
        for value in range(5):
            self.fail_task(value, key="k")
        self.update("q", maxWaiting=2)
        job = self.start_move()
        until(lambda: self.count("available") == 2)

        self.cluster.end("a")
        self.cluster.await_well("b", "c")
        self.cluster.start("a")
        self.lead("c", "b")
        self.use("a")
        self.update("q", maxWaiting=0)
        self.assertEqual(self.await_bulk(job)["changed"], "5")
        self.assertEqual(self.drain(), list(range(5)))
        self.assertEqual(self.place(self.fail_task()), ("dlq", "available"))
        self.verify()


if __name__ == "__main__":
    main()
