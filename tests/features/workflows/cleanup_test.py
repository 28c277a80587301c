#!/usr/bin/python3
"""Neither a timeout nor a deletion skips a workflow's cleanup."""

from harness.cli import CliCase
from harness.messages import child, graph, step
from harness.tiers import main
from workflow_case import WorkflowCase

TIDY = graph(step("a"), step("tidy", "a", when="always"))
ORDER = graph(
    step("charge"),
    step("ship", "charge"),
    step("refund", "ship", when="failure", input="$error"),
    step("apologize", "refund"),
)


class Cleanup(WorkflowCase, CliCase):
    def assert_cannot_be_deleted(self, workflow: str, remedy: str) -> None:
        for method, request in (
            ("DeleteTask", {"taskId": workflow}),
            ("PreviewDeleteTask", {"taskId": workflow}),
            ("PurgeQueue", {"name": "q"}),
            ("DeleteQueue", {"name": "q", "force": True}),
        ):
            self.assertIn(remedy, self.refused("failed_precondition", self.call, method, **request))
        for states in ("--state", "blocked"), ("--all-states",):
            _, notes = self.cli("bulk", "delete", "--queue", "q", "--tag", "root", *states, "--yes", code=7)
            self.assertIn("penstock workflow cancel", notes)
        self.assertEqual(self.state(workflow), "blocked")

    def test_only_the_cancellation_of_its_task_stops_the_cleanup(self) -> None:
        self.on_disk()
        workflow = self.blocked(self.start(TIDY))
        for _ in range(2):
            blocked = {"state": "TASK_STATE_BLOCKED", "taskId": workflow}
            self.assertEqual(self.call("CancelTask", taskId=workflow, requestId="r"), blocked)
            self.crash()
        tidy = self.child_of(workflow, "tidy")
        self.cli("workflow", "cancel", workflow)
        self.assertEqual(self.state(tidy), "available")
        self.cli("task", "cancel", tidy)
        self.ends(workflow, "cancelled")
        self.assertEqual(self.state(tidy), "cancelled")

    def test_a_graph_is_deleted_only_after_its_cleanup(self) -> None:
        self.on_disk()
        for fields in {}, {"key": "fifo"}:
            workflow = self.blocked(self.start(TIDY, tags=["root"], **fields))
            self.crash()
            self.assert_cannot_be_deleted(workflow, f"penstock workflow cancel {workflow}")
            self.call("CancelTask", taskId=workflow)
            tidy = self.child_of(workflow, "tidy")
            self.assert_cannot_be_deleted(workflow, "wait until the workflow has ended")
            self.assertIn("tidy", self.refused("failed_precondition", self.call, "DeleteTask", taskId=tidy))
            self.take("tidy").complete()
            self.ends(workflow, "cancelled")
            self.assertEqual(self.call("DeleteTask", taskId=workflow)["deleted"], "1")

    def test_a_handler_is_deleted_only_after_its_deferred_steps(self) -> None:
        self.on_disk()
        run = self.handler(tags=["root"])
        run.apply("undo", origin={}, deferred=child(type="refund"))
        run.apply("wait", signal={"name": "go"})
        run.suspend("wait")
        self.assert_cannot_be_deleted(run.id, f"penstock workflow cancel {run.id}")
        self.signal(run.id, "go")
        self.assertEqual(self.state(run.id), "available")
        self.refused("failed_precondition", self.call, "PurgeQueue", name="q")
        self.call("CancelTask", taskId=run.id)
        self.take("refund").complete()
        self.ends(run.id, "cancelled")
        self.call("DeleteQueue", name="q", force=True)

    def test_a_workflow_without_pending_cleanup_can_be_purged(self) -> None:
        self.on_disk()
        self.blocked(self.start(ORDER))
        self.start(TIDY, delay="3600s")
        self.assertEqual(self.call("PurgeQueue", name="q")["purged"], "3")

    def test_failure_steps_run_after_a_timeout(self) -> None:
        self.with_clock()
        for spec in ORDER, graph(step("outer", task=graph(step("inner", task=ORDER)))):
            workflow = self.start(spec, lifeTimeout="1h")
            self.take("charge").complete()
            self.b.advance(3601)
            refund = self.take("refund")
            self.assertEqual((refund.input["step"], refund.input["type"]), ("ship", "timed out"))
            refund.complete()
            self.take("apologize").complete()
            self.assertEqual(self.ends(workflow, "dead")["deadReason"], "DEAD_REASON_TIMED_OUT")

    def test_a_timeout_does_not_cancel_a_started_failure_step(self) -> None:
        self.with_clock()
        workflow = self.start(ORDER, lifeTimeout="1h")
        self.take("charge").reject()
        self.b.advance(3601)
        self.assertEqual(self.call("GetWorkflow", taskId=workflow)["ending"], "TASK_STATE_DEAD")
        self.assertEqual(self.state(self.child_of(workflow, "refund")), "available")
        self.take("refund").complete()
        self.take("apologize").complete()
        self.ends(workflow, "dead")

    def test_a_cancellation_skips_failure_steps(self) -> None:
        self.on_disk()
        workflow = self.blocked(self.start(ORDER))
        self.call("CancelTask", taskId=workflow)
        self.ends(workflow, "cancelled")
        self.assertEqual(self.count("enqueuedTotal"), 2)


if __name__ == "__main__":
    main()
