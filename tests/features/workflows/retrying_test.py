#!/usr/bin/python3
"""A workflow shows the steps that are being retried or have failed, and actions apply to the step that the user saw."""

from harness.cli import CliCase
from harness.messages import Json, graph, step
from harness.tiers import main
from harness.waiting import until
from workflow_case import WorkflowCase, page


def failed(message, after="3600s") -> Json:
    return {"failed": {"error": {"type": "Down", "message": message}, "retryAfter": after}}


class Retrying(WorkflowCase, CliCase):
    def setUp(self):
        self.with_clock()

    def failing(self, task):
        """Task.failing_step, which must be the same in lists."""
        shown = self.get(task).get("failingStep")
        listed = self.call("ListTasks", filter={"queue": "q", "workflows": True})["tasks"]
        self.assertEqual(next(one for one in listed if one["taskId"] == task).get("failingStep"), shown)
        return shown and (shown["step"], shown.get("taskId"), shown["error"]["message"])

    def test_a_step_is_marked_until_its_child_succeeds(self):
        self.on_disk()
        task = self.start(graph(step("load"), step("rest", "load", sleep="9999s")))
        run = self.take("load")
        self.assertIsNone(self.failing(task))
        load = run.end(failed("no route"))
        self.crash()
        self.assertEqual(self.failing(task), ("load", load, "no route"))
        self.assertEqual(self.steps(task)["load"]["retrying"], 1)
        self.assertRegex(self.cli("workflow", "get", task)[0], rf"load +retrying .*{load} +Down: no route")
        self.assertIn("retrying load: Down: no route", self.cli("workflow", "list", "--queue", "q")[0])

        self.call("RetryTask", taskId=load)
        self.take("load").end({"snoozed": {"delay": "3600s"}})
        self.assertIsNone(self.failing(task))
        self.call("RetryTask", taskId=load)
        self.take("load").end(failed("again", "0s"))
        run = self.take("load")
        self.assertEqual(self.failing(task), ("load", load, "again"))
        run.complete()
        self.assertIsNone(self.failing(task))
        self.assertFalse({"retrying", "lastFailure"} & self.steps(task)["load"].keys())

    def test_a_fan_out_of_a_long_workflow_counts_its_children(self):
        run = self.handler()
        for number in range(100):
            run.apply(f"step-{number}", run={"result": {}})
        run.apply("mail", map=page(range(3)))
        task = run.suspend("mail")
        first, second = (self.take("c").end(failed(message)) for message in ("one", "two"))
        self.process("c", 1)
        self.assertEqual(self.failing(task), ("mail", second, "two"))
        self.assertIn("1 of 3 completed, 2 retrying", self.cli("workflow", "get", task)[0])
        self.call("RetryTask", taskId=second)
        self.process("c", 1)
        self.assertEqual(self.failing(task), ("mail", first, "one"))
        self.assertEqual(self.steps(task)["mail"]["retrying"], 1)
        self.call("DeleteTask", taskId=first)
        self.assertIsNone(self.failing(task))

    def test_the_failure_of_a_nested_workflow_reaches_the_root(self):
        inner = graph(step("load"), step("rest", "load", sleep="9999s"))
        task = self.start(graph(step("inner", task=inner)))
        load = self.take("load").end(failed("no route"))
        self.assertEqual(until(lambda: self.failing(task)), ("inner", self.child_of(task, "inner"), "no route"))
        self.call("RetryTask", taskId=load)
        self.take("load").complete()
        until(lambda: self.failing(task) is None)

    def test_a_step_with_its_own_retries_is_marked(self):
        run = self.handler()
        policy = {"maxAttempts": 3, "initialBackoff": "1000s", "jitter": 0}
        run.apply("call", origin={}, run={"error": {"message": "busy"}, "retryPolicy": policy})
        self.assertEqual(self.failing(run.suspend("call")), ("call", None, "busy"))

    def test_a_timeout_keeps_the_error_of_the_child(self):
        task = self.start(graph(step("load")), lifeTimeout="600s")
        load = self.take("load").end(failed("no route"))
        run = self.handler(lifeTimeout="600s")
        run.apply("mail", map=page(range(2)))
        handler = run.suspend("mail")
        self.take("c").end(failed("bounced"))
        self.b.advance(601)
        for one in task, handler:
            self.assertEqual(self.ends(one, "dead")["deadReason"], "DEAD_REASON_TIMED_OUT")
        self.assertEqual(self.failing(task), ("load", load, "no route"))
        self.assertEqual(self.failing(handler)[::2], ("mail", "bounced"))
        self.assertIn(f"failing    step load, task {load}: Down: no route", self.cli("workflow", "get", task)[0])
        self.call("RetryWorkflow", taskId=task)
        self.take("load")
        self.assertIsNone(self.failing(task))

    def test_a_handler_shows_the_step_that_ended_its_attempt(self):
        run = self.handler(retryPolicy={"maxAttempts": 2})
        task = run.id
        for attempt in 1, 2:
            run.apply("charge", origin={}, run={"result": {}})
            run.apply("ship", origin={}, run={"error": {"type": "Down", "message": f"try {attempt}"}})
            run.end(failed("the carrier is down", "0s"))
            if attempt == 1:
                self.assertEqual(self.failing(task), ("ship", None, "try 1"))
                run = self.take("h")
                self.assertEqual(run.steps()["ship"]["state"], "STEP_STATE_PENDING")
        self.assertEqual(self.ends(task, "dead")["currentStep"], "ship")
        self.assert_steps(task, charge="completed", ship="failed")
        self.assertRegex(self.cli("workflow", "get", task)[0], r"ship +failed .*Down: try 2")
        self.call("RetryWorkflow", taskId=task, fromStep="ship")
        self.assert_steps(task, charge="completed")

    def test_a_step_that_the_next_run_skips_is_not_shown(self):
        run = self.handler()
        run.apply("charge", origin={}, run={"result": {}})
        run.apply("ship", origin={}, run={"error": {"message": "down"}})
        run.end(failed("down", "0s"))
        run = self.take("h")
        run.apply("wait", origin={}, sleep="9999s")
        self.assertIsNone(self.failing(run.suspend("wait")))
        self.assert_steps(run.id, charge="completed", wait="running")


class SeenByTheUser(WorkflowCase, CliCase):
    def setUp(self):
        self.with_clock()

    def refusal(self, task, name):
        return self.refused("failed_precondition", self.signal, task, "approved", step=name)

    def test_a_signal_for_one_step_never_reaches_the_next(self):
        steps = step("first", signal="approved"), step("second", "first", signal="approved")
        task = self.blocked(self.start(graph(*steps, step("rest", sleep="9999s"))))
        self.assertIn("step first also waits", self.refusal(task, "second"))
        self.assertIn("does not wait for signal approved", self.refusal(task, "rest"))
        self.refused("not_found", self.signal, task, "approved", step="third")
        for _ in range(2):
            self.signal(task, "approved", step="first", requestId="repeated")
        error = self.cli("workflow", "signal", task, "approved", "--step", "first", code=6)[1]
        self.assertIn("step first is no longer waiting", error)
        self.assert_steps(task, first="completed", second="running", rest="running")

    def test_a_graph_gives_the_signal_to_the_named_step(self):
        waits = step("legal", signal="approved"), step("finance", signal="approved")
        task = self.blocked(self.start(graph(*waits, step("early", "legal", signal="paid"))))
        self.signal(task, "approved", step="finance")
        self.signal(task, "paid", step="early")
        self.assertIn("unread signal", self.refused("failed_precondition", self.signal, task, "paid", step="early"))
        self.assert_steps(task, legal="running", finance="completed", early="pending")

    def test_a_handler_keeps_the_order_of_its_waits(self):
        run = self.handler()
        for name in "first", "second":
            run.apply(name, origin={}, signal={"name": "approved"})
        task = run.suspend("second", "first")
        self.assertIn("step second also waits", self.refusal(task, "first"))
        self.signal(task, "approved", step="second")
        self.assertIn("no longer waiting", self.refusal(task, "second"))
        self.assert_steps(task, first="running", second="completed")

    def test_a_retry_is_refused_after_a_newer_failure(self):
        task = self.start(graph(step("charge"), step("ship", "charge")))
        self.take("charge").reject()
        seen = self.ends(task, "dead")["endTime"]
        self.b.advance(1)
        self.call("RetryWorkflow", taskId=task, failureTime=seen)
        self.take("charge").complete()
        self.take("ship").reject()
        self.ends(task, "dead")
        request = {"taskId": task, "fromStep": "charge", "failureTime": seen}
        self.assertIn("failed again", self.refused("failed_precondition", self.call, "RetryWorkflow", **request))
        self.assert_steps(task, charge="completed", ship="failed")


if __name__ == "__main__":
    main()
