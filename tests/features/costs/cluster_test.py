#!/usr/bin/python3
"""Named costs across a failover, and in a rolling upgrade."""

from cost_case import CostCase, costing, report
from harness.messages import lease_of
from harness.old_build import FORMAT_5_RELEASE
from harness.old_release import MixedCluster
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


class OldBroker(CostCase, MixedCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_an_old_leader_is_reported_and_old_followers_replicate_costs(self) -> None:
        self.begin_mixed(FORMAT_5_RELEASE)
        for verb in "create", "update":
            run = self.cluster.penstock("throttle", verb, "old", "--queue=unused", "--rate=5/s", "--unit=u", at="a")
            self.assertNotEqual(run.returncode, 0)
            self.assertIn("upgrade the broker", run.stderr)

        self.lead("c", "b")
        self.use("c")
        self.create()
        report(self.running(10), tokens=15_000)
        for name in "ab":
            self.upgrade(name)
        self.lead("a", "b")
        self.use("a")
        self.assertEqual(self.used(), 15_000)
        self.verify()


if __name__ == "__main__":
    main()
