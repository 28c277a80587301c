#!/usr/bin/python3
"""Event tasks through a follower, with partitions and across a failover."""

from event_case import EventCase
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main


class Cluster(EventCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_events_stay_in_their_partition_and_survive_a_failover(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        self.create_queues()
        self.configure("apart")
        self.assertIn("partition", self.refused("invalid_argument", self.update, "q", events={"queue": "apart"}))
        ended = [self.handler().complete()]

        self.cluster.end("a")
        self.cluster.await_well("b", "c")
        self.cluster.start("a")
        self.lead("c", "b")
        self.use("a")
        ended.append(self.handler().complete())
        self.assertEqual([self.event("completed")["subject"] for _ in ended], ended)
        self.assertEqual(self.emitted(), 2)
        self.verify()


if __name__ == "__main__":
    main()
