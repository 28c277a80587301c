#!/usr/bin/python3
"""Output streams follow the limits, the retention and the repair of their tasks."""

import signal
import subprocess
from typing import Any

from harness.messages import Json, encode, lease_of
from harness.paths import BIN
from harness.task_case import Run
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


class Replays(ReaderCase):
    def setUp(self) -> None:
        self.on_disk()

    def send(self, run: Run, *groups: list[str]) -> None:
        """Emits one group before each step outcome. Like the libraries, it omits what the broker would skip."""
        skippable = (0, 0)
        for sequence, texts in enumerate(groups):
            for ordinal, text in enumerate(texts, 1):
                if (sequence, ordinal) > skippable:
                    point = {"afterSequence": sequence, "ordinal": ordinal}
                    kept = self.write(run, {"text": text, "point": point}).get("kept", {})
                    skippable = (int(kept.get("afterSequence", 0)), int(kept.get("ordinal", 0)))
            self.write(run, {"keep": True})
            run.apply(f"step{sequence}", run={"result": {}}, origin={})

    def fail_after(self, run: Run, *groups: list[str]) -> None:
        self.send(run, *groups)
        run.end({"failed": {"retryAfter": "0s", "error": {"message": "again"}}})

    def check(self, queue: str, task: str) -> None:
        count = 0 if queue == "equal" else 1
        self.assertEqual(str(self.call("ListTaskLogLines", taskId=task)).count("may lack or repeat items"), count)

    def test_a_changed_replay_is_logged_once(self) -> None:
        large = "x" * 70_000
        for queue, first, last in [
            ("equal", [[large, "a"], ["b"]], [[large, "a"], ["b"], ["c"]]),
            ("inserted", [["a", "b"]], [["retrying", "a", "b"]]),
            ("repeated", [["a"], ["a"]], [["a", "a"], ["a"]]),
            ("fewer", [["a", "b"]], [["c"]]),
            ("later", [["a", "b"]], [["a"], ["b"]]),
            ("large", [[large, "a"]], [[large, "b"]]),
        ]:
            with self.subTest(queue):
                task = self.start({"type": "h"}, queue=queue)
                for groups in first, [first[0][:1]], first:
                    self.fail_after(self.take("h", queue), *groups)
                self.assertNotIn("may lack or repeat items", str(self.call("ListTaskLogLines", taskId=task)))
                run = self.take("h", queue)
                self.send(run, *last)
                run.complete()
                self.check(queue, task)

    def test_the_comparison_survives_a_restart(self) -> None:
        def take(queue: str) -> Json:
            return lease_of(self.call("Lease", queues=[queue], duration="1h")["deliveries"][0])

        def send(queue: str, lease: Json, texts: str, start: int = 1) -> None:
            items = [{"text": text, "point": {"ordinal": ordinal}} for ordinal, text in enumerate(texts, start)]
            response = self.call("Emit", queue=queue, batches=[lease | {"writes": [*items, {"keep": True}]}])
            self.assertNotIn("failure", response["results"][0])

        rest = {"equal": "b", "changed": "c", "fewer": ""}
        leases = {}
        for queue in rest:
            self.start({"type": "h"}, queue=queue)
            first = take(queue)
            send(queue, first, "ab")
            self.call("Finish", queue=queue, outcomes=[first | {"released": {}}])
            leases[queue] = take(queue)
            send(queue, leases[queue], "a")
        self.crash()
        for queue, lease in leases.items():
            with self.subTest(queue):
                if rest[queue]:
                    send(queue, lease, rest[queue], start=2)
                self.call("Finish", queue=queue, outcomes=[lease | {"completed": {}}])
                self.check(queue, lease["taskId"])


if __name__ == "__main__":
    main()
