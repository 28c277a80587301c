#!/usr/bin/python3
"""Checks that depend on the caller or on a broker's options, in a cluster."""

import signal

from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from harness.waiting import until
from local_cluster import ClusterError


class Follower(TaskCluster):
    def installation(self, queue: str) -> str:
        return str(self.call("EnqueueMany", tasks=[{"queue": queue, "type": "t"}], spool={}).get("installation", ""))

    def test_untyped_binary_data_and_the_installation_id(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        self.refused("invalid_argument", self.b.enqueue, "apart", payload="order-42")
        self.assertEqual(until(lambda: self.installation("q")), until(lambda: self.installation("apart")))

    def test_a_bootstrap_keeps_the_installation_id_of_a_standalone_broker(self) -> None:
        cluster = self.make()
        self.start_standalone("b")
        self.use("b")
        spool = {"endpoint": cluster.endpoints, "installation": self.installation("q")}
        cluster.end("b", how=signal.SIGTERM)
        cluster.setup["options"] += TWO_PARTITIONS
        cluster.start()
        cluster.begin()
        self.lead("a", "c")
        self.use("c")
        until(lambda: self.installation("apart"))
        for queue in "q", "apart":
            tasks = [{"queue": queue, "type": "t"}]
            self.assertEqual(self.call("EnqueueMany", tasks=tasks, spool=spool)["installation"], spool["installation"])
            other = spool | {"installation": "another"}
            self.refused("permission_denied", self.call, "EnqueueMany", tasks=tasks, spool=other)


class AccessControl(TaskCluster):
    def test_a_broker_without_the_access_file_neither_leads_nor_restarts(self) -> None:
        cluster = self.begin()
        file = cluster.folder / "access.yaml"
        file.write_text('rules: [{who: [anonymous], queues: ["*"], rights: [all]}]')
        for name in "ab":
            cluster.end(name)
            cluster.launch(name, [*cluster.command(name), "--access.file", str(file)])
            cluster.await_start(name)
            cluster.await_well()
        self.lead("a")
        self.use("a")
        self.b.enqueue("q")

        until("c exits", lambda: cluster.penstock("cluster", "lead", "c") and cluster.pid("c") is None)
        self.assertIn("access.file is not set", cluster.log("c"))
        cluster.await_well("a", "b")
        with self.assertRaisesRegex(ClusterError, "cannot start: .* access.file is not set"):
            cluster.start("c")


if __name__ == "__main__":
    main()
