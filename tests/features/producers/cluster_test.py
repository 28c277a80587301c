#!/usr/bin/python3
"""Changes in one partition reach the audit log, which another broker leads, through a third broker."""

import hashlib
import json
import tempfile
from pathlib import Path

from harness.broker import GrpcStream, b64
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main
from producer_case import ProducerCase, keyed


class Cluster(ProducerCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def test_forwarded_changes_are_recorded_once(self) -> None:
        file = Path(self.enterContext(tempfile.TemporaryDirectory())) / "access.yaml"
        rules = [{"who": ["anonymous"], "queues": ["*"], "rights": ["all"]}]
        tokens = [
            {"who": who, "sha256": hashlib.sha256(who.encode()).hexdigest(), "ends": "2099-01-01"}
            for who in ("root", "shop")
        ]
        file.write_text(json.dumps({"rules": rules, "tokens": tokens}))
        self.begin(*TWO_PARTITIONS, "--access.file", str(file))
        self.lead("a", "b")
        self.use("c")
        spec = keyed("k", queue="apart")
        task = self.start(spec)
        self.token = "shop"
        self.signal(task, "go")
        with GrpcStream(self.b.channel, "EnqueueStream", "shop", [("penstock-forward", "1")]) as stream:
            stream.say({"producerId": b64("p" * 16), "frameNumber": 1, "tasks": [spec]})
            self.assertTrue(next(stream)["results"][0]["replaced"])
        result = f"task_id={task} owner=root"
        self.assertEqual(self.entries("shop"), [("SignalTask", result), ("ReplaceTask", result)])


if __name__ == "__main__":
    main()
