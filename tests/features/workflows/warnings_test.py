#!/usr/bin/python3
"""Steps that are skipped or repeated cause warnings."""

from harness.cli import CliCase
from harness.messages import graph, step
from harness.tiers import main
from harness.waiting import until
from workflow_case import WorkflowCase

TIDY = graph(step("a"), step("tidy", "a", when="always"))


class Warnings(WorkflowCase, CliCase):
    def test_only_a_new_cancellation_stops_the_cleanup(self) -> None:
        self.on_disk()
        workflow = self.blocked(self.start(TIDY))
        for _ in range(2):
            blocked = {"state": "TASK_STATE_BLOCKED", "taskId": workflow}
            self.assertEqual(self.call("CancelTask", taskId=workflow, requestId="r"), blocked)
            self.crash()
        self.assertEqual((self.state(self.child_of(workflow, "tidy")), self.warnings()), ("available", []))
        self.assertIn("stopped its cleanup step tidy", self.cli("workflow", "cancel", workflow)[1])
        self.ends(workflow, "cancelled")
        self.assertEqual(self.warnings(), ["skipped-cleanup"])

    def test_a_deletion_or_purge_that_skips_the_cleanup(self) -> None:
        self.on_disk()
        workflow = self.blocked(self.start(TIDY))
        self.blocked(self.start(TIDY, queue="purged"))
        self.crash()
        self.call("DeleteTask", taskId=self.blocked(self.start(graph(step("a")))))
        self.assertEqual(self.warnings(), [])
        self.call("DeleteTask", taskId=workflow)
        self.assertEqual(self.warnings(), ["skipped-cleanup"])
        self.call("PurgeQueue", name="purged")
        self.assertEqual(until(lambda: self.warnings("purged")), ["skipped-cleanup"])

    def test_a_timeout_that_skips_a_failure_step(self) -> None:
        self.with_clock()
        spec = graph(step("a"), step("undo", "a", when="failure")) | {"lifeTimeout": "1h"}
        self.call("CancelTask", taskId=self.blocked(self.start(spec)))
        workflow = self.blocked(self.start(spec))
        self.assertEqual(self.warnings(), [])
        self.b.advance(3601)
        self.ends(workflow, "dead")
        self.assertEqual(self.warnings(), ["skipped-failure-step"])

    def test_a_retry_that_restarts_a_nested_workflow(self) -> None:
        self.on_disk()
        workflow = self.start(graph(step("inner", task=graph(step("a"), step("b", "a"))), step("c"), failFast=True))
        self.take("a").complete()
        self.take("c").reject()
        self.failure(workflow)
        self.call("RetryWorkflow", taskId=workflow)
        self.take("a").complete()
        self.assertEqual(self.warnings(), ["restarted-workflow"])

    def test_a_header_that_reaches_no_step(self) -> None:
        self.on_disk()
        spec = graph(step("a", task={"headers": {"tenant": "ann"}}))
        self.child_of(self.start(spec, headers={"tenant": "ann", "traceparent": "1", "baggage": "a=1"}), "a")
        self.assertEqual(self.warnings(), [])
        self.child_of(self.start(spec, headers={"region": "eu"}), "a")
        self.assertEqual(self.warnings(), ["uninherited-headers"])


if __name__ == "__main__":
    main()
