#!/usr/bin/python3
"""A deletion by tag needs no queue."""

import subprocess

from deletion_case import STATES, DeletionCase
from harness.messages import Json, child
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT, until

BY_TAG: Json = {"action": "delete", "filter": {"tag": "ada", "states": STATES}}
FAILED: Json = {"failed": {"error": {"message": "it broke"}}}
ACCESS: list[Json] = [
    {"who": ["root"], "queues": ["*"], "rights": ["all"]},
    {"who": ["team"], "queues": ["q*"], "rights": ["all"]},
]


class AllQueues(DeletionCase):
    def cli(self, *arguments: str, code: int = 0) -> str:
        command = [BIN / "penstock", "--endpoint", f"127.0.0.1:{self.b.grpc_port}", "bulk", "delete", *arguments]
        ran = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)
        self.assertEqual(ran.returncode, code, ran.stdout + ran.stderr)
        return ran.stdout + ran.stderr

    def tagged(self, tag: str = "ada") -> int:
        return len(self.call("SearchTasks", filter={"tag": tag}, pageSize=1000).get("tasks", []))

    def start_paced(self) -> str:
        """Starts a job of one task per page, and returns when it has deleted the newest task and waits for the next."""
        for _ in range(2):
            self.start(child(queue="newer", tags=["ada"]))
        job: str = self.call("StartBulkJob", spec=BY_TAG | {"rate": 0.001})["job"]["jobId"]
        until(lambda: self.call("GetBulkJob", jobId=job)["job"].get("matched") == "2")
        return job

    def finish_paced(self, job: str) -> Json:
        def advance() -> bool:
            self.b.advance(1001)
            return "endTime" in self.call("GetBulkJob", jobId=job)["job"]

        until(advance)
        return self.await_bulk(job)

    def test_it_deletes_the_tag_in_every_queue_and_state(self) -> None:
        self.on_disk()
        self.complete_pairs(300)
        self.complete_fan_out(2, tags=["ada"])
        self.handler(queue="dead", tags=["ada"]).reject()
        self.handler(queue="retries", tags=["ada"]).end({"failed": FAILED["failed"] | {"retryAfter": "3600s"}})
        self.start(child(queue="later", tags=["ada"], delay="3600s"))
        self.call("CancelTask", taskId=self.start(child(queue="cancelled", tags=["ada"])))
        self.assertIn("307 tasks matched", self.cli("--tag", "ada", "--all-states", "--dry-run"))
        self.assertIn("in all queues", self.cli("--tag", "ada", "--all-states", code=2))
        self.assertIn("3 deleted", self.cli("--tag", "ada", "--yes"))
        self.cli("--tag", "ada", "--all-states", "--yes")
        self.assertEqual([self.tagged(), self.tagged("bob")], [0, 300])

    def test_a_running_task_is_reported(self) -> None:
        self.with_clock()
        self.handler(tags=["ada"])
        self.assertIn("1 running task not included", self.cli("--tag", "ada", "--all-states", "--yes", code=7))

    def test_it_follows_tasks_that_move_meanwhile(self) -> None:
        self.with_clock()
        self.configure("failed")
        self.configure("q", deadLetterQueue="failed", retryPolicy={"maxAttempts": 1})
        failing, parent = self.handler(tags=["ada"]), self.handler(tags=["ada"])
        job = self.start_paced()
        failing.end(FAILED)
        parent.end({"completed": {"enqueue": [child(queue="follow-ups")]}})
        self.assertEqual([self.count("available", queue) for queue in ("failed", "follow-ups")], [1, 1])
        self.assertEqual(self.finish_paced(job)["state"], "BULK_JOB_STATE_DONE")
        self.assertEqual(self.tagged(), 0)

    def test_it_fails_if_new_tasks_keep_arriving(self) -> None:
        self.with_clock()
        job = self.start_paced()

        def progress() -> Json:
            return dict(self.call("GetBulkJob", jobId=job)["job"])

        while "endTime" not in (before := progress()):
            self.start(child(tags=["ada"]))
            self.b.advance(1001)
            until(lambda: "endTime" in (now := progress()) or now["matched"] != before["matched"])
        self.assertIn("keep arriving", before["error"])

    def test_it_continues_after_a_crash(self) -> None:
        self.on_disk()
        for queue in ("q", "other"):
            self.call("EnqueueMany", tasks=[child(queue=queue, tags=["ada"])] * 20)
        job = self.call("StartBulkJob", spec=BY_TAG | {"rate": 20})["job"]["jobId"]
        until(lambda: self.call("GetBulkJob", jobId=job)["job"].get("changed"))
        self.crash()
        self.assertEqual([self.await_bulk(job)["changed"], self.tagged()], ["40", 0])

    def test_it_needs_permissions_for_all_queues(self) -> None:
        self.on_disk(access=ACCESS)
        self.token = "root"
        for queue in ("q", "hidden"):
            self.start(child(queue=queue, tags=["ada"]))
        job = self.run_job(BY_TAG | {"dryRun": True})["jobId"]
        self.token = "team"
        for spec in (BY_TAG, BY_TAG | {"dryRun": True}):
            message = self.refused("permission_denied", self.run_job, spec)
            self.assertIn("all queues", message)
            self.assertNotIn("hidden", message)
        self.refused("permission_denied", self.await_bulk, job)
        self.assertEqual(self.call("ListBulkJobs"), {})
        self.token = "root"
        self.assertEqual(self.run_job(BY_TAG)["changed"], "2")

    def test_everything_else_needs_a_queue(self) -> None:
        self.with_clock()
        task = self.start(child(tags=["ada"], group="ada"))
        for spec in (
            {"action": "cancel", "filter": {"tag": "ada"}},
            {"action": "delete", "filter": {"group": "ada"}},
            {"action": "delete", "filter": {"tag": "ada", "queue": ""}},
            BY_TAG | {"dryRun": True, "keepSelection": True},
        ):
            self.assertIn("filter.queue", self.refused("invalid_argument", self.run_job, spec))
        for arguments in ([], ["--tag", "ada", "--queue", ""], ["--tag", "ada", "--id", task]):
            self.assertIn("queue", self.cli(*arguments, "--yes", code=2))
        self.assertTrue(self.exists(task))


if __name__ == "__main__":
    main()
