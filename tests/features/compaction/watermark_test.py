#!/usr/bin/python3
"""Deleting completed tasks frees a disk that their results have filled. Runs in a mount namespace of its own."""

import os
import shutil
import subprocess
import tempfile
from unittest import mock

from harness.broker import Refused, b64
from harness.messages import encode
from harness.task_case import TaskCase
from harness.tiers import main
from harness.waiting import until

MIB = 1 << 20


class WatermarkTest(TaskCase):
    def setUp(self) -> None:
        self.disk = self.enterContext(tempfile.TemporaryDirectory())
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=600m", "tmpfs", self.disk], check=True)
        self.addCleanup(subprocess.run, ["umount", self.disk], check=True)
        with mock.patch.object(tempfile, "tempdir", self.disk):
            self.on_disk()
        # The large results are few, and each shares its history record with a result that stays.
        self.kept = []
        for _ in range(500):
            self.start({"type": "t"})
            self.kept.append(self.take("t").complete("small"))
        for _ in range(50):
            large = {"queue": "q", "type": "t", "tags": ["large"], "payload": encode(MIB - 1000)}
            self.call("EnqueueMany", tasks=[large] * 3 + [{"queue": "q", "type": "t", "payload": encode(1)}])
            self.process("t", 4, lambda size: {"completed": {"result": b64(os.urandom(size))}})
        self.start({"type": "t"})
        self.kept.append(self.take("t").complete("small"))
        self.compact()
        self.b.options[self.b.options.index("--disk.watermark") + 1] = "100MiB"
        self.crash()
        self.start({"type": "idle"})
        with open(f"{self.disk}/filler", "wb") as filler:
            os.posix_fallocate(filler.fileno(), 0, shutil.disk_usage(self.disk).free - 60 * MIB)
        until("enqueues are rejected", lambda: not self.accepts())

    def compact(self) -> None:
        self.call("CompactStorage")
        until(lambda: self.storage_status().get("done"))

    def accepts(self) -> bool:
        try:
            return bool(self.start({"type": "idle"}))
        except Refused as error:
            self.assertEqual(error.code, "resource_exhausted")
            return False

    def erase(self) -> None:
        self.await_bulk(self.start_bulk("BULK_ACTION_DELETE", tag="large", states=["TASK_STATE_COMPLETED"]))

    def await_space(self) -> None:
        until("the space is free", lambda: shutil.disk_usage(self.disk).free > 150 * MIB)
        until("enqueues are accepted", self.accepts)

    def test_erased_results_are_freed_without_a_command(self) -> None:
        self.erase()
        self.await_space()
        self.assertEqual(self.result(self.kept[0]), "small")

    def test_a_deleted_queue_is_freed_without_a_command(self) -> None:
        self.call("DeleteQueue", name="q", force=True)
        self.await_space()

    def test_a_compaction_that_does_not_fit_is_blocked_until_more_is_deleted(self) -> None:
        # The range between these two spans all files.
        self.call("DeleteTask", taskId=self.kept.pop(0))
        self.call("DeleteTask", taskId=self.kept.pop())
        self.call("CompactStorage")
        until(lambda: "free some space" in str(self.storage_status()))
        self.erase()
        self.compact()
        self.await_space()
        self.assertEqual(self.result(self.kept[0]), "small")


if __name__ == "__main__":
    main()
