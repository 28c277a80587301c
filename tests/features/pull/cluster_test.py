#!/usr/bin/python3
"""The pull API through a follower, across a failover, with partitions and in a rolling upgrade."""

import signal

from harness.messages import lease_of
from harness.old_build import FORMAT_4_RELEASE, old_programs
from harness.paths import BIN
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


class Upgrade(PullCluster):
    def test_an_old_leader_rejects_polls_and_never_inherits_a_lease(self) -> None:
        cluster = self.make(*TWO_PARTITIONS)
        cluster.setup["programs"] = str(old_programs(FORMAT_4_RELEASE))
        cluster.start()
        cluster.begin()
        self.lead("a", "b")
        cluster.end("c", how=signal.SIGTERM)
        cluster.setup["programs"] = str(BIN)
        cluster.start("c")
        cluster.await_well()
        self.use("c")
        task = self.add()
        self.refused("unimplemented", self.lease)
        self.lead("c", "b")
        self.assertEqual(self.one()["taskId"], task)
        self.refused("failed_precondition", self.call, "HandOverCluster", broker="a", partition=0)


if __name__ == "__main__":
    main()
