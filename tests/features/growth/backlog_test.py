#!/usr/bin/python3
"""Using a waiting task does not read its neighbors."""

import base64
import signal
import subprocess
from itertools import islice

from growth_case import KB, MB, GrowthCase
from harness.messages import REJECTED, Json, lease_of
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until


class Backlog(GrowthCase):
    def test_retries_in_a_random_order_read_about_their_own_size(self) -> None:
        count, size = 10_000, 6 * KB  # twice the block cache
        payloads = [self.noise(size) for _ in range(count)]
        tasks = dict(zip(self.fill({"payload": payload} for payload in payloads), payloads, strict=True))
        leases: list[Json] = []
        while len(leases) < count:
            leases += map(lease_of, self.call("Lease", queues=["q"], maxTasks=500, duration="3600s")["deliveries"])
        self.random.shuffle(leases)
        self.empty_caches()
        with self.at_most("rchar", 6 * count * size):
            for first in range(0, count, 200):
                failed = {"failed": {"error": {"message": "down"}, "retryAfter": "0s"}}
                outcomes = [lease | failed for lease in leases[first : first + 200]]
                self.assertEqual(self.call("Finish", queue="q", outcomes=outcomes), {})
            delivered = self.work(count, lambda _: {"completed": {}})
        self.assertEqual({task["taskId"]: task["spec"]["payload"] for task in delivered}, tasks)

    def test_a_list_reads_no_payloads_of_other_queues(self) -> None:
        mail = []
        for _ in range(3):
            mail += self.fill({"queue": "mail", "payload": self.noise(100)} for _ in range(5))
            self.fill(({"queue": "documents", "payload": self.noise(100 * KB)} for _ in range(200)), batch=20)
        self.empty_caches()
        with self.at_most("rchar", 200 * KB):
            found = self.listed("SearchTasks", queue="mail")
        self.assertEqual([task["taskId"] for task in found], mail[::-1])

    def test_a_list_reads_only_previews_of_large_payloads(self) -> None:
        texts = [f"{number} é" + self.noise(600 * KB) for number in range(60)]
        tasks = self.fill(({"payloadText": text, "contentType": "text/plain"} for text in texts), batch=3)
        self.empty_caches()
        with self.at_most("rchar", MB):
            self.assertEqual([task["taskId"] for task in self.listed("ListTasks", queue="q")], tasks)
        with self.at_most("rchar", MB):
            found = self.listed("SearchTasks")[::-1]
        self.assertEqual([int(task["payloadSize"]) for task in found], [len(text.encode()) for text in texts])
        for task, text in zip(found, texts, strict=True):
            self.assertEqual(base64.b64decode(task["payloadPreview"]), text.encode()[:200])
        end = self.listed("SearchTasks", text=texts[7][-40:], searchPayloads=True)
        self.assertEqual([task["taskId"] for task in end], [tasks[7]])
        self.work(30, lambda _: {"completed": {}}, batch=2)  # --verify reports outlines that remain

    def test_a_list_reads_only_previews_of_dead_letters_and_updated_tasks(self) -> None:
        self.configure("failed")
        self.configure("q", deadLetterQueue="failed", retryPolicy={"maxAttempts": 1})
        payloads = [self.noise(600 * KB) for _ in range(40)]
        tasks = self.fill(({"payload": payload} for payload in payloads), batch=3)
        self.work(40, lambda _: {"failed": {"error": REJECTED["failed"]["error"]}}, batch=2)
        sizes = [700 * KB, 10, *[600 * KB] * 38]
        for number in (0, 1):
            payloads[number] = self.noise(sizes[number])
            spec = {"payload": payloads[number], "contentType": "application/octet-stream"}
            self.call("UpdateTask", taskId=tasks[number], spec=spec, updateMask="payload")
        self.empty_caches()
        with self.at_most("rchar", MB):
            self.assertCountEqual([task["taskId"] for task in self.listed("ListTasks", queue="failed")], tasks)
        with self.at_most("rchar", MB):
            found = self.listed("SearchTasks", queue="failed")[::-1]
        self.assertEqual([int(task["payloadSize"]) for task in found], sizes)
        delivered = self.work(30, lambda _: {"completed": {}}, queue="failed", batch=2)  # --verify reports orphans
        for task in delivered:
            self.assertEqual(task["spec"]["payload"], payloads[tasks.index(task["taskId"])])

    def test_a_repair_reverts_only_the_update_whose_large_payload_is_corrupt(self) -> None:
        original = self.noise(10)
        tasks = self.fill([{"payload": original}] * 2)
        payloads = [self.noise(100 * KB) for _ in tasks]
        for task, payload in zip(tasks, payloads, strict=True):
            spec = {"payload": payload, "contentType": "application/octet-stream"}
            self.call("UpdateTask", taskId=task, spec=spec, updateMask="payload")
        self.call("CompactStorage")
        until(lambda: self.storage_status().get("done"))
        self.b.stop(signal.SIGKILL)
        data = self.b.folder / "data"
        needle = base64.b64decode(payloads[0])[50 * KB :][:32]
        for path in (data / "db").iterdir():
            if path.suffix != ".log" and needle in (stored := path.read_bytes()):
                path.write_bytes(stored.replace(needle, bytes(len(needle))))
        repair = [BIN / "penstock-broker", "--data-dir", data.rename(data.with_name("old")), "--repair", "--to", data]
        report = subprocess.run(repair, capture_output=True, text=True, timeout=LIMIT, check=False)
        self.assertEqual(report.returncode, 65, report.stderr)
        saved = (data / "saved.jsonl").read_text().splitlines()
        self.assertEqual([tasks[0] in line for line in saved if "its updates were lost" in line], [True])
        self.b.start()
        delivered = self.call("Lease", queues=["q"], maxTasks=2)["deliveries"]
        found = {task["taskId"]: task["spec"]["payload"] for task in delivered}
        self.assertEqual(found, {tasks[0]: original, tasks[1]: payloads[1]})

    def test_a_list_passes_any_number_of_retries_that_are_due_together(self) -> None:
        tasks = self.fill(({"tags": ["last"] if number == 5_999 else []} for number in range(6_000)), batch=1_000)
        self.work(6_000, lambda _: {"failed": {"error": {"message": "down"}, "retryAfter": "3600s"}}, batch=1_000)
        pages = self.pages("ListTasks", filter={"queue": "q"}, pageSize=100)
        self.assertEqual([task["taskId"] for page in islice(pages, 70) for task in page.get("tasks", [])], tasks)
        pages = self.pages("ListTasks", filter={"queue": "q", "tag": "last"})
        self.assertEqual([task["taskId"] for page in islice(pages, 9) for task in page.get("tasks", [])], tasks[-1:])

    def test_a_list_reads_no_delayed_task_in_another_state_and_few_blocks_twice(self) -> None:
        delays = self.random.sample(range(3_600, 13_600), 10_000)
        delayed = self.fill({"payload": self.noise(100), "delay": f"{delay}s"} for delay in delays)
        available = self.fill([{}] * 10)
        self.empty_caches()
        for state, expected in (("AVAILABLE", available), ("RETRYABLE", [])):
            with self.at_most("rchar", MB):
                found = self.listed("ListTasks", queue="q", states=[f"TASK_STATE_{state}"])
            self.assertEqual([task["taskId"] for task in found], expected)
        with self.at_most("rchar", 20 * MB):
            self.assertEqual(self.listed("ListTasks", queue="q", tag="none"), [])
        first = self.call("ListTasks", filter={"queue": "q", "states": ["TASK_STATE_SCHEDULED"]}, pageSize=3)["tasks"]
        self.assertEqual(len(first), 3)
        self.assertLessEqual({task["taskId"] for task in first}, set(delayed))

    def test_getting_a_waiting_task_again_reads_no_block(self) -> None:
        task = self.fill({"payload": self.noise(250)} for _ in range(1_000))[500]
        self.empty_caches()
        first = self.call("GetTask", taskId=task)
        with self.at_most("rchar", 10 * KB):
            self.assertEqual(self.call("GetTask", taskId=task), first)

    def test_a_search_finds_old_tasks_in_the_queue_to_which_they_moved(self) -> None:
        self.configure("failed")
        self.configure("q", deadLetterQueue="failed", retryPolicy={"maxAttempts": 1})
        dead, updated = self.fill([{}, {"delay": "3600s"}])
        self.fill(({"queue": "other", "payload": self.noise(500 * KB)} for _ in range(20)), batch=4)
        self.work(1, lambda _: {"failed": {"error": REJECTED["failed"]["error"]}})
        self.call("UpdateTask", taskId=updated, spec={"queue": "later"}, updateMask="queue")
        self.crash()
        self.assertEqual([task["taskId"] for task in self.listed("SearchTasks", queue="failed")], [dead])
        self.assertEqual([task["taskId"] for task in self.listed("SearchTasks", queue="later")], [updated])
        self.assertEqual(self.listed("SearchTasks", queue="q"), [])

    def test_explain_counts_the_tasks_ahead_without_reading_them(self) -> None:
        tasks = self.fill(({"payload": self.noise(10 * KB)} for _ in range(2_000)), batch=100)
        self.empty_caches()
        with self.at_most("rchar", MB):
            ahead = self.call("ExplainTask", taskId=tasks[1_234])["position"]
        self.assertEqual(ahead, {"expected": "1234", "low": "1234", "high": "1234"})
        for task in tasks[500:520]:
            self.call("CancelTask", taskId=task)
        with self.at_most("rchar", MB):
            ahead = self.call("ExplainTask", taskId=tasks[1_234])["position"]
        self.assertEqual((ahead["low"], ahead["high"]), ("1214", "1234"))


if __name__ == "__main__":
    main()
