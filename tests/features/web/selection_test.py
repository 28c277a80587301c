#!/usr/bin/python3
"""Bulk jobs on a selection, and editing a dead task, against the real broker."""

import random
import signal
import subprocess

from harness.broker import Case, b64
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until

DELETE = {"action": "BULK_ACTION_DELETE", "filter": {"queue": "q"}}


class Selection(Case):
    def setUp(self):
        self.b = self.broker()

    def job(self, job):
        return self.b.web("GetBulkJob", {"jobId": job["jobId"]})["job"]

    def ended(self, job):
        until(lambda: "endTime" in self.job(job))
        self.assertEqual(self.job(job)["state"], "BULK_JOB_STATE_DONE")
        return self.job(job)

    def count(self, spec=DELETE):
        return self.ended(self.b.web("StartBulkJob", {"spec": spec | {"dryRun": True, "keepSelection": True}})["job"])

    def start(self, spec=DELETE, **selection):
        return self.b.web("StartSelectedBulkJob", {"spec": spec, **selection})["job"]

    def remaining(self):
        return {task["taskId"] for task in self.b.web("SearchTasks", {"pageSize": 1000}).get("tasks", [])}

    def enqueue_many(self, count):
        results = self.b.web("EnqueueMany", {"tasks": [{"queue": "q", "type": "t"}] * count})["results"]
        return [result["taskId"] for result in results]

    def test_tasks_that_match_after_the_count_are_untouched(self):
        b = self.b
        spec = DELETE | {"filter": {"queue": "q", "states": ["TASK_STATE_AVAILABLE"]}}
        moved_in, due_later = b.enqueue("other"), b.enqueue(delay="3600s")
        moved_out, cancelled, _, _ = self.enqueue_many(4)
        counted = self.count(spec)
        self.assertEqual(counted["matched"], "4")
        b.web("UpdateTask", {"taskId": moved_in, "spec": {"queue": "q"}})
        b.web("UpdateTask", {"taskId": moved_out, "spec": {"queue": "other"}})
        b.web("RetryTask", {"taskId": due_later})
        b.web("CancelTask", {"taskId": cancelled})
        new = b.enqueue()
        job = self.ended(self.start(spec, dryRunJobId=counted["jobId"]))
        self.assertEqual((job["changed"], job["skipped"]), ("2", "2"))
        self.assertEqual(self.remaining(), {moved_in, due_later, moved_out, cancelled, new})

    def test_ids_in_any_order_and_only_of_the_filters_queue(self):
        tasks, foreign = self.enqueue_many(700), self.b.enqueue("other")
        chosen = random.Random(1).choices(tasks, k=700)
        job = self.ended(self.start(taskIds=[*chosen, foreign, "0zzzzzzzzzzzz"], requestId="r"))
        self.assertEqual((int(job["changed"]), job["skipped"]), (len(set(chosen)), "2"))
        self.assertEqual(self.remaining(), set(tasks) - set(chosen) | {foreign})
        self.refused("invalid_argument", self.start, taskIds=tasks, requestId="r")

    def test_a_limit_applies_within_the_selection(self):
        tasks = self.enqueue_many(10)
        self.ended(self.start(DELETE | {"limit": 2}, taskIds=tasks[5:]))
        self.assertEqual(self.remaining(), set(tasks[:5] + tasks[7:]))

    def test_a_running_job_keeps_its_selection_through_a_crash(self):
        self.enqueue_many(40)
        counted = self.count()
        others = self.enqueue_many(5)
        job = self.start(DELETE | {"rate": 20}, dryRunJobId=counted["jobId"], requestId="r")
        until(lambda: "changed" in self.job(job))
        self.b.stop(signal.SIGKILL)
        subprocess.run([BIN / "penstock-broker", "--verify", "--data-dir", self.b.folder / "data"], check=True)
        self.b.start()
        again = self.start(DELETE | {"rate": 20}, dryRunJobId=counted["jobId"], requestId="r")
        self.assertEqual((again["jobId"], self.ended(job)["changed"]), (job["jobId"], "40"))
        self.assertEqual(self.remaining(), set(others))
        message = self.refused("failed_precondition", self.start, dryRunJobId=counted["jobId"])
        self.assertIn("count the tasks again", message)

    def test_an_empty_or_unclear_selection_deletes_nothing(self):
        self.b.web("CreateQueue", {"queue": {"name": "q"}})
        empty = self.count()["jobId"]
        task = self.b.enqueue()
        self.ended(self.start(dryRunJobId=empty))
        self.refused("invalid_argument", self.start, taskIds=[])
        self.refused("invalid_argument", self.start, taskIds=[task], dryRunJobId=empty)
        self.refused("not_found", self.start, dryRunJobId="b0")
        other = self.count(DELETE | {"action": "BULK_ACTION_CANCEL"})["jobId"]
        self.refused("failed_precondition", self.start, dryRunJobId=other)
        self.assertEqual(self.remaining(), {task})

    def test_a_dead_task_is_edited_and_retried_in_its_place(self):
        b = self.b
        b.web("CreateQueue", {"queue": {"name": "q", "settings": {"deadKeyPolicy": "DEAD_KEY_POLICY_BLOCK"}}})
        first, second = (b.enqueue(key="k", payloadText="typo", retryPolicy={"maxAttempts": 1}) for _ in range(2))
        b.finish("q", {"failed": {"error": {"message": "invalid"}}})
        edit = {"taskId": first, "spec": {"payloadText": "fixed"}, "retry": True}
        self.refused("failed_precondition", b.web, "UpdateTask", edit | {"retry": False})
        self.refused("failed_precondition", b.web, "UpdateTask", edit | {"taskId": second})
        self.refused("aborted", b.web, "UpdateTask", edit | {"revision": 3})
        b.web("UpdateTask", edit)
        b.stop(signal.SIGKILL)
        subprocess.run([BIN / "penstock-broker", "--verify", "--data-dir", b.folder / "data"], check=True)
        b.start()
        task = b.web("GetTask", {"taskId": first, "includePayload": True})["task"]
        self.assertEqual((task["state"], task["spec"]["payload"]), ("TASK_STATE_AVAILABLE", b64("fixed")))
        self.assertEqual([key["taskId"] for key in b.web("ListKeys", {"queue": "q"})["keys"]], [first])


if __name__ == "__main__":
    main()
