#!/usr/bin/python3
"""Files through a follower, with partitions and across a failover."""

from typing import Any

from file_case import CHUNK, FileCase, checksum, content
from harness.broker import Refused, b64
from harness.messages import Json, child, lease_of
from harness.task_cluster import TWO_PARTITIONS, TaskCluster
from harness.tiers import main


class Cluster(FileCase, TaskCluster):  # type: ignore[misc]  # both fixtures define `refused`
    def part(self, data: bytes = b"", **fields: Any) -> Json:
        return dict(self.call("UploadFile", **{"queue": "apart", "name": "f", "data": b64(data), **fields})["file"])

    def content_of(self, task: str, name: str) -> str:
        return str(self.call("ReadFile", taskId=task, name=name, input=name == "in")["data"])

    def test_an_upload_and_an_attempt_continue_after_a_failover(self) -> None:
        self.begin(*TWO_PARTITIONS)
        self.lead("a", "b")
        self.use("c")
        data = content(1, 2 * CHUNK)
        file = self.upload("in", data)
        with self.assertRaisesRegex(Refused, "another partition"):
            self.start(child(files=[file]))
        task = self.start(child(queue="apart", files=[file]))
        lease = lease_of(self.call("Lease", queues=["apart"], duration="1h")["deliveries"][0])
        upload = lease | {"name": "out", "fileId": self.part(data[:CHUNK], **lease)["fileId"]}
        self.cluster.end("b")
        self.cluster.await_well("a", "c")
        self.use("c")
        self.assertEqual(self.content_of(task, "in"), b64(data))
        self.call("AttachFile", **lease, file=self.part(data[CHUNK:], offset=CHUNK, sha256=checksum(data), **upload))
        self.call("Finish", queue="apart", outcomes=[lease | {"completed": {}}])
        self.cluster.start("b")
        self.lead("a", "b")
        self.use("a")
        self.assertEqual(self.content_of(task, "out"), b64(data))
        self.verify()


if __name__ == "__main__":
    main()
