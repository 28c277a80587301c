#!/usr/bin/python3
"""Using a completed task does not read or rewrite the results of others."""

import base64

from growth_case import KB, MB, GrowthCase
from harness.messages import Json
from harness.tiers import main
from harness.waiting import until

COMPLETED = ["TASK_STATE_COMPLETED"]


class History(GrowthCase):
    def complete(self, count: int, size: int, queue: str = "q", batch: int = 500, **spec: object) -> dict[str, str]:
        """Returns the results by task."""
        tasks = self.fill({"queue": queue, **spec} for _ in range(count))
        results = {task: self.noise(size) for task in tasks}
        self.work(count, lambda task: {"completed": {"result": results[task["taskId"]]}}, queue, batch)
        return results

    def test_a_deletion_rewrites_little_of_its_commit(self) -> None:
        results = self.complete(1_000, KB)
        deleted = list(results)[::50]
        with self.at_most("wchar", len(deleted) * 20 * KB):
            for task in deleted:
                self.call("DeleteTask", taskId=task)
        kept = {task["taskId"] for task in self.listed("ListTasks", queue="q")}
        self.assertEqual(kept, set(results) - set(deleted))

    def test_a_result_is_read_without_those_of_its_commit_or_block(self) -> None:
        for batch in 1, 300:
            results = self.complete(300, KB, batch=batch)
            self.empty_caches()
            task = list(results)[-2]
            with self.at_most("rchar", 100 * KB):
                self.assertEqual(self.ends(task, "completed")["result"], results[task])

    def test_lists_and_counts_read_no_large_results(self) -> None:
        results = self.complete(200, 100 * KB, batch=20)
        self.empty_caches()
        with self.at_most("rchar", 2 * MB):
            counts = self.call("SearchTasks", filter={"states": COMPLETED}, countOnly=True)["counts"]
            listed = self.listed("ListTasks", queue="q")
        self.assertEqual(counts, [{"state": COMPLETED[0], "count": "200"}])
        self.assertCountEqual([task["taskId"] for task in listed], results)
        first, second = list(results)[:2]
        self.call("DeleteTask", taskId=first)  # --verify reports a result that remains
        self.assertEqual(self.ends(second, "completed")["result"], results[second])

    def test_a_list_reads_no_history_of_other_queues(self) -> None:
        mail = list(self.complete(3, 10, "mail"))
        self.complete(5_000, KB)
        mail += self.complete(3, 10, "mail")
        self.empty_caches()
        for method in "ListTasks", "SearchTasks":
            with self.at_most("rchar", 500 * KB):
                found = self.listed(method, queue="mail", states=COMPLETED)
            self.assertCountEqual([task["taskId"] for task in found], mail)

    def test_queues_that_share_a_record_list_only_their_own_tasks(self) -> None:
        queues = [f"q{number}" for number in range(20)]
        tasks = self.fill({"queue": queue} for queue in queues * 40)
        with self.session("t", queues=queues, concurrency=1_000) as stream:
            stream.say({"credit": len(tasks)})
            deliveries: list[Json] = []
            while len(deliveries) < len(tasks):
                deliveries += next(stream).get("deliveries", [])
            done = {"completed": {"result": self.noise(100)}}
            outcomes = [{"taskId": one["taskId"], "fencingToken": one["fencingToken"], **done} for one in deliveries]
            stream.say({"frameNumber": 1, "outcomes": outcomes, "goodbye": True})
            list(stream)
        self.crash()
        for number, queue in enumerate(queues):
            for method in "ListTasks", "SearchTasks":
                self.assertCountEqual([task["taskId"] for task in self.listed(method, queue=queue)], tasks[number::20])

    def test_a_large_retained_input_stays_whole_and_is_listed_by_its_preview(self) -> None:
        payload = self.noise(500 * KB)
        tasks = self.fill(({"payload": payload, "keepInput": True} for _ in range(20)), batch=4)
        self.work(len(tasks), lambda _: {"completed": {}}, batch=4)
        self.empty_caches()
        with self.at_most("rchar", 2 * MB):
            found = self.listed("SearchTasks", states=COMPLETED)
        preview = base64.b64encode(base64.b64decode(payload)[:200]).decode()
        self.assertEqual({(task["payloadSize"], task["payloadPreview"]) for task in found}, {("500000", preview)})
        self.assertEqual(self.get(tasks[0], includePayload=True)["spec"]["payload"], payload)
        self.call("RerunTask", taskId=tasks[0])
        self.assertEqual(self.work(1, lambda _: {"completed": {}})[0]["spec"]["payload"], payload)

    def test_deleting_a_queue_removes_its_large_results(self) -> None:
        results = self.complete(30, 50 * KB, "kept", batch=10)
        self.complete(30, 50 * KB, batch=10)
        self.call("DeleteQueue", name="q")
        self.call("CompactStorage")  # it waits for the deletion
        until(lambda: self.storage_status().get("done"))
        stored = sum(file.stat().st_size for file in (self.b.folder / "data/db").glob("*.sst"))
        self.assertLess(stored, 2 * MB)
        for task, result in results.items():
            self.assertEqual(self.ends(task, "completed")["result"], result)


if __name__ == "__main__":
    main()
