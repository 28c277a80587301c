#!/usr/bin/python3
"""The pull API through a follower, across a failover and with partitions."""

from harness.messages import lease_of
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from pull_case import PullCase, ids


class PullCluster(PullCase, TaskCluster):  # type: ignore[misc]
    """Both bases define `refused`; that of PullCase applies."""


class Cluster(PullCluster):
    def test_a_receipt_survives_a_failover(self) -> None:
        leader = self.begin().await_well()
        self.use(self.others(leader)[0])
        self.poll().close()
        self.await_polls(0)
        poll = self.poll(requestId="r")
        task = self.add()
        [delivery] = self.received(poll)
        self.cluster.end(leader)
        self.cluster.await_well(*self.others(leader))
        self.cluster.start(leader)
        self.cluster.await_well()
        self.use(leader)
        self.assertEqual(self.lease(), [])
        self.assertEqual(lease_of(self.one(requestId="r")), lease_of(delivery))
        self.assertEqual(self.finish(delivery), [])
        self.ends(task, "completed")
        self.verify()

    def test_calls_go_to_the_partition_of_their_queue(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        self.assertIn("partition", self.refused("invalid_argument", self.lease, queues=["q", "apart"]))
        for queue in ("q", "apart"):
            task, delivery = self.add(queue=queue), self.one(queues=[queue])
            self.assertEqual(ids(self.extend(delivery)["leases"]), [task])
            self.assertEqual(self.finish(delivery), [])


if __name__ == "__main__":
    main()
