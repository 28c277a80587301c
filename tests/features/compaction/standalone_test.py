#!/usr/bin/python3
"""After `penstock storage compact`, no file of a standalone broker contains deleted data."""

import os
import subprocess
import tempfile
from pathlib import Path

from compaction_case import MARKER, MARKERS, CompactionCase, customer_task
from file_search import find
from harness.broker import b64
from harness.messages import child, encode
from harness.paths import BIN
from harness.tiers import main, slow
from harness.waiting import LIMIT, until

REOPENED = "reopening the store"


class StandaloneTest(CompactionCase):
    @property
    def data(self) -> Path:
        return Path(self.b.folder / "data")

    def cli(self, *arguments: str, code: int = 0) -> str:
        command = [BIN / "penstock", "--endpoint", f"127.0.0.1:{self.b.grpc_port}", *arguments]
        ran = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)
        self.assertEqual(ran.returncode, code, ran.stdout + ran.stderr)
        return ran.stdout + ran.stderr

    def compact(self, *options: str, code: int = 0) -> str:
        return self.cli("storage", "compact", "--wait", *options, code=code)

    def test_data_in_logs_and_shared_records(self) -> None:
        self.on_disk()
        self.assertIn("not requested", self.cli("storage", "status"))
        survivors = self.plant()
        self.assert_stored(self.data)
        self.erase()
        self.assertIn(MARKER["payload"], find(self.data, MARKERS), "a deletion alone leaves the data in the files")
        self.compact()
        self.assert_gone(self.data)
        self.assertTrue(self.call("GetStorageStatus")["done"])
        self.assertIn("CompactStorage", str(self.call("ListAuditEntries")))
        self.crash()
        self.check_survivors(survivors)

    def test_data_in_compressed_tables_and_the_manifest(self) -> None:
        self.on_disk()
        survivors = self.plant()
        self.compact()
        self.assert_stored(self.data)
        found = find(self.data, MARKERS)
        self.assertIn("MANIFEST", str(found[MARKER["cache"]]))
        self.erase()
        self.compact()
        self.assert_gone(self.data)
        self.assertEqual(self.b.process.log().count(REOPENED), 2)
        self.check_survivors(survivors)

    def test_a_deletion_by_tag_leaves_nothing_in_any_file(self) -> None:
        self.on_disk()
        survivors = self.plant()
        reason = f"requested by {MARKER['payload']}"
        self.configure("failed")
        self.configure("orders", deadLetterQueue="failed", retryPolicy={"maxAttempts": 1})
        self.start(customer_task("bounces", "orders"))
        self.take("bounces", "orders").end({"failed": {"error": {"message": MARKER["error"]}}})
        parent = self.start(customer_task("order", "orders"))
        receipt = child("receipt", queue="mail", payload=encode(MARKER["payload"]))
        self.take("order", "orders").end({"completed": {"enqueue": [receipt]}})
        self.take("receipt", "mail").reject()
        self.call("DeleteTask", taskId=parent)
        self.call("CancelTask", taskId=self.start(customer_task("one", "mail")), reason=reason)
        self.start(customer_task("many", "mail"))
        self.cli("bulk", "cancel", "--queue", "mail", "--tag", MARKER["tag"], "--reason", reason, "--yes")
        self.cli("bulk", "retry", "--queue", "failed", "--tag", MARKER["tag"], "--dry-run")
        self.compact()
        self.assert_stored(self.data)
        self.cli("bulk", "delete", "--tag", MARKER["tag"], "--all-states", "--yes")
        self.compact()
        self.assert_gone(self.data)
        self.check_survivors(survivors)

    def test_names_of_a_deleted_cursor_schedule_and_throttle(self) -> None:
        self.on_disk("--audit.retention", "0s")  # The audit log records changes of the configuration.
        names = cursor, schedule, throttle = [f"secret-{kind}" for kind in ("cursor", "schedule", "throttle")]
        self.call("AdvanceCursor", queue="q", name=cursor, expectedVersion="0", tasks=[child(tags=["ada"])])
        self.cli("schedule", "create", schedule, "q", "t", "--every", "1h", "--tag", "ada")
        self.cli("schedule", "run", schedule)
        self.cli("throttle", "create", throttle, "--max-running", "1")
        self.compact()
        found = find(self.data, names)
        self.assertEqual(sorted(found), names)
        self.assertIn("MANIFEST", str(found))
        self.call("DeleteCursor", queue="q", name=cursor)
        self.call("DeleteSchedule", name=schedule)
        self.call("DeleteThrottle", name=throttle)
        self.cli("bulk", "delete", "--queue", "q", "--all-states", "--yes")
        self.compact()
        self.assertFalse(find(self.data, names))

    def test_deleted_queue_with_a_crash_during_the_compaction(self) -> None:
        self.on_disk()
        survivors = self.plant()
        self.crash()
        self.call("DeleteQueue", name="q", force=True)
        self.call("CompactStorage")
        self.crash()
        until(lambda: "compaction finished" in (self.b.folder / "broker.log").read_text())
        self.assert_gone(self.data)
        self.check_survivors(survivors)

    def test_the_cache_key_of_a_purged_task(self) -> None:
        self.on_disk()
        self.cli("enqueue", "q", "t", "x", "--cache-key", MARKER["cache"], "--cache-ttl", "1h")
        self.call("PurgeQueue", name="q")
        self.assertTrue(find(self.data, MARKERS))
        self.compact()
        self.assert_gone(self.data)

    def test_archived_logs_are_deleted_only_on_request(self) -> None:
        backups = self.enterContext(tempfile.TemporaryDirectory())
        self.on_disk("--backup.dir", backups, "--backup.keep-logs", "1h")
        self.plant()
        self.erase()
        self.assertIn("--delete-archived-logs", self.compact(code=6))
        self.assertIn("blocked", self.cli("storage", "status"))
        self.assert_stored(self.data / "db/archive")
        self.assertIn("point-in-time recovery will have a gap", self.compact("--delete-archived-logs"))
        self.assert_gone(self.data)
        self.cli("backup", "create")
        self.assert_gone(Path(backups))

    def test_a_broker_without_files_rejects_the_calls(self) -> None:
        self.with_clock()
        self.assertIn("in memory", self.compact(code=6))
        self.refused("failed_precondition", self.call, "GetStorageStatus")

    @slow
    def test_names_of_ended_cooldowns(self) -> None:
        self.on_disk("--audit.retention", "0s")  # The audit log names cooldowns too.
        self.start(customer_task("t", "q"))
        self.take("t").end({"snoozed": {"delay": "0.05s", "cool": "COOL_SCOPE_GROUP"}})
        self.call("DeleteTask", taskId=self.take("t").complete())
        self.compact()
        self.assert_gone(self.data)

    @slow
    def test_purged_tasks_in_a_large_backlog_below_the_watermark(self) -> None:
        self.on_disk()
        for _ in range(300):
            kept = {"queue": "kept", "type": "t", "payload": b64(os.urandom(20_000)), "contentType": "image/png"}
            self.call("EnqueueMany", tasks=[customer_task("t", "q"), kept])
        self.b.options[self.b.options.index("--disk.watermark") + 1] = "1000TiB"
        self.crash()
        self.refused("resource_exhausted", self.start, {"type": "t"})
        self.call("PurgeQueue", name="q")
        self.compact()
        self.assert_gone(self.data)
        self.assertEqual(self.count("available", "kept"), 300)

    @slow
    def test_a_corrupt_file_blocks_the_compaction_but_not_the_broker(self) -> None:
        self.b = self.broker()
        self.start({"type": "t"})
        self.take("t").complete(os.urandom(100_000).hex())
        self.compact()
        with max(self.data.glob("db/*.sst"), key=lambda path: path.stat().st_size).open("r+b") as table:
            table.seek(50_000)
            table.write(b"corrupt")
        self.assertIn("must be repaired", self.compact(code=6))
        self.start({"type": "t"})


if __name__ == "__main__":
    main()
