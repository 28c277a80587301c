#!/usr/bin/python3
"""The queue setting dead_letter_queue."""

from dead_letter_case import FAILED, SOURCE, DeadLetterCase
from harness.cli import CliCase
from harness.messages import child, encode, graph, step
from harness.tiers import main


class Routing(DeadLetterCase):
    def setUp(self) -> None:
        self.on_disk()
        self.create_queues()

    def test_a_task_keeps_its_id_and_gets_new_attempts_in_each_queue(self) -> None:
        self.configure("last", maxWaitingBytes=100_000)
        self.update("dlq", deadLetterQueue="last", retryPolicy={"maxAttempts": 2})
        task = self.fail_task(7, headers={"h": "x" * 8191}, lifeTimeout="3600s", group="g")
        self.assertEqual([self.count(name) for name in ("failedTotal", "deadTotal", "running")], [1, 0, 0])
        self.crash()
        run = self.take("c", "dlq")
        self.assertEqual((run.id, run.input, run.delivery["attempt"]), (task, 7, 2))
        self.assertEqual(run.spec["headers"], {"h": "x" * 8191, SOURCE: "q"})
        self.assertNotIn("lifeTimeout", run.spec)
        run.end(FAILED)
        self.take("c", "dlq").end(FAILED)
        self.assertEqual(self.place(task), ("last", "available"))
        self.call("DeleteQueue", name="q")
        self.call("UpdateTask", taskId=task, spec={"priority": 9})  # although its headers exceed limits.headers
        self.assertEqual(self.drain("last"), [7])

    def test_keys_throttles_and_schedules_are_released(self) -> None:
        self.call("CreateThrottle", throttle={"name": "one", "queues": ["q"], "maxRunning": 1})
        for value in range(3):
            self.fail_task(value, key="k", uniqueKey={"key": "u"})
        self.assertEqual(self.drain("dlq"), [0, 1, 2])
        window = {"key": "w", "window": "3600s"}
        self.assertEqual(self.fail_task(uniqueKey=window), self.start(child(uniqueKey=window)))
        schedule = {"name": "s", "times": {"interval": "24h"}, "task": child(), "overlap": "OVERLAP_SKIP"}
        self.call("CreateSchedule", schedule=schedule)
        for _ in range(2):
            self.call("RunScheduleNow", name="s")
            self.take("c").end(FAILED)

    def test_tasks_that_cannot_move_become_dead(self) -> None:
        self.assertEqual(self.place(self.handler().reject()), ("q", "dead"))
        workflow = self.start(graph(step("a")))
        self.assertEqual(self.place(self.take("a").end(FAILED)), ("q", "dead"))
        self.ends(workflow, "dead")
        self.call("DrainQueue", name="dlq")
        self.assertEqual(self.place(self.fail_task()), ("q", "dead"))
        self.call("ResumeQueue", name="dlq")
        self.update("dlq", maxWaiting=1, overflowPolicy="OVERFLOW_POLICY_DROP_OLDEST")
        tasks = [self.fail_task(), self.fail_task()]
        self.assertEqual([self.place(task) for task in tasks], [("dlq", "available"), ("q", "dead")])

    def test_a_target_cannot_be_deleted(self) -> None:
        task = self.fail_task()
        error = self.refused("failed_precondition", self.call, "DeleteQueue", name="dlq", force=True)
        self.assertIn("dead-letter queue of q", error)
        self.assertEqual(self.place(task), ("dlq", "available"))
        self.update("q", deadLetterQueue="")
        self.call("DeleteQueue", name="dlq", force=True)

    def test_invalid_targets_are_rejected(self) -> None:
        for target, reason in [("missing", "does not exist"), ("dlq", "itself"), ("q", "cycle"), ("a b", "letter")]:
            self.assertIn(reason, self.refused("invalid_argument", self.update, "dlq", deadLetterQueue=target))
        self.refused("invalid_argument", self.configure, "new", deadLetterQueue="missing")
        self.refused("not_found", self.call, "GetQueue", name="new")


class Expiry(DeadLetterCase):
    def test_a_dead_lettered_task_outlives_its_life_timeout(self) -> None:
        self.with_clock()
        self.create_queues()
        self.fail_task(1, lifeTimeout="3600s")
        self.b.advance(3601)
        self.start(child(queue="dlq", payload=encode(2)))
        self.assertEqual(self.drain("dlq"), [1, 2])


class Cli(CliCase):
    def test_the_setting_and_a_move(self) -> None:
        self.cli("queue", "create", "failed")
        self.assertIn("to queue failed", self.cli("queue", "create", "orders", "--dead-letter-queue", "failed")[0])
        self.assertNotIn("to queue failed", self.cli("queue", "update", "orders", "--dead-letter-queue", "")[0])
        self.cli("enqueue", "orders", "t", "x")
        self.assertIn("1 moved", self.cli("bulk", "move", "--queue", "orders", "--to", "failed", "--yes")[0])


if __name__ == "__main__":
    main()
