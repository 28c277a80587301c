#!/usr/bin/python3
"""Output streams follow the limits, the retention and the repair of their tasks."""

import signal
import subprocess
from typing import Any

from harness.messages import encode, lease_of
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until
from reader_case import ReaderCase, values


class StorageTest(ReaderCase):
    def stored(self, task: str) -> list[Any]:
        return values(self.b.grpc_stream("StreamOutput", {"taskId": task, "storedOnly": True}))

    def test_a_full_stream_names_its_limit(self) -> None:
        self.on_disk("--limits.output-bytes-per-task=1KiB")
        run = self.handler()
        result = self.write(run, {"text": "x" * 600}, {"text": "y" * 600})
        self.assertEqual((result["failure"], result["nextOffset"]), ("FAILURE_TOO_LARGE", "1"))
        self.assertIn("limits.output_bytes_per_task", result["message"])
        self.assertEqual(self.get(run.id)["outputEntries"], "1")

    def test_stored_bytes_count_output_until_a_purge(self) -> None:
        self.on_disk()
        self.configure("q", maxStoredBytes=10_000)
        run = self.handler()
        self.emit(run, "x" * 20_000)
        self.emit(run, "accepted work continues")
        self.assertGreater(self.count("storedBytes"), 20_000)
        run.end({"failed": {"retryAfter": "3600s", "error": {"message": "later"}}})
        self.crash()
        self.assertEqual(self.get(run.id)["outputEntries"], "2")
        self.call("PurgeQueue", name="q")
        until(lambda: self.count("storedBytes") == 0)

    def test_a_changed_replay_raises_a_warning(self) -> None:
        self.on_disk()
        task = self.start({"type": "h"})
        for texts in (["a", "b"], ["a", "b"], ["retrying", "a", "b"]):
            self.assertEqual(self.warnings(), [])
            run = self.take("h")
            skippable = 0
            for ordinal, text in enumerate(texts, 1):
                if ordinal > skippable:  # as in the libraries
                    result = self.write(run, {"text": text, "point": {"ordinal": ordinal}})
                    skippable = int(result.get("kept", {}).get("ordinal", 0))
            self.write(run, {"keep": True})
            run.apply("step", run={"result": {}})
            run.end({"failed": {"retryAfter": "0s", "error": {"message": "again"}}})
        self.assertEqual(self.warnings(), ["changed-output-replay"])
        self.assertIn("may lack or repeat items", str(self.call("ListTaskLogLines", taskId=task)))

    def test_a_cache_hit_has_the_original_stream(self) -> None:
        self.on_disk()
        options = {"cache": {"ttl": "3600s"}, "resultRetention": "0s"}
        run = self.handler(**options)
        self.emit(run, "a")
        run.complete()
        self.assertEqual(self.stored(self.start({"type": "h"}, **options)), ["a", "TASK_STATE_COMPLETED"])

    def test_the_items_before_a_pull_checkpoint_survive_a_repair(self) -> None:
        self.on_disk()
        task = self.start({"type": "h"})
        lease = lease_of(self.call("Lease", queues=["q"], duration="1h")["deliveries"][0])
        self.call("Emit", queue="q", batches=[lease | {"writes": [{"text": "kept"}]}])
        self.call("Extend", queue="q", leases=[lease | {"checkpoint": encode(1)}])
        self.call("Emit", queue="q", batches=[lease | {"writes": [{"text": "obsolete"}]}])
        self.b.stop(signal.SIGKILL)
        data = self.b.folder / "data"
        repair = [BIN / "penstock-broker", "--data-dir", data.rename(data.with_name("old")), "--repair", "--to", data]
        subprocess.run(repair, check=True, stdout=subprocess.DEVNULL, timeout=LIMIT)
        self.b.start()
        self.take("h")
        self.assertEqual(self.stored(task), ["kept", "obsolete", "restart"])
        marker = next(self.events(self.link(task), last_id="2"))
        self.assertEqual(marker.data["keepThrough"], 1)


if __name__ == "__main__":
    main()
