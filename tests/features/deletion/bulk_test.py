#!/usr/bin/python3
"""Bulk deletions that include completed tasks."""

from deletion_case import KEY, OTHER, DeletionCase, erasure
from harness.messages import child, graph, step
from harness.tiers import main


class Bulk(DeletionCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_a_job_deletes_exactly_the_matching_tasks(self) -> None:
        self.complete_pairs(450)
        self.complete_fan_out(2, tags=["ada"])
        self.start(child(tags=["ada"]))
        running = self.handler(tags=["ada"])
        for dry_run, changed in ((True, None), (False, "452")):
            job = self.run_job(erasure(tag="ada") | {"dryRun": dry_run})
            counts = [job.get(name) for name in ("matched", "changed", "skipped", "related", "running")]
            self.assertEqual(counts, ["452", changed, None, {"deleted": "2"}, "1"])
            self.assertRegex(str(job["warnings"]), "the queue is in use.*running tasks are not deleted")
        self.assertNotIn("'ada'", str(self.call("ListBulkJobs")))
        self.assertEqual([self.matching(), self.matching(tag="bob"), self.matching(**OTHER)], [450, 450, 0])
        running.complete()

    def test_completed_tasks_stay_unless_the_state_is_named(self) -> None:
        root = self.start(graph(step("a"), step("b", "a")), group="ada")
        done = self.take("a").complete()
        self.take("b").reject()
        self.failure(root)
        cancelled = self.start(child(group="ada"))
        self.call("CancelTask", taskId=cancelled)
        job = self.await_bulk(self.start_bulk("delete", group="ada"))
        self.assertEqual(job["changed"], "2")
        self.assertIn("name their states", job["warnings"][0])
        self.assertTrue(self.exists(done) and self.exists(cancelled))

    def test_selected_children_that_went_with_their_parent_count_as_deleted(self) -> None:
        self.complete_fan_out(300, queue="q", group="ada")
        counted = self.run_job(erasure(group="ada") | {"dryRun": True, "keepSelection": True})
        later = self.handler(group="ada").complete()
        job = self.run_job(erasure(group="ada"), "StartSelectedBulkJob", dryRunJobId=counted["jobId"])
        self.assertEqual([counted["matched"], job["changed"], job.get("skipped")], ["301", "301", None])
        self.assertTrue(self.exists(later))

    def test_a_search_deletes_by_unique_key_only_in_an_erasure(self) -> None:
        self.start(child(uniqueKey=KEY))
        job = self.run_job({"action": "delete", "filter": {"queue": "q", "text": "ada@"}, "dryRun": True})
        self.assertEqual([job.get("matched"), self.matching(text="ada@")], [None, 1])
        self.assertIn("does not search unique keys", job["warnings"][0])

    def test_an_erasure_names_the_event_queue(self) -> None:
        self.call("CreateQueue", queue={"name": "events"})
        self.call("CreateQueue", queue={"name": "orders", "settings": {"events": {"queue": "events"}}})
        self.assertIn("in queue events", self.run_job(erasure(queue="orders", tag="ada"))["warnings"][0])

    def test_an_empty_identifier_does_not_erase_the_queue(self) -> None:
        self.complete_pairs(1)
        for name, value in (("tag", ""), ("group", None), ("uniqueKey", "")):
            message = self.refused("invalid_argument", self.run_job, erasure(**{name: value}))
            self.assertIn(f"{name}: is empty", message)
        self.assertEqual([self.matching(), self.matching(tag="ada", group="")], [2, 1])

    def test_a_unique_key_is_a_selection(self) -> None:
        for key in (KEY, KEY, {"key": "bob"}):
            self.handler(uniqueKey=key).complete()
        spec = erasure(uniqueKey=KEY["key"])
        job = self.run_job(spec, "StartSelectedBulkJob", requestId="r")
        self.assertEqual([job["changed"], self.matching()], ["2", 1])
        self.assertEqual(self.run_job(spec, "StartSelectedBulkJob", requestId="r"), job)
        self.assertIn("hash", self.refused("invalid_argument", self.run_job, job["spec"], "StartSelectedBulkJob"))

    def test_a_job_needs_no_selection_for_a_unique_key_or_a_text(self) -> None:
        for key in ("ann", "bob", "eve"):
            self.handler(uniqueKey={"key": key}).complete()
        everywhere = {"action": "delete", "filter": {"tag": "t", "uniqueKey": "ann"}}
        self.assertIn("required with unique_key", self.refused("invalid_argument", self.run_job, everywhere))
        self.assertEqual([self.run_job(erasure(uniqueKey="ann"))["changed"], self.matching()], ["1", 2])
        self.assertEqual([self.run_job(erasure(text="bob"))["changed"], self.matching()], ["1", 1])

    def test_a_dead_letter_queue_warns(self) -> None:
        self.refused("not_found", self.run_job, erasure())
        self.configure("failed")
        self.configure("q", deadLetterQueue="failed", retryPolicy={"maxAttempts": 1})
        self.assertNotIn("warnings", self.run_job(erasure(tag="ada")))
        self.handler(tags=["ada"]).end({"failed": {"error": {"message": "it broke"}}})
        self.assertIn("in queue failed", self.run_job(erasure(tag="ada"))["warnings"][0])

    def test_a_payload_condition_warns(self) -> None:
        self.handler(payloadJson={"id": 1}).complete()
        self.assertIn("input was not kept", self.run_job(erasure(where="payload.id == 1"))["warnings"][0])

    def test_deletions_survive_a_crash(self) -> None:
        self.check_deletions_survive(self.crash)


if __name__ == "__main__":
    main()
