#!/usr/bin/python3
"""Failure policies, cancellation and retries of workflows."""

from harness.broker import b64
from harness.messages import REJECTED, child, completed, graph, lease_of, step, word
from harness.tiers import main
from harness.waiting import until
from workflow_case import WorkflowCase, page

CLEANUP = graph(
    step("a"), step("b", "a"), step("alert", "b", when="failure", input="$error"), step("tidy", "b", when="always")
)


class Policies(WorkflowCase):
    def setUp(self) -> None:
        self.on_disk("--limits.payload", "1KiB", "--limits.result", "2KiB")

    def test_conditions_are_decided_again_by_a_retry(self) -> None:
        root = self.start(CLEANUP)
        failed = self.take("a").reject()
        alert = self.take("alert")
        self.assertEqual(alert.input, {"step": "a", "task_id": failed, "type": "Boom", "message": "it broke"})
        alert.complete()
        self.assertEqual(self.state(root), "blocked")
        self.take("tidy").complete()
        self.failure(root)
        self.assert_steps(root, a="failed", b="skipped", alert="completed", tidy="completed")
        self.call("RetryTask", taskId=root)
        self.assertEqual(self.take("a").complete(), failed)
        self.take("b").complete("done")
        self.take("tidy").complete()
        self.assertEqual(self.result(root), "done")
        self.assert_steps(root, a="completed", b="completed", alert="skipped", tidy="completed")

    def test_independent_branches_continue(self) -> None:
        root = self.start(graph(step("a"), step("b"), step("c", "b")))
        self.take("a").reject()
        self.take("b").complete()
        self.take("c").complete()
        self.failure(root)

    def test_fail_fast_cancels_all_but_the_cleanup(self) -> None:
        tidy = step("tidy", "a", "b", when="always")
        root = self.start(graph(step("a"), step("b"), step("w", signal="go"), tidy, failFast=True))
        running = self.take("b")
        failed = self.take("a").reject()
        running.obey_cancel()
        self.take("tidy").complete()
        self.assertIn(failed, self.failure(root))
        self.assert_steps(root, a="failed", b="cancelled", w="cancelled", tidy="completed")

    def test_tolerated_failures_yield_null(self) -> None:
        steps = step("a", allowFailure=True), step("c", forEach="$input", maxFailures=1)
        spec = graph(*steps, step("join", inputs={"a": "a", "c": "c"}, task={"payloadJson": {"own": 1}}))
        root = self.start(spec, payloadJson=[1, 0, 3])
        failed = self.take("a").reject()
        self.process("c", 3, lambda item: completed(item) if item else REJECTED)
        children = self.call("ListStepChildren", taskId=root, step="c", state="failed")["children"]
        self.assertEqual([(one["index"], one["error"]["type"]) for one in children], [(1, "Boom")])
        self.assertIn("rerun", self.refused("failed_precondition", self.call, "RetryTask", taskId=failed).lower())
        self.process("join", 1)
        self.assertEqual(self.result(root), {"own": 1, "a": None, "c": [1, None, 3]})
        root = self.start(graph(steps[1]), payloadJson=[0, 0])
        self.process("c", 2, lambda _: REJECTED)
        self.failure(root)

    def test_text_becomes_a_string_and_no_result_becomes_null(self) -> None:
        self.start(graph(step("a"), step("b"), step("join", inputs={'"a"': "a", "b": "b"})))
        self.take("a").end({"completed": {"result": b64('gr\u00fc\u00df "dich"\n'), "contentType": "text/plain"}})
        self.take("b").end({"completed": {}})
        self.assertEqual(self.take("join").input, {'"a"': 'gr\u00fc\u00df "dich"\n', "b": None})

    def test_an_unusable_input_fails_the_consumer(self) -> None:
        field = step("b", inputs={"x": "a"})
        for consumer, outcome, expected in [
            (field, {"completed": {"result": b64(b"\xff\x00")}}, "UTF-8"),
            (field, {"completed": {"result": b64("{"), "contentType": "application/json"}}, "JSON"),
            (step("b", input="a"), completed("x" * 1500), "1024 bytes"),
            (step("b", forEach="a"), completed(["x" * 1500]), "1024 bytes"),
            (step("b", forEach="a"), completed({}), "array"),
        ]:
            with self.subTest(expected):
                root = self.start(graph(step("a"), consumer))
                self.take("a").end(outcome)
                self.assertIn(expected, self.failure(root))
                self.assert_steps(root, a="completed", b="failed")

    def test_an_output_over_the_result_limit_fails_the_workflow(self) -> None:
        root = self.start(graph(step("c", forEach="$input"), output="c"), payloadJson=[1, 2])
        self.process("c", 2, lambda _: completed("x" * 1500))
        self.assertIn("2048 bytes", self.ends(root, "dead")["attempts"][-1]["error"]["message"])

    def test_always_steps_run_after_any_number_of_cancellations(self) -> None:
        root = self.start(CLEANUP)
        running = self.take("a")
        self.assertEqual(word(self.call("CancelTask", taskId=root)["state"]), "blocked")
        running.obey_cancel()
        self.crash()
        tidy = self.take("tidy")
        self.assertEqual(word(self.call("GetWorkflow", taskId=root)["ending"]), "cancelled")
        self.assertEqual(word(self.call("CancelTask", taskId=root)["state"]), "blocked")
        self.assertFalse(self.get(tidy.id).get("cancelRequested"))
        tidy.complete()
        self.ends(root, "cancelled")
        self.assert_steps(root, a="cancelled", b="skipped", alert="cancelled", tidy="completed")

    def test_a_bulk_cancellation_cancels_workflows_instead_of_failing_their_steps(self) -> None:
        self.start(child("a"))  # the children's lane is older than that of their workflows
        self.take("a").complete()
        roots = [self.start(CLEANUP), self.start(CLEANUP), self.start(graph(step("nested", task=CLEANUP)))]
        leased = self.call("Lease", queues=["q"], wait="50s")["deliveries"][0]
        self.call("Finish", queue="q", outcomes=[lease_of(leased) | {"failed": {"retryAfter": "3600s"}}])
        until(lambda: self.count("blocked") == 4 and self.count("available") == 2)
        self.assertEqual(self.await_bulk(self.start_bulk("BULK_ACTION_CANCEL"))["changed"], "3")
        self.take("tidy").complete()
        until(lambda: self.count("available") == 2)
        # Workflows that are already ending do not protect their cleanup.
        self.await_bulk(self.start_bulk("BULK_ACTION_CANCEL"))
        for root in roots:
            self.ends(root, "cancelled")
        self.assertEqual({word(self.steps(root)["alert"]["state"]) for root in roots[:2]}, {"cancelled"})

    def test_a_bulk_cancellation_that_matches_only_a_child_fails_its_workflow(self) -> None:
        root = self.start(graph(step("a")))
        self.blocked(root)
        self.assertEqual(self.await_bulk(self.start_bulk("BULK_ACTION_CANCEL", type="a"))["changed"], "1")
        self.ends(root, "dead")

    def test_a_handler_that_returns_early_cancels_its_children_first(self) -> None:
        run = self.handler()
        run.apply("m", map=page(range(2500), end=1000))
        run.apply("m", map=page(range(2500), 1000, 2000))
        running = self.take("c")
        self.assertEqual(self.state(run.complete("early")), "blocked")
        running.obey_cancel()
        self.assertEqual(self.result(run.id), "early")
        self.assertEqual(self.count("cancelledTotal"), 2000)

    def test_a_retry_keeps_results_redrives_dead_children_and_replaces_missing_ones(self) -> None:
        root = self.start(graph(step("c", forEach="$input"), output="c"), payloadJson=[1, 2, 3])
        self.refused("failed_precondition", self.call, "RetryWorkflow", taskId=self.blocked(root))
        self.take("c").complete("kept")
        dead, deleted = self.take("c").reject(), self.take("c").reject()
        self.failure(root)
        self.call("DeleteTask", taskId=deleted)
        self.crash()
        self.refused("not_found", self.call, "RetryWorkflow", taskId=root, fromStep="unknown")
        self.call("RetryWorkflow", taskId=root)
        self.process("c", 2)
        self.assertEqual(self.result(root), ["kept", 2, 3])
        self.assertEqual(self.state(dead), "completed")
        self.assertIn("RetryWorkflow", [entry["method"] for entry in self.call("ListAuditEntries")["entries"]])

    def test_redriving_a_leaf_revives_its_ancestors(self) -> None:
        root = self.start(graph(step("inner", task=graph(step("a")))))
        leaf = self.take("a").reject()
        self.assertIn(leaf, self.failure(root))
        self.call("RetryTask", taskId=leaf)
        self.take("a").reject()
        self.failure(root)
        self.call("RedriveDeadTasks", queue="q")
        self.take("a").complete(1)
        self.assertEqual(self.result(root), 1)
        self.assertEqual(self.count("enqueuedTotal"), 3)

    def test_an_orphan_cannot_be_redriven(self) -> None:
        root = self.start(graph(step("a")))
        leaf = self.take("a").reject()
        self.failure(root)
        self.await_bulk(self.start_bulk("delete", type="flow"))
        self.refused("failed_precondition", self.call, "RetryTask", taskId=leaf)

    def test_a_handler_fails_with_its_child_and_resumes_after_a_retry(self) -> None:
        run = self.handler()
        run.apply("first", run={})
        run.apply("s", call=child())
        run.suspend("s")
        failed = self.take("c").reject()
        run = self.take("h")
        self.assertEqual(run.steps()["s"]["error"]["type"], "Boom")
        self.failure(run.end({"failed": REJECTED["failed"] | {"childFailed": True}}))
        self.call("RetryTask", taskId=run.id)
        run = self.take("h")
        self.assertEqual(word(run.steps()["first"]["state"]), "completed")
        run.apply("s", call=child())
        self.assertEqual(self.take("c").complete(7), failed)
        self.assertEqual(run.results("s"), [7])


class Timeouts(WorkflowCase):
    def setUp(self) -> None:
        self.with_clock()

    def test_a_signal_timeout_fails_its_step(self) -> None:
        root = self.blocked(self.start(graph(step("w", signal="go", timeout="48h"), step("a", "w"))))
        self.assertIn("CODE_SIGNAL", self.reasons(root))
        self.b.advance(48 * 3600 + 1)
        self.assertIn("go", self.failure(root))
        self.assert_steps(root, w="failed", a="skipped")

    def test_a_life_timeout_cancels_children_and_runs_the_cleanup(self) -> None:
        root = self.start(CLEANUP, lifeTimeout="1h")
        task = self.child_of(root, "a")
        run = self.handler(lifeTimeout="3600s")
        run.apply("w", signal={"name": "go"})
        run.suspend("w")
        self.b.advance(3601)
        self.ends(task, "cancelled")
        for name in "alert", "tidy":
            self.take(name).complete()
        for parent in (root, run.id):
            self.assertEqual(word(self.ends(parent, "dead")["deadReason"]), "timed_out")

    def test_an_expired_or_dropped_child_fails_its_step(self) -> None:
        expired = self.blocked(self.start(graph(step("a", task={"startWithin": "1h"}))))
        self.b.advance(3601)
        self.failure(expired)
        self.configure("small", maxWaiting=1, overflowPolicy="OVERFLOW_POLICY_DROP_OLDEST")
        dropped = self.blocked(self.start(graph(step("a", task={"queue": "small"}))))
        self.start(child(queue="small"))
        self.failure(dropped)


if __name__ == "__main__":
    main()
