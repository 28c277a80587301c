#!/usr/bin/python3
"""Bulk jobs that move tasks."""

from dead_letter_case import FAILED, SOURCE, DeadLetterCase
from harness.messages import child, encode, graph, step
from harness.tiers import main
from harness.waiting import until

ACCESS = [
    {"who": ["root"], "queues": ["*"], "rights": ["all"]},
    {"who": ["owner"], "queues": ["dlq"], "rights": ["all"]},
    {"who": ["blind"], "queues": ["*"], "rights": ["administer", "operate", "enqueue"]},
]


class Move(DeadLetterCase):
    def setUp(self) -> None:
        self.on_disk(access=ACCESS)
        self.token = "root"
        self.create_queues()

    def test_tasks_return_to_their_own_queues_as_new_tasks(self) -> None:
        self.configure("other", deadLetterQueue="dlq", retryPolicy={"maxAttempts": 1})
        old = self.fail_task(1, uniqueKey={"key": "u", "window": "3600s"}, priority=8)
        self.fail_task(2, "other")
        job = self.move()
        self.assertEqual((job["changed"], job["initialBacklog"]), ("2", "2"))
        self.refused("not_found", self.get, old)
        run = self.take("c")
        self.assertEqual((run.input, run.delivery["attempt"], run.spec["priority"]), (1, 1, 8))
        self.assertNotIn(SOURCE, run.spec["headers"])
        self.assertEqual(self.drain("other"), [2])

    def test_moved_tasks_are_dispatched_by_priority(self) -> None:
        for priority in (1, 8):
            self.fail_task(priority, priority=priority)
        self.start(child(payload=encode(6), priority=6))
        self.move()
        self.assertEqual(self.drain(), [8, 6, 1])

    def test_a_key_keeps_its_order_through_a_full_target_and_a_crash(self) -> None:
        for value in range(5):
            self.fail_task(value, key="k")
        # A walk lists the last task first, and the first task last.
        self.start(child(queue="dlq", key="k", payload=encode(5)))
        self.take("c", "dlq").end({"snoozed": {"delay": "3600s"}})
        self.update("q", maxWaiting=2)
        job = self.start_move(targetQueue="q")
        until(lambda: self.count("available") == 2)
        self.assertIn("already moving", self.refused("failed_precondition", self.start_move))
        self.crash()
        self.update("q", maxWaiting=0)
        self.assertEqual(self.await_bulk(job)["changed"], "6")
        self.assertEqual((self.drain(), self.drain("dlq")), (list(range(6)), []))

    def test_a_task_that_fails_again_is_not_moved_again(self) -> None:
        for value in range(3):
            self.fail_task(value)
        self.update("q", maxWaiting=1)
        job = self.start_move(rate=2)
        for _ in range(3):
            self.take("c").end(FAILED)
        self.assertEqual(self.await_bulk(job)["changed"], "3")
        self.assertEqual(self.drain("dlq"), [0, 1, 2])

    def test_workflows_stay_and_scheduled_tasks_stay_scheduled(self) -> None:
        self.blocked(self.start(graph(step("a"))))
        self.start(graph(step("a")), delay="24h")
        self.start(child(), delay="24h")
        job = self.move("q", targetQueue="dlq")
        self.assertEqual((job["changed"], job["skipped"], self.count("scheduled", "dlq")), ("1", "2", 1))

    def test_an_unusable_target_loses_nothing(self) -> None:
        self.refused("not_found", self.start_move, targetQueue="missing")
        self.refused("invalid_argument", self.start_move, targetQueue="dlq")
        self.refused("invalid_argument", self.start_move, targetQueue="q", action="BULK_ACTION_DELETE")
        task = self.fail_task()
        self.start(child())
        self.assertIn("has no source queue", self.move("q")["error"])
        self.call("DrainQueue", name="q")
        self.assertIn("is draining", self.move()["error"])
        self.call("DeleteQueue", name="q", force=True)
        self.assertIn("does not exist", self.move()["error"])
        self.assertEqual(self.place(task), ("dlq", "available"))

    def test_both_queues_need_permissions(self) -> None:
        self.configure("other")
        for token, right in [("blind", "read-payloads"), ("owner", "enqueue")]:
            self.token = token
            self.assertIn(right, self.refused("permission_denied", self.update, "dlq", deadLetterQueue="other"))
            self.assertIn(right, self.refused("permission_denied", self.start_move, targetQueue="other"))
        self.token = "root"
        self.fail_task()
        self.token = "owner"
        self.assertIn("owner lacks the enqueue permission", self.move()["error"])


if __name__ == "__main__":
    main()
