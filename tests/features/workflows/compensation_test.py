#!/usr/bin/python3
"""Retries of workflows whose compensation has run."""

from harness.cli import CliCase
from harness.messages import Json, child, encode, graph, step
from harness.tiers import main
from workflow_case import WorkflowCase

WORK = step("charge"), step("ship", "charge")
ORDER = graph(*WORK, step("refund", "ship", when="failure"))
BULK_COMMANDS = ("dead", "redrive", "--all"), ("dead", "redrive", "--all", "--rate", "1000/s"), ("bulk", "retry")


class Compensation(WorkflowCase, CliCase):
    def setUp(self) -> None:
        self.on_disk()

    def refund(self, spec: Json = ORDER) -> tuple[str, str, str]:
        """Returns the dead root, the workflow with the refund, and the failed task."""
        root = self.start(spec)
        self.take("charge").complete()
        failed = self.take("ship").reject()
        refund = self.take("refund")
        refund.complete()
        self.failure(root)
        return root, refund.spec["parent"]["taskId"], failed

    def test_bulk_retries_skip_and_list_them(self) -> None:
        shapes = [
            ORDER,
            graph(*WORK, step("refund", "ship", when="always")),
            graph(step("charge"), step("ship"), step("refund", "ship", when="failure")),
            graph(step("outer", task=graph(step("inner", task=ORDER)))),
            graph(step("orders", task=ORDER, forEach="$input")) | {"payload": encode([1])},
            graph(step("inner", task=graph(*WORK)), step("refund", "inner", when="failure")),
        ]
        listed = [self.refund(shape)[1] for shape in shapes]
        self.crash()
        dead = self.count("dead")
        plain = self.start(child())
        for command in BULK_COMMANDS:
            self.take("c").reject()
            _, notes = self.cli(*command, "--queue", "q")
            self.assertIn("--from STEP", notes)
            self.assertCountEqual(notes.split(":\n")[1].split(), listed)
            self.assertEqual((self.state(plain), self.count("dead")), ("available", dead))
        self.assertEqual(self.warnings(), [])

    def test_a_sibling_in_another_queue_does_not_resume_them(self) -> None:
        root = self.start(graph(step("order", task=ORDER), step("mail", task={"queue": "mail"})))
        self.take("mail", "mail").reject()
        self.take("charge").complete()
        self.take("ship").reject()
        self.take("refund").complete()
        self.failure(root)
        job = self.await_bulk(self.start_bulk("BULK_ACTION_RETRY", queue="mail"))
        self.assertEqual((job["skipped"], self.state(root)), ("1", "dead"))
        self.assertIn(self.child_of(root, "order"), self.cli("bulk", "get", job["jobId"])[0])

    def test_a_graph_with_nothing_to_undo_is_redriven(self) -> None:
        root = self.start(ORDER)
        self.take("charge").reject()
        self.take("refund").complete()
        self.failure(root)
        self.assertEqual(self.cli("dead", "redrive", "--all", "--queue", "q")[1], "")
        self.take("charge").complete()
        self.take("ship").reject()
        self.take("refund").complete()
        self.failure(root)
        self.assertEqual(self.call("RedriveDeadTasks", queue="q")["compensatedWorkflowIds"], [root])

    def test_a_single_retry_warns(self) -> None:
        update = ("task", "update", "--retry", "--priority", "1")
        for command in ("workflow", "retry"), ("task", "retry"), ("dead", "redrive"), update:
            root, _, failed = self.refund()
            _, notes = self.cli(*command, failed if command[0] == "task" else root)
            self.assertRegex(notes, f"workflow {root} .* step refund .* --from STEP")
            self.take("ship").complete()
            self.ends(root, "completed")
        self.assertEqual(self.warnings(), ["compensated-retry"])

    def test_naming_a_step_states_the_intent(self) -> None:
        for spec, name in (ORDER, "charge"), (graph(step("inner", task=ORDER)), "inner"), (ORDER, "ship"):
            root = self.refund(spec)[0]
            self.assertEqual(self.cli("workflow", "retry", root, "--from", name)[1], "")
            if name != "ship":
                self.take("charge").complete()
            self.take("ship").complete()
            self.ends(root, "completed")
        self.assertEqual(self.warnings(), [])


if __name__ == "__main__":
    main()
