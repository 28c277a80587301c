#!/usr/bin/python3
"""Permissions, storage limits and quotas apply to files as they do to payloads and results."""

import json

from file_case import CHUNK, UNIT, FileCase, content, names
from harness.messages import child, graph, lease_of, step
from harness.tiers import main
from harness.waiting import until

RULES = [
    {"who": ["root"], "queues": ["*"], "rights": ["all"]},
    {"who": ["ann", "bob"], "queues": ["q", "private"], "rights": ["submit"]},
    {"who": ["worker"], "queues": ["q"], "rights": ["work"]},
    {"who": ["viewer"], "queues": ["q"], "rights": ["read"]},
]


class Access(FileCase):
    def setUp(self) -> None:
        self.on_disk(access=RULES)
        self.token = "root"

    def test_who_may_read_and_write(self) -> None:
        self.token = "ann"
        file = self.upload("in", b"input")
        task = self.start({"type": "h"}, files=[file], keepInput=True)
        self.token = "worker"
        run = self.take("h")
        self.assertEqual(self.read_in(run, "in"), b"input")
        self.refused("permission_denied", self.read_input, task, "in")
        self.refused("permission_denied", self.upload, "without a lease", b"x")
        self.call("AbortUpload", queue="q", fileId="unknown")
        self.attach(run, "out", b"output")
        self.token = "ann"
        self.refused("permission_denied", self.read_in, run, "in")
        self.refused("permission_denied", self.part, **lease_of(run.delivery))
        self.call("AbortUpload", queue="q", fileId="unknown")
        self.assertEqual(self.outputs(run.complete()), {"out": b"output"})
        for self.token in ("bob", "viewer"):
            self.refused("permission_denied", self.read, task, "out")
        self.refused("permission_denied", self.call, "AbortUpload", queue="q", fileId="unknown")
        seen = self.get(task)
        self.assertEqual((seen["withheld"], names(seen), names(seen["spec"])), (True, [], []))

    def test_taking_files_from_another_queue_needs_its_payloads(self) -> None:
        self.token = "ann"
        source = step("source", task={"queue": "private"})
        self.start(graph(source, step("s", "source")))
        message = self.refused("permission_denied", self.start, graph(source, step("s", filesFrom=["source"])))
        self.assertIn("read-payloads", message)

    def test_max_stored_bytes_rejects_inputs_but_not_outputs(self) -> None:
        self.configure("q", maxStoredBytes=3 * UNIT)
        self.assertIn("max_stored_bytes", self.refused("resource_exhausted", self.part, sizeHint=4 * UNIT))
        upload = {"fileId": self.part(bytes(2 * CHUNK))["fileId"]}
        for offset in (2 * CHUNK, 3 * CHUNK):
            self.refused("resource_exhausted", self.part, bytes(CHUNK), offset=offset, **upload)
        self.assertEqual(self.count("storedBytes"), 0)
        file = self.upload("in", content(1, 2 * UNIT))
        self.call("EnqueueMany", tasks=[child(files=[file])] * 3)
        self.attach(self.take("c"), "out", content(2, 4 * UNIT))
        self.await_files(6)

    def test_a_quota_counts_a_file_once(self) -> None:
        access = json.loads((self.b.folder / "access.yaml").read_text())
        access["quotas"] = [{"name": "team", "queues": ["q*"], "stored_bytes": 3 * UNIT // 2}]
        self.b.replace_access(json.dumps(access))
        until(lambda: self.call("ListQuotas").get("quotas"))
        file = self.upload("in", content(1))
        self.call("EnqueueMany", tasks=[child(files=[file]), child(queue="q2", files=[file])])
        self.assertIn("quota team", self.refused("resource_exhausted", self.upload, "in", content(2), queue="q2"))
        self.upload("in", content(2), queue="other")


if __name__ == "__main__":
    main()
