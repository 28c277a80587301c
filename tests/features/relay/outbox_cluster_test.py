#!/usr/bin/python3
"""One outbox for two partitions, across a failover."""

from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from outbox_case import OutboxCase, numbers


class Cluster(OutboxCase, TaskCluster):
    def test_new_leaders_know_which_rows_were_enqueued(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "a")
        self.use("c")
        self.db.run(self.db.block_deletes)
        for queue in ("q", "apart"):
            self.db.commit(*numbers(700), queue=queue)
        self.relay(self.db.source()).await_log("source is down .*blocked")
        self.cluster.end("a")
        self.db.run(self.db.allow_deletes)
        self.db.await_pending()
        self.cluster.start("a")
        self.lead("c", "b")
        self.use("a")
        for queue in ("q", "apart"):
            self.db.commit(b"last", queue=queue)
            self.assert_relayed(*numbers(700), b"last", queue=queue)
        self.assertNotIn("gaps", self.call("ListSources")["sources"][0])
        self.verify()

    @property
    def endpoint(self) -> str:
        return self.cluster.endpoints


if __name__ == "__main__":
    main()
