#!/usr/bin/python3
"""Checks that depend on the caller, through a follower."""

from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from harness.waiting import until


class Follower(TaskCluster):
    def installation(self, queue: str) -> str:
        return str(self.call("EnqueueMany", tasks=[{"queue": queue, "type": "t"}], spool={}).get("installation", ""))

    def test_untyped_binary_data_and_the_installation_id(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        self.refused("invalid_argument", self.b.enqueue, "apart", payload="order-42")
        self.assertEqual(until(lambda: self.installation("q")), until(lambda: self.installation("apart")))


if __name__ == "__main__":
    main()
