#!/usr/bin/python3
"""Quotas across partitions and failovers."""

import json
import re
import tempfile
from pathlib import Path

from harness.broker import Refused
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from harness.waiting import until
from quota_case import LARGE, SMALL, TWO_LARGE, QuotaCase


class Cluster(QuotaCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    token = None

    def accepts(self, queue: str) -> bool:
        try:
            self.call("DeleteTask", taskId=self.start(LARGE, queue=queue))
        except Refused as error:
            self.assertIn("quota", error.message)
            return False
        return True

    def test_partitions_share_quotas_also_after_a_failover(self) -> None:
        file = Path(self.enterContext(tempfile.TemporaryDirectory())) / "access.yaml"
        rules = [{"who": ["anonymous"], "queues": ["*"], "rights": ["all"]}]
        quotas = [
            {"name": "mail", "queues": ["q", "apart"], "stored_bytes": TWO_LARGE},
            {"name": "rate", "queues": ["*-rate"], "enqueue_rate": 1},
        ]
        file.write_text(json.dumps({"rules": rules, "quotas": quotas}))
        self.begin(*TWO_PARTITIONS, "--access.file", str(file))
        self.lead("a", "b")
        self.use("c")
        self.start(LARGE)
        remote = self.start(LARGE, queue="apart")
        until(lambda: not self.accepts("q") and not self.accepts("apart"))
        self.assertEqual(self.quota()["storedBytes"], self.call("GetStatus")["totals"]["storedBytes"])

        self.call("EnqueueMany", tasks=[SMALL | {"queue": "apart-rate"}] * 1_000)
        until("partition 0 waits for the batch", self.waits_for_minutes)
        self.start(SMALL, queue="light-rate")

        self.cluster.end("a")
        self.cluster.await_well("b", "c")
        self.use("c")
        self.rejects(LARGE)
        self.start(LARGE, queue="billing")
        self.call("DeleteTask", taskId=remote)
        until(lambda: self.accepts("q"))

    def waits_for_minutes(self) -> bool:
        try:
            self.call("EnqueueMany", tasks=[SMALL | {"queue": "q-rate"}] * 2)
        except Refused as error:
            return re.search(r"retry in \d+m\b", error.message) is not None
        return False


if __name__ == "__main__":
    main()
