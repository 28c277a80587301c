#!/usr/bin/python3
"""Circuit breakers through a follower, with partitions and across a failover."""

from breaker_case import BreakerCase
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main


class Cluster(BreakerCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_an_open_circuit_survives_a_failover(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        self.create("apart", per="THROTTLE_PER_GROUP")
        task = self.trip("apart", group="acme")
        self.trip("apart", group="initech")

        self.cluster.end("b")
        self.cluster.await_well("a", "c")
        self.cluster.start("b")
        self.lead("a", "c")
        self.use("b")
        self.assertEqual(self.call("GetStatus")["broker"]["openCircuits"], "2")
        self.assertEqual(self.reason(task)["throttle"], "crm")
        self.assertEqual(self.reset("acme"), 1)
        self.assertEqual(self.take("c", "apart").complete(), task)
        self.verify()


if __name__ == "__main__":
    main()
