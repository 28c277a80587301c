#!/usr/bin/python3
"""Bulk jobs change only what the user meant and saw, and their counts are what happened."""

import signal
import subprocess

from harness.broker import Case, SharedBroker
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import until

FAILED = {"failed": {"error": {"message": "refused"}}}


def seen(task):
    return {name: task[name] for name in ("taskId", "revision", "endTime") if name in task}


class Jobs:
    def task(self, task):
        return self.b.web("GetTask", {"taskId": task})["task"]

    def states(self, *tasks):
        return [self.task(task)["state"].removeprefix("TASK_STATE_").lower() for task in tasks]

    def dead(self):
        task = self.b.enqueue(self.queue, retryPolicy={"maxAttempts": 1})
        self.b.finish(self.queue, FAILED)
        return task

    def die_again(self, task):
        self.b.web("RetryTask", {"taskId": task})
        self.b.finish(self.queue, FAILED)

    def future(self):
        return self.b.enqueue(self.queue, delay="2592000s")

    def start(self, action, spec=None, **selection):
        spec = {"action": f"BULK_ACTION_{action}", "filter": {"queue": self.queue}} | (spec or {})
        return self.b.web("StartSelectedBulkJob" if selection else "StartBulkJob", {"spec": spec, **selection})["job"]

    def job(self, job):
        return self.b.web("GetBulkJob", {"jobId": job["jobId"]})["job"]

    def ended(self, job):
        until(lambda: "endTime" in self.job(job))
        self.assertEqual(self.job(job)["state"], "BULK_JOB_STATE_DONE")
        return self.job(job)


class Counts(Jobs, SharedBroker):
    def cli(self, *words):
        command = [BIN / "penstock", "--broker", f"127.0.0.1:{self.b.grpc_port}", *words]
        run = subprocess.run(command, capture_output=True, text=True, check=False)
        self.assertEqual(run.returncode, 0, run.stderr)
        return run.stdout

    def bulk(self, action, *options):
        return self.cli("bulk", action, "--queue", self.queue, *options)

    def test_a_retry_starts_future_tasks_only_if_they_are_selected(self):
        snoozed = self.b.enqueue(self.queue)
        self.b.finish(self.queue, {"snoozed": {"delay": "86400s"}})
        failed = self.b.enqueue(self.queue, retryPolicy={"initialBackoff": "3600s", "maxBackoff": "3600s", "jitter": 0})
        self.b.finish(self.queue, FAILED)
        dead, by_id, by_state = self.dead(), self.future(), self.future()
        counted = self.bulk("retry", "--dry-run")
        self.assertIn("2 tasks matched (1 retryable, 1 dead)", counted)
        self.assertIn("3 scheduled or snoozed tasks left waiting", counted)
        self.assertRegex(self.bulk("retry"), "2 retried.*3 scheduled or snoozed tasks left waiting")
        self.assertEqual(self.states(dead, failed), ["available"] * 2)
        self.assertEqual(self.states(snoozed, by_id, by_state), ["retryable", "scheduled", "scheduled"])
        self.assertRegex(self.bulk("retry", "--search", by_id), "0 retried.*1 scheduled or snoozed task left")
        self.bulk("retry", "--id", by_id)
        self.assertEqual(self.states(snoozed, by_id, by_state), ["retryable", "available", "scheduled"])
        self.bulk("retry", "--state", "scheduled,retryable")
        self.assertEqual(self.states(snoozed, by_state), ["available"] * 2)

    def test_a_cancellation_counts_running_tasks_apart(self):
        for _ in range(3):
            self.b.enqueue(self.queue)
        self.b.web("Lease", {"queues": [self.queue], "maxTasks": 1})
        self.assertIn("3 tasks matched (2 available, 1 running)", self.bulk("cancel", "--dry-run"))
        self.assertIn("2 cancelled, 1 asked to stop, 0 skipped", self.bulk("cancel", "--yes"))

    def test_a_rerun_counts_only_tasks_with_their_input(self):
        for keep in (False, False, True):
            self.b.enqueue(self.queue, keepInput=keep)
            self.b.finish(self.queue, {"completed": {}})
        expected = r"1 task matched \(1 completed\).*2 tasks without a kept input cannot be rerun"
        self.assertRegex(self.bulk("rerun", "--dry-run"), expected)
        self.assertIn("1 re-enqueued, 0 skipped", self.bulk("rerun", "--limit", "1", "--yes"))

    def test_a_job_skips_tasks_that_differ_from_what_the_user_saw(self):
        same, died_again = self.dead(), self.dead()
        edited, started = self.future(), self.future()
        shown = [seen(self.task(task)) for task in (same, died_again, edited, started)]
        self.die_again(died_again)
        self.b.web("UpdateTask", {"taskId": edited, "spec": {"priority": 9}})
        self.b.web("RetryTask", {"taskId": started})
        job = self.ended(self.start("DELETE", seenTasks=shown))
        self.assertEqual((job["changed"], job["skipped"]), ("2", "2"))
        self.assertEqual(self.states(died_again, edited), ["dead", "scheduled"])
        self.refused("invalid_argument", self.start, "DELETE", seenTasks=[{}])
        self.refused("invalid_argument", self.start, "DELETE", seenTasks=shown, taskIds=[same])

    def test_an_action_on_one_task_is_rejected_if_the_task_has_changed(self):
        task = self.dead()
        stale = {"taskId": task, "seen": seen(self.task(task))}
        self.die_again(task)
        for method in ("RetryTask", "RerunTask", "DeleteTask", "CancelTask"):
            self.assertIn("has changed", self.refused("aborted", self.b.web, method, stale))
        self.b.web("RetryTask", {"taskId": task, "seen": seen(self.task(task))})
        self.assertEqual(self.states(task), ["available"])

    def test_tasks_are_listed_and_cancelled_by_worker(self):
        mine, other, _ = (self.b.enqueue(self.queue) for _ in range(3))
        for worker in ("ann", "bob"):
            self.b.web("Lease", {"queues": [self.queue], "maxTasks": 1, "workerName": worker})
        for order in ([], ["--newest"]):
            self.assertEqual(self.cli("task", "list", "--worker", "ann", "-o", "name", *order).split(), [mine])
        self.assertIn("0 cancelled, 1 asked to stop", self.bulk("cancel", "--worker", "ann", "--yes"))
        self.assertNotIn("cancelRequested", self.task(other))


class Restart(Jobs, Case):
    queue = "q"

    def test_jobs_keep_their_conditions_through_a_crash(self):
        self.b = self.broker()
        cases = {}
        for self.queue in ("default", "named", "seen", "counted"):
            self.dead()
            cases[self.queue] = self.dead(), self.future()
        # Each job changes its first task, and is still running at the crash.
        slow = {"rate": 1}
        jobs = {}
        self.queue = "seen"
        shown = [seen(task) for task in self.b.web("SearchTasks", {"filter": {"queue": "seen"}})["tasks"]]
        self.die_again(cases["seen"][0])
        self.queue = "counted"
        counted = self.ended(self.start("DELETE", {"dryRun": True, "keepSelection": True}))
        self.die_again(cases["counted"][0])
        jobs["counted"] = self.start("DELETE", slow, dryRunJobId=counted["jobId"])
        self.queue = "seen"
        jobs["seen"] = self.start("DELETE", slow, seenTasks=shown)
        self.queue = "default"
        jobs["default"] = self.start("RETRY", slow)
        # A broker of format 6 stored this filter for a retry without states.
        states = [f"TASK_STATE_{state}" for state in ("SCHEDULED", "RETRYABLE", "DEAD", "BLOCKED")]
        jobs["named"] = self.start("RETRY", slow | {"filter": {"queue": "named", "states": states}})
        self.b.stop(signal.SIGKILL)
        self.b.start()
        changed = {name: self.ended(job)["changed"] for name, job in jobs.items()}
        self.assertEqual(changed, {"counted": "2", "seen": "2", "default": "2", "named": "3"})
        self.assertEqual(self.job(jobs["default"])["notDue"], "1")
        self.assertEqual(self.states(cases["default"][1], cases["named"][1]), ["scheduled", "available"])
        self.assertEqual(self.states(cases["seen"][0], cases["counted"][0]), ["dead", "dead"])


if __name__ == "__main__":
    main()
