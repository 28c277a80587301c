#!/usr/bin/python3
"""Source cursors through a follower, with partitions and across a failover."""

from cursor_case import CursorCase
from harness.messages import child
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main


class Cluster(CursorCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_cursors_stay_in_their_partitions_and_survive_a_failover(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "a")
        self.use("c")
        self.assertIn("partition", self.refused("invalid_argument", self.advance, tasks=[child(queue="apart")]))
        versions = {queue: self.advance(queue=queue, tasks=[]) for queue in ("q", "apart")}
        moved = self.refused("failed_precondition", self.call, "CheckPartitions", partitions=["apart q"])
        self.assertIn("source cursor s", moved)
        owner = self.report(queue="apart", gaps=["7 records"])
        versions["apart"] = self.call("SeekCursor", queue="apart", name="s", target={"latest": True})["version"]

        self.cluster.end("a")
        self.cluster.await_well("b", "c")
        self.cluster.start("a")
        self.lead("c", "b")
        self.use("a")
        self.assertEqual(self.listed(), ["s,apart", "s,q"])
        self.assertIn("source s: it has a gap: 7 records", self.problems())
        self.assertEqual(self.report(queue="apart"), owner)
        self.call("AcknowledgeGaps", queue="apart", name="s")
        self.assertNotIn("gap", self.problems())
        self.assertEqual(self.cursor("apart")["seek"]["target"], {"latest": True})
        for queue, version in versions.items():
            self.assertGreater(int(self.advance(version, queue)), int(version))
            self.refused("aborted", self.advance, version, queue)
            self.assertEqual(self.count("available", queue), 1)
        self.verify()


if __name__ == "__main__":
    main()
