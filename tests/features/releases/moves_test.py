#!/usr/bin/python3
"""Operators move started workflows to another release."""

from harness.messages import Json, graph, step
from harness.tiers import main
from release_case import NO_RELEASE, RESULT, ReleaseCase


class Moves(ReleaseCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_a_due_workflow_goes_to_the_new_release(self) -> None:
        for fields in {}, {"key": "fifo"}:
            with self.subTest(fields):
                task = self.due("v1", **fields)
                self.move(task, "v2")
                self.assertEqual(self.pinned(), {"v2": 1})
                self.assertEqual(self.take("h", release="v2").complete(), task)

    def test_a_waiting_workflow_keeps_waiting(self) -> None:
        task = self.waiting("", key="fifo")
        behind = self.start({"type": "h"}, key="fifo")
        self.assertNotIn("runTime", self.move(task, "v2"))
        self.crash()
        self.assertEqual((self.state(task), self.release(task)), ("blocked", "v2"))
        self.signal(task, "go")
        self.assertEqual([self.take("h", release="v2").complete() for _ in range(2)], [task, behind])

    def test_a_retry_keeps_its_time(self) -> None:
        task = self.begin("v1").end({"failed": {"retryAfter": "3600s", "error": {"message": "later"}}})
        before = self.get(task)
        self.assertEqual(self.move(task, "v2")["runTime"], before["runTime"])
        self.assertEqual(self.get(task), before | {"release": "v2"})

    def test_a_running_workflow_moves_after_its_run(self) -> None:
        for target in "v2", "":
            with self.subTest(target):
                run = self.begin("v1")
                self.move(run.id, target)
                run.apply("second", run=RESULT)
                self.assertEqual(self.release(run.id), target)
                run.end({"released": {}})
                self.assertEqual(self.take("h", release="v2").complete(), run.id)
                self.assertEqual(self.pinned(), {})

    def test_a_stopped_workflow_is_replayed(self) -> None:
        task = self.stopped("v1")
        self.assertEqual(self.state(task), "blocked")
        self.move(task, "v2")
        self.assertIn(NO_RELEASE, self.reasons(task))
        self.assertEqual(self.take("h", release="v2").complete(), task)

    def test_a_dead_workflow_is_retried_on_request(self) -> None:
        task = self.begin("v1").reject()
        self.move(task, "v2")
        self.assertEqual((self.state(task), self.release(task), self.pinned()), ("dead", "v2", {}))
        self.move(task, "v3", retry=True)
        self.assertEqual(self.pinned(), {"v3": 1})
        self.assertEqual(self.take("h", release="v3").complete(), task)

    def test_refusals(self) -> None:
        done, task = self.begin("v1").complete(), self.waiting("v1")
        for other in done, self.start({"type": "h"}), self.start(graph(step("a"))):
            self.refused("failed_precondition", self.move, other, "v2")
        self.refused("invalid_argument", self.move, task, "v 2")
        self.refused("invalid_argument", self.move, task, "v2", spec={"priority": 1})
        self.refused("failed_precondition", self.move, task, "v2", retry=True)
        self.refused("aborted", self.move, task, "v2", revision=3)
        self.refused("invalid_argument", self.start_bulk, "BULK_ACTION_SET_RELEASE")
        spec = {"action": "BULK_ACTION_CANCEL", "filter": {"queue": "q"}, "targetRelease": "v2"}
        self.refused("invalid_argument", self.call, "StartBulkJob", spec=spec)
        self.assertEqual(self.release(task), "v1")

    def test_a_bulk_job_moves_one_release_in_every_state(self) -> None:
        other = self.waiting("v0")
        tasks = {self.stopped("v1"), self.waiting("v1"), self.begin("v1").reject(), self.begin("v1").id, self.due("v1")}
        self.start({"type": "h"})
        spec: Json = {"action": "BULK_ACTION_SET_RELEASE", "filter": {"queue": "q", "release": "v1"}}
        job = self.await_bulk(self.call("StartBulkJob", spec=spec | {"targetRelease": "v2"})["job"]["jobId"])
        self.assertEqual((job["matched"], job["changed"]), ("5", "5"))
        for method in "ListTasks", "SearchTasks":
            listed = self.call(method, filter={"queue": "q", "release": "v2"})["tasks"]
            self.assertEqual({task["taskId"] for task in listed}, tasks)
        self.assertEqual((self.release(other), self.pinned()), ("v0", {"v0": 1, "v2": 4}))


if __name__ == "__main__":
    main()
