#!/usr/bin/python3
"""Named costs across a failover."""

from cost_case import CostCase, costing, report
from harness.messages import lease_of
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main


class Cluster(CostCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_a_new_leader_knows_what_was_reported(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        self.create("apart", per="THROTTLE_PER_GROUP")
        report(self.running(10, "apart", group="acme"), tokens=15_000)
        self.start(costing(3000, queue="apart", group="initech"))
        lease = lease_of(self.call("Lease", queues=["apart"], workerName="w", duration="600s")["deliveries"][0])
        self.call("ReportCost", **lease, costs={"tokens": 1000})

        self.cluster.end("b")
        self.cluster.await_well("a", "c")
        self.cluster.start("b")
        self.lead("a", "c")
        self.use("b")
        self.assertEqual(self.used(), 18_000)
        self.call("Finish", queue="apart", outcomes=[lease | {"completed": {}}])
        self.assertEqual(self.used(), 16_000)
        self.verify()


if __name__ == "__main__":
    main()
