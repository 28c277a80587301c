#!/usr/bin/python3
"""The result cache through a follower, with partitions and across a failover."""

from cache_case import POLICY, CacheCase
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main


class Cluster(CacheCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_results_and_invalidations_survive_a_failover(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        kept, early = POLICY | {"key": "kept"}, POLICY | {"key": "early"}
        self.fill("kept", cache=kept)
        self.fill()
        self.fill(queue="cleared")
        self.fill(queue="apart")
        self.look("miss", cache=early)
        self.assertEqual(self.call("GetStatus")["totals"]["cache"]["misses"], "5")
        self.call("InvalidateCache", queue="q", key="k")
        self.call("InvalidateCache", queue="q", key="early")
        self.call("InvalidateCache", queue="cleared", all=True)
        self.call("InvalidateCache", queue="apart", all=True)

        self.cluster.end("a")
        self.cluster.await_well("b", "c")
        self.cluster.start("a")
        self.lead("b", "c")
        self.use("a")
        self.take("c").complete("outdated")
        self.assertEqual(self.result(self.look("hit", cache=kept)["taskId"]), "kept")
        self.look("miss")
        self.look("miss", cache=early)
        self.look("miss", queue="cleared")
        self.look("miss", queue="apart")
        self.verify()


if __name__ == "__main__":
    main()
