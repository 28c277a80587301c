#!/usr/bin/python3
"""Deletions with partitions and across a failover."""

from deletion_case import BY_KEY, KEY, DeletionCase
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main


class Cluster(DeletionCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def await_routes(self) -> None:
        """A follower learns of a new leader a moment later, and only the CLI retries."""
        self.ok("queue", "list", at="c")

    def fail_over(self) -> None:
        self.cluster.end("a")
        self.cluster.await_well("b", "c")
        self.cluster.start("a")
        self.lead("b", "c")
        self.await_routes()

    def test_deletions_survive_a_failover(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        self.await_routes()
        apart = self.handler(queue="apart", uniqueKey=KEY).complete()
        self.delete(**BY_KEY | {"queue": "apart"})
        self.check_deletions_survive(self.fail_over)
        self.assert_gone(apart)
        self.verify()


if __name__ == "__main__":
    main()
