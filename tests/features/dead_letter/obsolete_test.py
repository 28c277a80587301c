#!/usr/bin/python3
"""Redrives refuse superseded tasks, and bulk redrives skip expired ones."""

from dead_letter_case import DeadLetterCase
from harness.cli import CliCase
from harness.messages import child, encode, graph, step
from harness.tiers import main

KEY = {"key": "address", "conflict": "UNIQUE_CONFLICT_DEBOUNCE"}


class Obsolete(DeadLetterCase, CliCase):
    def setUp(self) -> None:
        self.on_disk()

    def supersede(self) -> tuple[str, str]:
        """Fails a task, and completes a newer one, which is not retained."""
        old = self.fail_task("old", uniqueKey=KEY, retryPolicy={"maxAttempts": 1})
        newer = self.start(child(payload=encode("new"), uniqueKey=KEY, resultRetention="0s"))
        self.assertEqual(self.drain(), ["new"])
        self.crash()
        self.assertEqual(self.get(old)["supersededBy"], newer)
        return old, newer

    def test_a_superseded_dead_task_runs_only_as_a_rerun(self) -> None:
        old, newer = self.supersede()
        for command in ["dead", "redrive"], ["task", "retry"], ["task", "update", "--retry", "--payload", "1"]:
            self.assertIn(f"superseded by task {newer}", self.cli(*command, old, code=6)[1])
        self.assertIn(f"superseded by task {newer}", self.cli("task", "get", old)[0])
        self.assertIn("1 superseded", self.cli("dead", "redrive", "--queue", "q", "--all")[0])
        self.assertIn("1 superseded", self.cli("bulk", "retry", "--queue", "q")[0])
        self.assertEqual(self.drain(), [])
        self.cli("task", "rerun", old)
        self.assertEqual(self.drain(), ["old"])

    def test_a_superseded_dead_letter_runs_only_as_a_rerun(self) -> None:
        self.create_queues()
        old, _ = self.supersede()
        for command in ["dead", "redrive"], ["task", "update", "--to", "q"]:
            self.assertIn("superseded", self.cli(*command, old, code=6)[1])
        self.assertIn("1 superseded", self.cli("dead", "redrive", "--queue", "q", "--all")[0])
        self.assertEqual([self.move()["superseded"], self.move(targetQueue="q")["superseded"]], ["1", "1"])
        self.assertEqual(self.drain(), [])
        self.cli("task", "rerun", old)
        self.assertEqual(self.drain(), ["old"])

    def test_a_superseded_workflow_is_not_resumed_through_its_child(self) -> None:
        flow = self.start(graph(step("a")), uniqueKey=KEY)
        failed = self.take("a").reject()
        self.ends(flow, "dead")
        self.start(graph(step("a")), uniqueKey=KEY)
        for method, task in ("RetryWorkflow", flow), ("RetryTask", flow), ("RetryTask", failed):
            self.assertIn("superseded", self.refused("failed_precondition", self.call, method, taskId=task))
        self.assertEqual(self.call("RedriveDeadTasks", queue="q")["superseded"], "2")
        self.assertEqual([self.state(flow), self.state(failed)], ["dead", "dead"])

    def test_explain_advises_no_redrive_of_a_superseded_holder(self) -> None:
        self.configure("q", deadKeyPolicy="DEAD_KEY_POLICY_BLOCK")
        self.fail_task(key="k", uniqueKey=KEY, retryPolicy={"maxAttempts": 1})
        newer = self.start(child(key="k", uniqueKey=KEY))
        self.assertIn("penstock key release", str(self.call("ExplainTask", taskId=newer)["reasons"]))

    def test_only_its_id_redrives_an_expired_task(self) -> None:
        task = self.start(child(payload=encode("reminder"), startWithin="0.001s"))
        self.ends(task, "dead")
        self.assertIn("1 expired", self.cli("dead", "redrive", "--queue", "q", "--all")[0])
        self.assertEqual(self.await_bulk(self.start_bulk("BULK_ACTION_RETRY"))["expired"], "1")
        self.cli("dead", "redrive", task)
        self.assertEqual(self.drain(), ["reminder"])


if __name__ == "__main__":
    main()
