#!/usr/bin/python3
"""Situations from bug reports of other workflow systems. Each docstring names its report."""

from harness.messages import REJECTED, completed, decode, graph, lease_of, step, word
from harness.tiers import main, slow
from harness.waiting import until
from workflow_case import WorkflowCase, page

FAN_OUT = graph(step("c", forEach="$input"), step("join", input="c"))


class Scenarios(WorkflowCase):
    def setUp(self) -> None:
        self.with_clock()

    def test_a_join_waits_for_a_child_between_retries(self) -> None:
        """celery/celery#2405"""
        root = self.start(FAN_OUT, payloadJson=[1, 2, 3])
        self.take("c").end({"failed": {"retryAfter": "3600s"}})
        self.process("c", 2)
        self.assert_steps(root, c="running", join="pending")
        self.b.advance(3601)
        self.process("c", 1)
        self.assertEqual(self.take("join").input, [1, 2, 3])

    def test_results_are_in_input_order(self) -> None:
        """celery/celery#3781"""
        self.start(FAN_OUT, payloadJson=[1, 2, 3])
        for run in reversed([self.take("c") for _ in range(3)]):
            run.complete(run.input * 10)
        self.assertEqual(self.take("join").input, [10, 20, 30])

    def test_a_fan_out_over_no_item_or_one_yields_an_array(self) -> None:
        """celery/celery#3597, oban-bg/oban#1342"""
        self.start(FAN_OUT, payloadJson=[])
        self.assertEqual(self.take("join").input, [])
        self.start(FAN_OUT, payloadJson=["x"])
        self.process("c", 1)
        self.assertEqual(self.take("join").input, ["x"])
        run = self.handler()
        self.assertEqual(word(run.apply("m", map=page([]))["state"]), "completed")
        self.assertEqual(run.results("m"), [])

    def test_a_rejected_child_fails_its_parent_with_the_cause(self) -> None:
        """taskforcesh/bullmq#3362"""
        root = self.start(graph(step("a"), step("b", "a")))
        with self.b.grpc_stream("WatchTask", {"taskId": root}) as watch:
            next(watch)
            failed = self.take("a").reject()
            self.assertEqual(word(list(watch)[-1]["task"]["state"]), "dead")
        self.assertRegex(self.failure(root), f"step a .*{failed}.*Boom: it broke")

    def test_a_parent_ends_after_a_failed_child_is_removed(self) -> None:
        """taskforcesh/bullmq#800"""
        root = self.start(FAN_OUT, payloadJson=list(range(10_000)))
        self.call("DeleteTask", taskId=self.take("c").end(REJECTED))
        self.process("c", 9_999)
        self.assertIn("it broke", self.failure(root))
        self.assertEqual([self.steps(root)["c"][count] for count in ("completed", "failed")], [9_999, 1])

    def test_a_child_that_runs_twice_counts_once(self) -> None:
        """sidekiq/sidekiq#5524"""
        root = self.start(FAN_OUT, payloadJson=[1, 2])
        first, other = self.take("c"), self.take("c")
        first.stream.say({"frameNumber": 1, "outcomes": [lease_of(first.delivery) | {"released": {}}]})
        again = self.take("c")
        first.stream.say({"frameNumber": 2, "outcomes": [lease_of(first.delivery) | completed("stale")]})
        next(frame for frame in first.stream if "refusals" in frame)
        self.assertEqual(again.complete("fresh"), first.id)
        self.assertEqual(self.steps(root)["c"]["completed"], 1)
        other.complete("other")
        self.assertEqual(self.take("join").input, ["fresh", "other"])

    def test_no_join_happens_before_the_last_page(self) -> None:
        """sidekiq/sidekiq#4685"""
        run = self.handler()
        run.apply("m", map=page(range(4), end=2))
        self.process("c", 2)
        self.assertEqual(word(run.steps()["m"]["state"]), "running")
        run.apply("m", map=page(range(4), start=2))
        self.assertEqual(self.state(run.suspend("m")), "blocked")
        self.process("c", 2)
        self.assertEqual(self.take("h").results("m"), [0, 1, 2, 3])

    def test_an_input_outlives_the_retention_of_its_source(self) -> None:
        """oban-bg/oban#722"""
        self.configure("q", resultRetention="60s")
        self.start(graph(step("a"), step("b", input="a"), step("c", "b", input="a")))
        self.take("a").complete("rows")
        self.take("b").end({"snoozed": {"delay": "86400s"}})
        self.b.advance(86_401)
        until(lambda: "tasks" not in self.call("ListTasks", filter={"queue": "q", "type": "a"}))
        for name in "bc":
            run = self.take(name)
            self.assertEqual(run.input, "rows")
            run.complete()

    def test_dependents_get_the_new_result_of_a_repeated_step(self) -> None:
        """hatchet-dev/hatchet#596"""
        root = self.start(graph(step("a"), step("b", input="a")))
        self.take("a").complete("old")
        self.take("b").reject()
        self.failure(root)
        self.call("RetryWorkflow", taskId=root, fromStep="a")
        self.take("a").complete("new")
        self.process("b", 1)
        self.assertEqual(self.result(root), "new")

    def test_a_signal_before_its_wait_is_received(self) -> None:
        """inngest/inngest#1433"""
        self.signal(self.start({"type": "h"}), "go", "early")
        self.assertEqual(decode(self.take("h").apply("w", signal={"name": "go"})["result"]["data"]), "early")
        root = self.start(graph(step("w", signal="go")), delay="3600s")
        self.signal(root, "go", "early")
        self.assertEqual(self.state(root), "scheduled")
        self.b.advance(3601)
        self.assertEqual(self.result(root), "early")

    def test_a_stale_and_a_new_worker_see_one_outcome_of_a_wait(self) -> None:
        """dbos-inc/dbos-transact-ts#1205"""
        wait = {"name": "go", "timeout": "3600s"}
        stale = self.handler()
        stale.apply("w", signal=wait)
        stale.end({"released": {}})
        self.b.advance(3601)
        fresh = self.take("h")
        self.signal(fresh.id, "go", "late")
        self.refused("aborted", stale.apply, "w", signal=wait)
        decided = fresh.apply("w", signal=wait)
        self.assertTrue(decided.get("timedOut"), decided)
        self.assertEqual(fresh.steps()["w"], decided)
        self.assertEqual(len(self.call("GetWorkflow", taskId=fresh.id)["unreadSignals"]), 1)

    @slow
    def test_a_fan_out_with_15_mb_of_payloads_is_paged(self) -> None:
        """temporalio/sdk-typescript#1499"""
        items = [f"{index:03}" + "x" * 500_000 for index in range(30)]
        run = self.handler()
        whole = page(items)
        for start in range(0, 30, 3):
            part = {name: whole[name][start : start + 3] for name in ("tasks", "fingerprints")}
            run.apply("m", map={"offset": start, "last": start == 27, **part})
            self.process("c", 3)
        self.assertTrue(run.results("m") == items)


if __name__ == "__main__":
    main()
