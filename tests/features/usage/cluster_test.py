#!/usr/bin/python3
"""Stored bytes with partitions and across a failover."""

from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from usage_case import LARGE, UNIT, UsageCase


class Cluster(UsageCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_totals_and_limits_survive_a_failover(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        self.configure("q", maxStoredBytes=11 * UNIT)
        tasks = self.store_ten_values()
        self.start(LARGE, queue="apart")
        total = self.stored() + self.stored("apart")

        self.cluster.end("a")
        self.cluster.await_well("b", "c")
        self.cluster.start("a")
        self.lead("b", "c")
        self.assertEqual(int(self.call("GetStatus")["totals"]["storedBytes"]), total)
        self.refused("resource_exhausted", self.start, LARGE)
        for task in tasks:
            self.call("DeleteTask", taskId=task)
        self.await_empty()
        self.verify()


if __name__ == "__main__":
    main()
