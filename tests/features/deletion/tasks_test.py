#!/usr/bin/python3
"""DeleteTask and DeleteQueue reach finished tasks and everything derived from them."""

import hashlib
import json
from urllib.parse import urlsplit

from deletion_case import BY_KEY, CACHED, KEY, OTHER, DeletionCase, erasure
from harness.cli import CliCase
from harness.messages import Json, child, graph, lease_of, step
from harness.tiers import main
from harness.waiting import until

FAILED: Json = {"failed": {"error": {"message": "it broke"}}}


class Tasks(DeletionCase, CliCase):
    def setUp(self) -> None:
        self.on_disk()

    def test_a_failed_cleanup_task_is_not_deleted_with_its_workflow(self) -> None:
        run = self.handler()
        run.apply("undo", origin={}, deferred=child(type="refund"))
        run.reject()
        refund = self.take("refund").reject()
        self.ends(run.id, "dead")
        self.assertIn(refund, self.refused("failed_precondition", self.call, "DeleteTask", taskId=run.id))
        for task in refund, run.id:
            self.delete(taskId=task)
        self.assert_gone(refund, run.id)

    def test_the_cli_fails_if_anything_remains(self) -> None:
        self.configure("e")
        self.configure("q", events={"queue": "e"})
        self.cli("task", "delete", self.handler().complete())
        self.assertIn("1 task kept", self.cli("task", "delete", self.handler().reject(), code=7)[0])
        root = self.start(graph(step("a")))
        self.take("a")
        self.cli("task", "delete", root, code=7)

    def test_a_tag_reaches_follow_up_tasks(self) -> None:
        task = self.handler(tags=["ada"]).end({"completed": {"enqueue": [child(queue="q")]}})
        follow_up = self.take("c").reject()
        self.assertEqual(self.run_job(erasure(tag="ada"))["changed"], "2")
        self.assert_gone(task, follow_up)

    def test_a_waiting_celery_task_stays_cancelled_until_a_worker_has_seen_it(self) -> None:
        single, bulk, forced = (self.start(child(tags=[tag], headers={"celery": "{}"})) for tag in "abc")
        self.delete(taskId=single)
        self.await_bulk(self.start_bulk("delete", tag="b"))
        for _ in range(2):
            self.run_job(erasure(tag="c"))
        self.crash()
        self.assertEqual([self.state(task) for task in (single, bulk, forced)], ["cancelled"] * 3)
        self.delete(taskId=forced)
        self.assert_gone(forced)
        for task in single, bulk:
            self.handler(uniqueKey={"key": f"celery.cancellation/{task}"}).complete()
        until(lambda: not self.exists(single) and not self.exists(bulk))

    def test_a_completed_task_goes_with_its_result_log_steps_and_link(self) -> None:
        logging = self.handler()
        logging.stream.say({"logReports": [lease_of(logging.delivery) | {"lines": [{"text": "ada"}]}]})
        durable = self.handler(keepInput=True)
        durable.apply("s", run={})
        for task in [run.complete("ada") for run in (self.handler(), logging, durable)]:
            link = urlsplit(self.call("CreateResultLink", taskId=task)["url"])
            self.assertEqual(self.b.http("GET", f"{link.path}?{link.query}").status, 200)
            self.assertEqual(self.delete(taskId=task), {"deleted": "1", "related": {}})
            self.assertEqual(self.b.http("GET", f"{link.path}?{link.query}").status, 404)
            for method in ("GetTask", "WaitTask", "ListTaskLogLines", "GetWorkflow", "RerunTask", "DeleteTask"):
                self.refused("not_found", self.call, method, taskId=task)
        self.assertNotIn("tasks", self.call("SearchTasks"))
        self.assertEqual(self.count("storedBytes"), 0)

    def test_a_key_deletes_all_its_tasks_and_ends_its_window(self) -> None:
        tasks = [self.handler(uniqueKey=KEY).complete(), self.handler(uniqueKey=KEY).reject()]
        spared = [self.handler(uniqueKey={"key": "bob"}).complete(), self.handler(uniqueKey=KEY, **OTHER).complete()]
        run = self.handler(uniqueKey=KEY | {"window": "24h"})
        self.assertIn(run.id, self.refused("failed_precondition", self.call, "DeleteTask", **BY_KEY))
        tasks.append(run.complete())
        self.assertEqual(self.delete(**BY_KEY)["deleted"], "3")
        self.assert_gone(*tasks)
        self.assertTrue(all(map(self.exists, spared)))
        self.refused("not_found", self.call, "DeleteTask", **BY_KEY)
        self.assertNotIn(self.start(child(uniqueKey=KEY)), tasks)

    def test_a_window_ends_although_its_task_has_expired(self) -> None:
        task = self.handler(uniqueKey=KEY | {"window": "24h"}, resultRetention="0s").complete()
        self.assertNotIn("deleted", self.delete(**BY_KEY))
        self.assertNotEqual(self.start(child(uniqueKey=KEY)), task)

    def test_a_retry_spares_a_newer_task(self) -> None:
        self.start(child(uniqueKey=KEY))
        self.assertEqual(self.call("DeleteTask", requestId="r", **BY_KEY)["deleted"], "1")
        newer = self.start(child(uniqueKey=KEY))
        self.crash()
        self.assertNotIn("deleted", self.call("DeleteTask", requestId="r", **BY_KEY))
        self.assertEqual(self.start(child(uniqueKey=KEY)), newer)

    def test_invalid_targets(self) -> None:
        task = self.start(child())
        for target in ({}, {"queue": "q"}, {"uniqueKey": "k"}, BY_KEY | {"taskId": task}):
            self.refused("invalid_argument", self.call, "DeleteTask", **target)
        self.assertEqual(
            self.b.http(
                "POST",
                "/penstock.v1.TaskService/DeleteTask?dryRun=true",
                json.dumps({"taskId": task}),
                {"Content-Type": "application/json"},
            ).status,
            400,
        )
        self.assertTrue(self.exists(task))

    def test_a_dead_letter_goes_with_its_event_and_window(self) -> None:
        for queue in ("failed", "e"):
            self.configure(queue)
        self.configure("q", deadLetterQueue="failed", events={"queue": "e"}, retryPolicy={"maxAttempts": 1})
        task = self.handler(uniqueKey=KEY | {"window": "24h"}).end(FAILED)
        self.assertEqual(self.delete(**BY_KEY)["related"], {"deleted": "1"})
        self.assert_gone(task)
        self.handler(uniqueKey=KEY).end(FAILED)
        self.await_bulk(self.start_bulk("move", queue="failed"))
        self.assertEqual(self.delete(**BY_KEY)["related"], {"deleted": "1"})
        self.assertEqual(self.count("available", "e"), 0)

    def test_only_the_tasks_own_cache_entry_goes(self) -> None:
        self.start(CACHED)
        first = self.take("c").complete(1)
        self.call("InvalidateCache", queue="q", key="k")
        self.start(CACHED)
        second = self.take("c").complete(2)
        self.delete(taskId=first)
        self.assertEqual(self.start(CACHED), second)
        self.delete(taskId=second)
        self.refused("not_found", self.call, "GetCachedResult", queue="q", key="k")

    def test_events(self) -> None:
        self.configure("e")
        self.configure("q", events={"queue": "e", "includeResult": True})
        self.assertIn("not been delivered", self.delete(taskId=self.handler().complete("ada"))["warnings"][0])
        self.assertEqual(self.count("available", "e"), 0)
        self.assertEqual(self.delete(taskId=self.handler().reject())["related"], {"kept": "1"})
        self.assertEqual(self.count("available", "e"), 1)
        self.handler().complete()
        self.call("DeleteQueue", name="q")
        self.assertEqual(self.count("available", "e"), 2)

    def test_a_fan_out_goes_with_all_children(self) -> None:
        self.complete_fan_out(3)
        self.assertEqual(self.delete(taskId=self.complete_fan_out(1500))["related"], {"deleted": "1500"})
        self.assertEqual(self.matching(**OTHER), 3)

    def test_a_child_workflow_cleans_up_before_it_goes(self) -> None:
        root = self.start(graph(step("n", task=graph(step("a"), step("undo", "a", when="always")))))
        running = self.take("a")
        self.assertEqual(self.call("DeleteTask", taskId=root)["related"], {"pending": "1"})
        running.obey_cancel()
        self.take("undo").complete()
        until(lambda: self.count("storedBytes") == 0)

    def test_a_childs_error_leaves_its_finished_parent(self) -> None:
        root = self.start(graph(step("a", allowFailure=True), step("b", "a")))
        failed = self.take("a").reject()
        self.take("b").complete(7)
        self.ends(root, "completed")
        self.assertIn("it broke", json.dumps(self.steps(root)))
        self.assertIn("parent", self.delete(taskId=failed)["warnings"][0])
        self.assertNotIn("it broke", json.dumps(self.steps(root)))
        self.assertEqual(self.result(root), 7)

    def test_a_queue_goes_with_its_results_and_children(self) -> None:
        self.start(graph(step("a", task=OTHER), step("go", "a", signal="go")))
        self.take("a", "other").complete()
        self.assertEqual(self.await_bulk(self.start_bulk("delete"))["changed"], "1")  # as after a confirmation
        tasks = [self.handler().complete(), self.complete_fan_out(3), self.start(child())]
        spared = self.handler(**OTHER).complete(1)
        self.call("DeleteQueue", name="q", force=True)
        self.configure("q")
        for task in tasks:
            for method in ("GetTask", "GetWorkflow", "ExplainTask", "CancelTask", "DeleteTask"):
                self.refused("not_found", self.call, method, taskId=task)
        until(lambda: self.matching(**OTHER) == 1)
        self.assertEqual(self.result(spared), 1)

    def test_the_audit_log_and_job_list_have_only_a_hash(self) -> None:
        self.complete_fan_out(2, uniqueKey=KEY)
        self.delete(**BY_KEY)
        self.run_job(erasure(tag=KEY["key"]))
        self.matching(group=KEY["key"])
        self.crash()
        records = json.dumps([self.call("ListAuditEntries"), self.call("ListBulkJobs")])
        self.assertNotIn(KEY["key"], records)
        self.assertEqual(records.count(hashlib.sha256(KEY["key"].encode()).hexdigest()[:16]), 4)
        self.assertIn("deleted=1 related: deleted=2", records)

    def test_deletions_work_at_the_disk_watermark(self) -> None:
        task = self.handler().complete()
        self.complete_pairs(2)
        self.b.options[self.b.options.index("--disk.watermark") + 1] = "1000GiB"
        self.crash()
        self.refused("resource_exhausted", self.start, child())
        self.delete(taskId=task)
        self.assertEqual(self.run_job(erasure(tag="ada"))["changed"], "2")
        self.call("DeleteQueue", name="q")


class Permissions(DeletionCase):
    def test_children_in_other_queues_need_operate(self) -> None:
        self.on_disk(
            access=[
                {"who": ["root"], "queues": ["*"], "rights": ["all"]},
                {"who": ["owner", "both"], "queues": ["q"], "rights": ["all"]},
                {"who": ["both"], "queues": ["oth*"], "rights": ["operate"]},
            ]
        )
        self.token = "root"
        roots = [self.complete_fan_out(1, tags=[str(number)], uniqueKey=KEY) for number in range(3)]
        self.token = "owner"
        for method, request in (
            ("DeleteTask", {"taskId": roots[0]}),
            ("DeleteTask", BY_KEY),
            ("PreviewDeleteTask", BY_KEY),
            ("DeleteQueue", {"name": "q"}),
        ):
            self.assertIn("queue other", self.refused("permission_denied", self.call, method, **request))
        job = self.run_job(erasure(tag="1"))
        self.assertEqual((job["skipped"], job["related"]), ("1", {"kept": "1"}))
        self.refused("permission_denied", self.call, "DeleteTask", **BY_KEY | OTHER)
        self.assertTrue(all(map(self.exists, roots)))

        self.token = "both"
        self.assertEqual(self.delete(taskId=roots[0])["related"], {"deleted": "1"})
        self.assertEqual(self.run_job(erasure(tag="1"))["related"], {"deleted": "1"})
        self.call("DeleteQueue", name="q")
        self.token = "root"
        until(lambda: self.matching(**OTHER) == 0)

    def test_a_queue_without_foreign_children_needs_no_other_permission(self) -> None:
        self.on_disk(
            access=[
                {"who": ["root"], "queues": ["*"], "rights": ["all"]},
                {"who": ["owner"], "queues": ["q"], "rights": ["all"]},
            ]
        )
        self.token = "root"
        self.configure("other")
        self.complete_fan_out(2, queue="q")
        self.b.web("DeleteQueue", {"name": "q"}, "owner")
        self.refused("not_found", self.call, "GetQueue", name="q")


if __name__ == "__main__":
    main()
