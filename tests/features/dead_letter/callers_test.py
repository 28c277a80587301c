#!/usr/bin/python3
"""For its callers, a dead-lettered task has failed."""

from dead_letter_case import FAILED, DeadLetterCase
from harness.cli import CliCase
from harness.messages import Json, child, word
from harness.tiers import main


class Callers(DeadLetterCase, CliCase):
    def setUp(self) -> None:
        self.on_disk()
        self.create_queues()

    def assert_failed(self, task: Json) -> None:
        errors = [attempt["error"]["message"] for attempt in task["attempts"]]
        self.assertEqual((word(task["state"]), errors, task["deadLetterSource"]), ("dead", ["it broke"], "q"))
        self.assertNotIn("result", task)

    def assert_reads_fail(self, task: str) -> None:
        self.assert_failed(self.call("WaitTask", taskId=task)["task"])
        self.assert_failed(self.call("WaitTask", queue="q", uniqueKey="k")["task"])
        for method in "WatchTask", "StreamOutput":
            with self.b.grpc_stream(method, {"taskId": task}) as stream:
                self.assert_failed(list(stream)[-1]["task"])
        self.assertIn(b"it broke", self.b.http("GET", f"/tasks/{task}/result").body)
        for command in "wait", "result":
            self.assertIn("it broke", "".join(self.cli("task", command, task, code=1)))

    def test_an_open_watch_ends_with_the_last_error(self) -> None:
        with self.b.grpc_stream("WatchTask", {"taskId": self.start(child())}) as watch:
            next(watch)
            self.take("c").end(FAILED)
            self.assert_failed(list(watch)[-1]["task"])

    def test_nothing_in_the_dead_letter_queue_changes_the_outcome(self) -> None:
        task = self.fail_task(uniqueKey={"key": "k"})
        self.assert_reads_fail(task)
        self.assertEqual(self.place(task), ("dlq", "available"))
        self.take("c", "dlq").end({"failed": {"error": {"message": "no pager"}, "retryAfter": "0.001s"}})
        run = self.take("c", "dlq")
        self.assert_reads_fail(task)
        run.complete("alerted")
        self.assert_reads_fail(task)
        self.crash()
        self.assert_reads_fail(task)
        self.assert_failed(self.get(task))

    def test_a_task_that_returns_under_its_id_can_succeed(self) -> None:
        task = self.fail_task(uniqueKey={"key": "k"})
        self.cli("task", "update", task, "--to", "q")
        self.assertEqual(self.start(child(uniqueKey={"key": "k"})), task)
        self.take("c").complete("charged")
        self.assertEqual(self.result(task), "charged")

    def test_a_completion_in_the_dead_letter_queue_keeps_the_fifo_key_blocked(self) -> None:
        self.update("q", deadKeyPolicy="DEAD_KEY_POLICY_BLOCK")
        deposit = self.fail_task("deposit", key="account")
        withdrawal = self.start(child(key="account"))
        self.assertEqual(self.drain("dlq"), ["deposit"])
        self.crash()
        self.assertIn("penstock key release", str(self.call("ExplainTask", taskId=withdrawal)["reasons"]))
        self.call("DeleteTask", taskId=deposit)
        self.assertEqual(self.take("c").id, withdrawal)


class Permissions(DeadLetterCase):
    def test_waits_and_watches_need_no_permission_for_the_dead_letter_queue(self) -> None:
        rights = {"producer": ["submit"], "reader": ["read-payloads"], "viewer": ["read"], "other": ["submit"]}
        access = [{"who": [name], "queues": ["q"], "rights": rights[name]} for name in rights]
        self.on_disk(access=[*access, {"who": ["root"], "queues": ["*"], "rights": ["all"]}])
        self.token = "root"
        self.create_queues()
        self.token = "producer"
        task = self.start(child(headers={"tenant": "acme"}))
        self.token = "root"
        self.take("c").end(FAILED)
        for who in "producer", "reader":
            outcome = self.b.web("WaitTask", {"taskId": task}, who)["task"]
            self.assertEqual((word(outcome["state"]), outcome["deadLetterSource"]), ("dead", "q"))
            self.assertNotIn("withheld", outcome)
        self.refused("permission_denied", self.b.web, "WaitTask", {"taskId": task}, "other")
        with self.b.grpc_stream("WatchTask", {"taskId": task}, "viewer") as watch:
            watched = list(watch)[-1]["task"]
        self.assertEqual((word(watched["state"]), watched["withheld"]), ("dead", True))
        self.assertNotIn("headers", watched["spec"])


if __name__ == "__main__":
    main()
