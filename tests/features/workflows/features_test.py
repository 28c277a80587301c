#!/usr/bin/python3
"""Workflows in combination with the other features. See also permissions_test, cluster_test and upgrade_test."""

import json
from typing import Any

from harness.messages import child, graph, lease_of, step, word
from harness.scrape import Scrape
from harness.tiers import main, slow
from harness.waiting import until
from workflow_case import WorkflowCase, page

NO_DEADLINE = "6536-"  # the year of the internal due time, which must never be shown
WAITS = graph(step("w", signal="go"))
OTHER = {"queue": "other"}
CHAIN = graph(step("a", task=OTHER), step("b", "a", task=OTHER))


class WithClock(WorkflowCase):
    def setUp(self) -> None:
        self.with_clock()

    def test_a_full_throttle_does_not_delay_a_timeout(self) -> None:
        self.call("CreateThrottle", throttle={"name": "one", "queues": ["q"], "maxRunning": 1})
        root = self.blocked(self.start(graph(step("w", signal="go", timeout="1h"))))
        self.handler()
        self.b.advance(3601)
        self.ends(root, "dead")
        self.assert_steps(root, w="failed")

    def test_a_signal_does_not_reorder_scheduled_tasks(self) -> None:
        results = self.call("EnqueueMany", tasks=[child("h", key="k", delay="1h")] * 3)["results"]
        tasks = [result["taskId"] for result in results]
        self.signal(tasks[1], "go")
        self.b.advance(3601)
        self.assertEqual([self.take("h").complete() for _ in tasks], tasks)

    def test_the_overlap_policy_of_a_schedule_covers_the_whole_run(self) -> None:
        schedule = {"name": "s", "times": {"interval": "1h"}, "overlap": "skip", "task": {"queue": "q", **CHAIN}}
        stored = self.call("CreateSchedule", schedule=schedule)["schedule"]["task"]
        self.b.advance(3601)
        run = self.take("a", "other")
        self.assertEqual(run.spec["headers"]["penstock-schedule"], "s")
        self.assertIn("penstock-tick", run.spec["headers"])
        self.b.advance(3600)
        until(lambda: "skippedTotal" in self.call("GetSchedule", name="s")["schedule"])
        self.call("UpdateSchedule", name="s", overlap="OVERLAP_CANCEL_PREVIOUS", task=stored)
        self.b.advance(3600)
        run.obey_cancel()
        self.ends(run.spec["parent"]["taskId"], "cancelled")
        self.assertNotEqual(self.take("a", "other").spec["parent"], run.spec["parent"])

    def test_deadlines_of_a_step_count_from_when_it_is_ready(self) -> None:
        late = {"delay": "1h", "startWithin": "1h", "lifeTimeout": "3h"}
        root = self.blocked(self.start(graph(step("nap", sleep="24h"), step("a", "nap", task=late)), startWithin="1h"))
        self.assertIn("CODE_SLEEP", self.reasons(root))
        self.b.advance(86_401)
        self.assertEqual(self.state(self.child_of(root, "a")), "scheduled")
        self.b.advance(3601)
        self.take("a").complete(1)
        self.assertEqual(self.result(root), 1)


class OnDisk(WorkflowCase):
    def setUp(self) -> None:
        self.on_disk()

    def found(self, **conditions: Any) -> set[str]:
        listed, searched = (
            {task["taskId"] for task in self.call(method, filter={"queue": "q", **conditions}).get("tasks", [])}
            for method in ("ListTasks", "SearchTasks")
        )
        self.assertEqual(listed, searched)
        return listed

    def test_children_inherit_queue_group_priority_and_trace(self) -> None:
        own = {"queue": "other", "group": "own", "priority": 0, "headers": {"traceparent": "own"}}
        inherited = {"queue": "q", "group": "g", "priority": 8, "headers": {"traceparent": "trace"}}
        self.start(graph(step("a"), step("b", task=own)), **inherited)
        self.handler(**inherited).apply("s", call=child())
        for run, expected in [(self.take("a"), inherited), (self.take("c"), inherited), (self.take("b", "other"), own)]:
            self.assertEqual({name: run.spec[name] for name in expected}, expected)

    def test_a_blocked_parent_holds_its_fifo_key(self) -> None:
        first, second = self.blocked(self.start(WAITS, key="k")), self.start(graph(step("a")), key="k")
        last = self.start(child(), key="k")
        self.crash()
        self.assert_steps(second, a="pending")
        self.assertIn(first, json.dumps(self.call("ExplainTask", taskId=second)))
        shown = [self.call("ListKeys", queue="q"), self.call("ExplainTask", taskId=last)]
        self.assertNotIn(NO_DEADLINE, json.dumps(shown))
        self.signal(first, "go")
        self.take("a").complete()
        self.assertEqual(self.take("c").id, last)
        self.assertEqual(self.state(second), "completed")

    def test_a_child_cannot_have_the_fifo_key_of_an_ancestor(self) -> None:
        self.start(graph(step("h")), key="k")
        run = self.take("h")
        self.assertIn("FIFO key", self.refused("invalid_argument", run.apply, "s", call=child(key="k")))
        inner = run.apply("inner", call={"queue": "q", **graph(step("a", task={"key": "k"}))})
        self.assertIn("FIFO key", self.failure(inner["taskId"]))
        elsewhere = run.apply("s", call=child(key="k", queue="other"))["taskId"]
        self.refused("failed_precondition", self.call, "UpdateTask", taskId=elsewhere, spec={"queue": "q"})

    def test_the_root_holds_its_unique_key_and_is_replaced_only_before_it_starts(self) -> None:
        root = self.start(graph(step("old")), delay="24h", uniqueKey={"key": "u"})
        self.assertEqual(self.start(WAITS, uniqueKey={"key": "u", "conflict": "replace"}), root)
        if self.state(root) == "scheduled":
            self.call("RetryTask", taskId=root)
        self.blocked(root)
        self.assertEqual(self.start(CHAIN, uniqueKey={"key": "u"}), root)
        successor = self.start(CHAIN, uniqueKey={"key": "u", "conflict": "replace"})
        self.assertEqual(self.start(WAITS, uniqueKey={"key": "u", "conflict": "debounce"}), successor)
        self.assertEqual(self.call("SignalTask", queue="q", uniqueKey="u", name="go")["taskId"], root)
        self.ends(root, "completed")
        self.blocked(successor)
        self.assertEqual(self.call("SignalTask", queue="q", uniqueKey="u", name="go")["taskId"], successor)
        self.ends(successor, "completed")
        self.refused("not_found", self.call, "SignalTask", queue="q", uniqueKey="u", name="go")
        self.assertNotEqual(self.start(WAITS, uniqueKey={"key": "u"}), root)

    def test_a_handler_that_returns_early_holds_its_unique_key_until_its_children_end(self) -> None:
        run = self.handler(uniqueKey={"key": "u"})
        run.apply("c", call=child())
        running = self.take("c")
        self.blocked(run.complete())
        self.assertEqual(self.start({"type": "h"}, uniqueKey={"key": "u"}), run.id)
        running.obey_cancel()
        self.ends(run.id, "completed")
        self.assertNotEqual(self.start({"type": "h"}, uniqueKey={"key": "u"}), run.id)

    def test_an_ending_handler_passes_its_unique_key_to_its_successor(self) -> None:
        run = self.handler(uniqueKey={"key": "u"})
        run.apply("c", call=child())
        running = self.take("c")
        run.end({"completed": {"enqueue": [child("h", uniqueKey={"key": "u"})]}})
        running.obey_cancel()
        self.ends(run.id, "completed")
        self.assertEqual(self.count("available"), 1)
        self.assertEqual(self.take("h").id, self.start({"type": "h"}, uniqueKey={"key": "u"}))

    def test_a_retried_workflow_has_its_unique_key_again(self) -> None:
        root = self.start(graph(step("a"), step("w", "a", signal="go")), uniqueKey={"key": "u"})
        self.take("a").reject()
        self.failure(root)
        self.call("RetryTask", taskId=root)
        self.assertEqual(self.call("SignalTask", queue="q", uniqueKey="u", name="go")["taskId"], root)

    def test_a_retry_keeps_a_failure_that_the_handler_compensated_for(self) -> None:
        run = self.handler()
        run.apply("ship", call=child())
        shipment = self.take("c").reject()
        run.apply("refund", call=child())
        self.take("c").complete()
        run.reject()
        self.refused("failed_precondition", self.call, "RetryTask", taskId=shipment)
        self.call("RetryTask", taskId=run.id)
        self.assert_steps(run.id, ship="failed", refund="completed")

    def test_a_caught_failure_of_a_step_function_survives_retries(self) -> None:
        run, error = self.handler(), {"type": "OSError", "message": "no carrier"}
        run.apply("ship", run={"error": error})
        self.call("RetryTask", taskId=run.reject())
        self.crash()
        self.assertEqual(self.take("h").steps()["ship"]["error"], error)

    def test_explain_shows_a_failing_step_among_many_sleeps(self) -> None:
        sleeps = [step(f"s{number}", sleep="1h") for number in range(12)]
        root = self.start(graph(*sleeps, step("a")))
        self.take("a").end({"failed": {"retryAfter": "3600s", "error": {"type": "Boom", "message": "it broke"}}})
        self.assertIn("the last one failed: Boom: it broke", str(self.call("ExplainTask", taskId=root)))

    def test_cancelling_a_parent_spares_the_cleanup_of_a_cancelled_child(self) -> None:
        root = self.start(graph(step("n", task=graph(step("a"), step("clean", "a", when="WHEN_ALWAYS")))))
        nested = self.blocked(self.child_of(root, "n"))
        for task in (nested, root):
            self.call("CancelTask", taskId=task)
        self.assert_steps(nested, a="cancelled", clean="running")
        self.call("CancelTask", taskId=root)
        self.take("clean").complete(0)
        self.ends(root, "cancelled")

    def test_workflows_that_need_each_others_keys_do_not_deadlock(self) -> None:
        first, second = (
            self.blocked(self.start(graph(step("w", signal="go"), step("c", "w", task={"key": other})), key=own))
            for own, other in ("ab", "ba")
        )
        self.signal(first, "go")
        self.signal(second, "go")
        self.assert_steps(second, w="completed", c="failed")
        self.assertIn(f"deadlock: workflow {first}", self.failure(second))
        self.take("c").complete()
        self.ends(first, "completed")

    @slow
    def test_a_join_over_several_commits_is_complete_and_in_order(self) -> None:
        items = list(range(20_000))
        each = step("j", forEach="pair", inputs={"all": "c", "one": "$item"})
        root = self.start(graph(step("c", forEach="$input"), step("pair"), each, output="c"), payloadJson=items)
        for _ in range(2):
            self.process("c", len(items) // 2)
        self.take("pair").complete([0, 1])
        self.crash()
        for number in (0, 1):
            run = self.take("j")
            self.assertEqual(run.input, {"all": items, "one": number})
            run.complete()
        self.assertEqual(self.result(root), items)

    def test_a_large_fan_out_does_not_push_its_workflow_off_the_first_page(self) -> None:
        root = self.start(graph(step("c", forEach="$input")), payloadJson=[0] * 30_000)
        until(lambda: self.count("available") == 30_000)
        found = self.call("SearchTasks", filter={"workflows": True}).get("tasks", [])
        self.assertEqual([task["taskId"] for task in found], [root])

    def test_the_retention_of_children_does_not_matter(self) -> None:
        root = self.start(graph(step("a", task={"resultRetention": "0s"}), step("w", signal="go"), output="a"))
        task = self.take("a").complete("kept")
        self.refused("not_found", self.get, task)
        self.crash()
        self.signal(root, "go")
        self.assertEqual(self.result(root), "kept")
        self.assertEqual(self.steps(root)["a"]["taskId"], task)
        self.assertLessEqual({"startTime", "endTime"}, self.steps(root)["a"].keys())
        self.refused("failed_precondition", self.call, "ListStepChildren", taskId=root, step="a")

    def test_a_start_needs_room_in_every_queue_but_later_steps_do_not(self) -> None:
        self.configure("other", maxWaiting=1)
        root = self.start(CHAIN)
        run = self.take("a", "other")
        self.start(child(queue="other"))
        self.assertIn("other", self.refused("resource_exhausted", self.start, CHAIN))
        self.call("DrainQueue", name="other")
        run.complete()
        self.take("b", "other").complete()
        self.ends(root, "completed")
        self.process("c", 1, queue="other")
        self.assertIn("other", self.refused("failed_precondition", self.start, CHAIN))

    def test_a_fan_out_waits_for_room_and_drops_nothing(self) -> None:
        self.configure("other", maxWaiting=2, overflowPolicy="OVERFLOW_POLICY_DROP_OLDEST")
        root = self.start(graph(step("c", forEach="$input", task=OTHER), output="c"), payloadJson=[1, 2, 3, 4, 5])
        self.assertIn("CODE_QUEUE_FULL", self.reasons(self.blocked(root)))
        self.crash()
        self.process("c", 5, queue="other")
        self.assertEqual(self.result(root), [1, 2, 3, 4, 5])
        run = self.handler()
        self.assertEqual(run.apply("m", map=page(range(3), queue="other"))["nextOffset"], 2)
        self.blocked(run.suspend("m"))
        self.process("c", 2, queue="other")
        run = self.take("h")
        self.assertEqual(run.delivery["attempt"], 1)
        self.assertTrue(run.apply("m", map=page(range(3), 2, queue="other"))["sealed"])
        self.assertEqual(self.count("deadTotal", "other"), 0)

    def test_blocked_tasks_take_no_room_and_are_never_dropped(self) -> None:
        self.configure("q", maxWaiting=1, maxWaitingBytes=300, overflowPolicy="OVERFLOW_POLICY_DROP_OLDEST")
        roots = [self.blocked(self.start(WAITS, payloadText="x" * 150)) for _ in range(3)]
        dropped = self.start(child())
        self.start(child())
        self.assertEqual([self.state(task) for task in [dropped, *roots]], ["dead"] + ["blocked"] * 3)

    def removals(self, task: str, queue: str) -> dict[str, dict[str, Any]]:
        by_id, by_name = {"taskId": task}, {"name": queue}
        forced = by_name | {"force": True}
        return {"CancelTask": by_id, "DeleteTask": by_id, "PurgeQueue": by_name, "DeleteQueue": forced}

    def test_removing_a_child_fails_its_step(self) -> None:
        for method in self.removals("", ""):
            for options in ({}, {"delay": "24h"}, {"key": "k"}, WAITS):
                with self.subTest(method=method, options=options):
                    root = self.start(graph(step("a", task=OTHER | options), step("b", "a")))
                    task = self.child_of(root, "a")
                    self.call(method, **self.removals(task, "other")[method])
                    self.assertIn(task, self.failure(root))
                    self.assert_steps(root, a="failed", b="skipped")

    def test_removing_a_parent_cancels_its_children(self) -> None:
        for method in self.removals("", ""):
            with self.subTest(method):
                root = self.start(graph(step("a", task=OTHER), step("b", task=OTHER)))
                running, waiting = self.take("a", "other"), self.child_of(root, "b")
                self.call(method, **self.removals(root, "q")[method])
                running.obey_cancel()
                self.assertEqual(self.count("available", "other"), 0)
                if not method.startswith("Delete"):  # which also deletes the children
                    self.ends(waiting, "cancelled")

    def test_a_purge_spares_steps_that_are_not_enqueued(self) -> None:
        root = self.start(CHAIN)
        run = self.take("a", "other")
        self.call("PurgeQueue", name="other")
        run.complete()
        self.take("b", "other").complete()
        self.ends(root, "completed")

    def test_a_pause_applies_to_each_task(self) -> None:
        for queue in ("q", "other"):
            self.configure(queue)
            self.call("PauseQueue", name=queue)
        root = self.start(CHAIN)
        self.assert_steps(root, a="pending", b="pending")
        self.assertNotRegex(json.dumps([self.call("GetStatus"), self.reasons(root)]), "unhandledTypes|NO_WORKER|~")
        self.call("ResumeQueue", name="q")
        self.assertRegex(" ".join(self.reasons(self.blocked(root))), "CODE_CHILDREN .*PAUSED")

    def test_a_blocked_task_does_not_count_as_running(self) -> None:
        self.call("CreateThrottle", throttle={"name": "one", "queues": ["q"], "maxRunning": 1})
        root = self.start(graph(step("h")))
        run = self.take("h")
        self.assertIn("CODE_THROTTLED", self.reasons(run.apply("s", call=child())["taskId"]))
        run.suspend("s")
        self.take("c").complete()
        self.take("h").complete(1)
        self.assertEqual(self.result(root), 1)

    def test_lists_bulk_jobs_and_metrics_know_workflows(self) -> None:
        plain, root = self.start(child()), self.blocked(self.start(graph(step("a"), step("b"))))
        run = self.handler()
        run.apply("w", signal={"name": "go"})
        run.suspend("w")
        self.assertEqual(self.found(states=["blocked"]), {root, run.id})
        self.assertEqual(self.found(workflows=True), {root, run.id})
        self.assertEqual(self.found(type="flow"), {root})
        self.assertEqual(self.found(parent=root), {self.child_of(root, name) for name in "ab"})
        self.assertNotIn("runTime", self.get(root))
        self.assertEqual((self.count("blocked"), self.count("available"), self.count("retryable")), (2, 3, 0))
        self.assertEqual(self.call("GetStatus")["totals"]["blocked"], "2")
        self.assertEqual(Scrape(f"127.0.0.1:{self.b.http_port}").values("queue_tasks", state="blocked"), [2])
        job = self.start_bulk("cancel", rate=1, parent=root)
        self.crash()
        self.assertEqual(self.await_bulk(job)["changed"], "2")
        self.failure(root)
        self.await_bulk(self.start_bulk("cancel", workflows=True))
        self.assertNotIn(NO_DEADLINE, json.dumps(self.ends(run.id, "cancelled")))
        self.assertEqual(self.found(workflows=True), {root, run.id})
        self.blocked(self.start(WAITS))
        self.assertEqual(self.await_bulk(self.start_bulk("delete", states=["blocked"]))["changed"], "1")
        self.assertEqual(self.state(plain), "available")

    def test_statistics_count_a_workflow_once_and_no_suspension_as_a_failure(self) -> None:
        root = self.start(graph(step("h")))
        run = self.take("h")
        run.apply("s", sleep="0.001s")
        run.suspend("s")
        self.take("h").complete()
        self.ends(root, "completed")
        self.assertEqual((self.count("completedTotal"), self.count("failedTotal")), (2, 0))
        rows = self.call("GetStats", queue="q", groupBy="type")["rows"]
        self.assertEqual({row["type"]: row["stats"]["completed"] for row in rows}, {"flow": "1", "h": "1"})

    def test_an_update_keeps_the_parent_and_rejects_a_started_workflow(self) -> None:
        root = self.start(graph(step("h", input="$input")), delay="24h")
        self.call("UpdateTask", taskId=root, spec={"payloadJson": "new", "delay": "0s"})
        self.refused("failed_precondition", self.call, "UpdateTask", taskId=self.blocked(root), spec={"priority": 1})
        self.call("UpdateTask", taskId=self.child_of(root, "h"), spec=OTHER)
        run = self.take("h", "other")
        self.assertEqual(run.spec["parent"], {"taskId": root, "step": "h"})
        run.apply("s", run={})
        run.end({"released": {}})
        self.refused("failed_precondition", self.call, "UpdateTask", taskId=run.id, spec={"priority": 1})
        self.process("h", 1, queue="other")
        self.assertEqual(self.result(root), "new")

    def test_follow_ups_and_reruns_have_no_parent(self) -> None:
        self.configure("q", keepInput=True)
        root = self.start(graph(step("a")))
        task = self.take("a").end({"completed": {"enqueue": [child(), {"queue": "q", **graph(step("b"))}]}})
        self.ends(root, "completed")
        self.assertNotIn("parent", self.take("c").spec)
        self.assertNotIn("parent", self.get(self.take("b").spec["parent"]["taskId"])["spec"])
        self.call("RerunTask", taskId=task)
        self.assertNotIn("parent", self.take("a").spec)
        again = self.call("RerunTask", taskId=root)["taskId"]
        self.assertEqual(self.take("a").spec["parent"]["taskId"], again)

    def test_the_end_of_a_relaxed_child_is_synced_for_a_durable_parent(self) -> None:
        self.configure("other", durability="relaxed")
        self.start(graph(step("c", forEach="$input", task=OTHER)), payloadJson=list(range(21)))
        for run in [self.take("c", "other") for _ in range(20)]:
            before = int(self.call("GetStatus")["broker"]["syncCount"])
            # Without goodbye, because the end of a session is synced anyway.
            run.stream.say({"frameNumber": 1, "outcomes": [lease_of(run.delivery) | {"completed": {}}]})
            next(frame for frame in run.stream if "acknowledgedFrame" in frame)
            self.assertGreater(int(self.call("GetStatus")["broker"]["syncCount"]), before)

    def test_a_worker_without_durable_steps_gets_graph_steps_but_no_journal(self) -> None:
        run = self.handler()
        run.apply("s", run={})
        run.end({"released": {}})
        self.assertEqual(self.call("GetDemand", queues=["q"])["startable"], "1")
        root = self.start(graph(step("h")))
        old = self.take("h", durableSteps=False)
        self.assertEqual(old.id, self.child_of(root, "h"))
        shown = [self.call("ExplainTask", taskId=run.id), self.get(run.id), self.get(root), self.call("GetStatus")]
        again = self.take("h")
        self.assertEqual((again.id, word(again.steps()["s"]["state"])), (run.id, "completed"))
        self.assertNotIn("~", json.dumps([shown, again.spec, self.call("ListWorkers")]))


if __name__ == "__main__":
    main()
