#!/usr/bin/python3
"""Retries of workflows whose compensation has run, or whose child was cancelled halfway."""

from harness.cli import CliCase
from harness.messages import REJECTED, Json, child, encode, graph, step
from harness.tiers import main
from workflow_case import WorkflowCase

WORK = step("charge"), step("ship", "charge")
ORDER = graph(*WORK, step("refund", "ship", when="failure"))
REFUND_INNER = step("refund", "inner", when="failure")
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
            graph(step("inner", task=graph(*WORK)), REFUND_INNER),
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

    def test_a_single_retry_is_refused(self) -> None:
        root, _, failed = self.refund()
        update = ("task", "update", "--retry", "--priority", "1")
        for command in ("workflow", "retry"), ("task", "retry"), ("dead", "redrive"), update:
            _, error = self.cli(*command, failed if command[0] == "task" else root, code=6)
            self.assertRegex(error, f"step refund.*`penstock workflow retry {root} --from charge`.*`--from ship`")
        self.assertEqual((self.state(root), self.state(failed), self.count("available")), ("dead", "dead", 0))

    def test_naming_the_compensation_or_a_later_step_is_refused(self) -> None:
        root = self.start(graph(*WORK, step("refund", "ship", when="failure"), step("apologize", "refund")))
        self.take("charge").complete()
        self.take("ship").reject()
        self.take("refund").complete()
        self.take("apologize").complete()
        self.failure(root)
        for name in "refund", "apologize":
            _, error = self.cli("workflow", "retry", root, "--from", name, code=6)
            self.assertIn(f"penstock workflow retry {root} --from charge", error)

    def test_naming_a_step_does_not_resume_an_undone_ancestor(self) -> None:
        root = self.refund(graph(step("charge"), step("inner", "charge", task=graph(step("ship"))), REFUND_INNER))[0]
        _, error = self.cli("workflow", "retry", self.child_of(root, "inner"), "--from", "ship", code=6)
        self.assertIn(f"penstock workflow retry {root} --from charge", error)

    def test_the_children_of_a_fan_out_are_resumed_one_by_one(self) -> None:
        root = self.start(graph(step("orders", task=ORDER, forEach="$input")), payloadJson=[1, 2])
        self.process("charge", 2)
        self.process("ship", 2, lambda _: REJECTED)
        self.process("refund", 2)
        for _ in range(2):
            self.failure(root)
            self.assertEqual(self.count("available"), 0)
            _, error = self.cli("workflow", "retry", root, code=6)
            self.cli(*error.split("`")[1].split()[1:])
            self.take("charge").complete()
            self.take("ship").complete()
            self.assertEqual(self.count("available"), 0)
        self.ends(root, "completed")

    def test_a_cancelled_child_does_not_repeat_its_steps(self) -> None:
        nested = [step(name, task=graph(step(f"{name}1"), step(f"{name}2", f"{name}1"))) for name in "ab"]
        root = self.start(graph(*nested, step("c"), failFast=True))
        for name in "a1", "b1":
            self.take(name).complete()
        self.take("c").reject()
        self.failure(root)
        self.call("DeleteTask", taskId=self.child_of(root, "a"))  # as if it had expired
        self.crash()
        self.assertEqual(self.call("RedriveDeadTasks", queue="q")["compensatedWorkflowIds"], [root])
        for options in (), ("--from", "c"):
            _, error = self.cli("workflow", "retry", root, *options, code=6)
            self.assertIn(f"penstock workflow retry {root} --from a", error)
        self.cli("workflow", "retry", root, "--from", "a")
        for name in "a1", "a2", "c":
            self.take(name).complete()
        self.failure(root)
        self.assert_steps(root, a="completed", b="cancelled", c="completed")
        self.cli("workflow", "retry", root, "--from", "b")
        for name in "b1", "b2":
            self.take(name).complete()
        self.ends(root, "completed")

    def test_a_cancelled_child_without_completed_steps_starts_over(self) -> None:
        root = self.start(graph(step("inner", task=graph(step("a"))), step("c"), failFast=True))
        self.take("c").reject()
        self.failure(root)
        self.call("RetryWorkflow", taskId=root)
        for name in "a", "c":
            self.take(name).complete()
        self.ends(root, "completed")

    def test_naming_a_step_states_the_intent(self) -> None:
        for spec, name in (ORDER, "charge"), (graph(step("inner", task=ORDER)), "inner"), (ORDER, "ship"):
            root = self.refund(spec)[0]
            self.assertEqual(self.cli("workflow", "retry", root, "--from", name)[1], "")
            if name != "ship":
                self.take("charge").complete()
            self.take("ship").complete()
            self.ends(root, "completed")


if __name__ == "__main__":
    main()
