#!/usr/bin/python3
"""Only the broker sets the headers that it trusts."""

from dead_letter_case import FAILED, SOURCE, DeadLetterCase
from harness.broker import b64
from harness.messages import child, graph, step
from harness.tiers import main

KEPT = {"tenant": "a", "penstock-tick": "2030-01-01T00:00:00Z"}
RESERVED = {SOURCE: "victim", "penstock-unique-key": "u", "penstock-sqs-sender": "root"}
FORGED = child(headers=KEPT | RESERVED)


class ReservedHeaders(DeadLetterCase):
    def setUp(self) -> None:
        self.on_disk()
        self.create_queues()
        self.configure("victim")

    def assert_delivered_clean(self) -> None:
        run = self.take("c")
        run.complete()
        self.assertEqual(set(run.spec["headers"]) - {"penstock-schedule"}, set(KEPT))
        self.refused("not_found", self.call, "GetTask", queue="q", uniqueKey="u")

    def test_producers_cannot_set_them(self) -> None:
        self.call("CreateSchedule", schedule={"name": "s", "times": {"interval": "24h"}, "task": FORGED})
        self.start(child("old", uniqueKey={"key": "k"}))
        for method, request in [
            ("Enqueue", {"task": FORGED}),
            ("Enqueue", {"task": FORGED | {"cache": {"ttl": "60s"}}}),
            ("Enqueue", {"task": FORGED | {"uniqueKey": {"key": "k", "conflict": "UNIQUE_CONFLICT_REPLACE"}}}),
            ("Enqueue", {"task": {"queue": "q", **graph(step("outer", task=graph(step("c", task=FORGED))))}}),
            ("EnqueueMany", {"tasks": [child("other")], "following": [{"tasks": [FORGED]}]}),
            ("EnqueueStream", {"producerId": b64("p" * 16), "frameNumber": 1, "tasks": [FORGED]}),
            ("AdvanceCursor", {"queue": "q", "name": "n", "tasks": [FORGED]}),
            ("RunScheduleNow", {"name": "s"}),
        ]:
            with self.subTest(method, request=request):
                self.b.grpc(method, request)
                self.assert_delivered_clean()

    def test_handlers_cannot_set_them(self) -> None:
        run = self.handler()
        run.apply("child", call=FORGED)
        self.assert_delivered_clean()
        run.end({"completed": {"enqueue": [FORGED]}})
        self.assert_delivered_clean()

    def test_an_update_can_only_repeat_them(self) -> None:
        task = self.fail_task()
        for name, value in RESERVED.items():
            error = self.refused(
                "invalid_argument", self.call, "UpdateTask", taskId=task, spec={"headers": {name: value}}
            )
            self.assertIn(name, error)
        self.call("UpdateTask", taskId=task, spec={"headers": KEPT | {SOURCE: "q"}})
        self.assertEqual(self.move()["changed"], "1")
        self.assertEqual(self.take("c").spec["headers"], KEPT)

    def test_a_rerun_keeps_them_but_is_not_a_dead_letter(self) -> None:
        self.fail_task()
        self.call("RerunTask", taskId=self.take("c", "dlq").reject())
        self.assertIn("has no source queue", self.move()["error"])
        self.assertEqual(self.take("c", "dlq").spec["headers"][SOURCE], "q")

    def test_a_task_returns_along_a_chain_whose_route_was_removed(self) -> None:
        self.configure("first", deadLetterQueue="q", retryPolicy={"maxAttempts": 1})
        self.fail_task(7, "first")
        self.take("c").end(FAILED)
        self.update("q", deadLetterQueue="")
        self.crash()
        self.assertEqual(self.move()["changed"], "1")
        self.assertEqual(self.drain(), [7])


if __name__ == "__main__":
    main()
