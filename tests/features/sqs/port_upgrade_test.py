"""The SQS port of an upgraded follower, while the leader runs ded253e."""

import signal

from harness.old_build import FORMAT_4_RELEASE, old_programs
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until
from local_cluster import LocalCluster
from sqs_case import bodies
from sqs_cluster import SqsClusterCase


class Upgrade(SqsClusterCase):
    def lead(self, name: str, partition: int) -> None:
        def leads() -> bool:
            self.cluster.penstock("cluster", "lead", name, "--partition", str(partition))
            return self.cluster.await_well(partition=partition) == name

        until(leads)

    def check(self, *options: str) -> None:
        cluster = self.make(*options)
        cluster.start(*cluster.members)
        cluster.setup["programs"] = str(old_programs(FORMAT_4_RELEASE))
        for name in cluster.brokers:
            cluster.launch(name, LocalCluster.command(cluster, name))  # without sqs.address
            cluster.await_start(name)
        cluster.begin()
        for partition in range(len(cluster.partitions())):
            self.lead("ab"[partition], partition)  # balanced, so that the leaders stay
        upgraded = "c"
        cluster.end(upgraded, how=signal.SIGTERM)
        cluster.setup["programs"] = str(BIN)
        cluster.launch(upgraded, [*cluster.command(upgraded), "--sqs.failover-timeout", "200ms"])
        cluster.await_start(upgraded)
        self.assertNotEqual(cluster.await_well(), upgraded)
        self.enqueue(at=upgraded)

        self.use(upgraded)
        for call in (self.create, self.send, self.receive):
            self.assertIn("the leader's version", self.rejected("ServiceUnavailable", call, "q"))
        self.assertIn("the leader's version", self.rejected("ServiceUnavailable", self.sqs.list_queues))

        self.lead(upgraded, 0)
        self.enqueue(at=upgraded)
        self.assertEqual(bodies(self.receive("q")), ["x", "x"])

    def test_an_old_leader_causes_a_503_until_it_hands_over(self) -> None:
        self.check()

    def test_with_partitions(self) -> None:
        self.check("--cluster.partitions", "apart")


if __name__ == "__main__":
    main()
