#!/usr/bin/python3
"""What a task keeps when it is routed, moved or rerun, and the warnings if it cannot."""

from dead_letter_case import FAILED, DeadLetterCase
from harness.broker import b64
from harness.cli import CliCase
from harness.messages import child, encode, lease_of
from harness.tiers import main


class State(DeadLetterCase, CliCase):
    def setUp(self) -> None:
        self.on_disk()
        self.create_queues()

    def test_signals_and_the_checkpoint_survive_a_round_trip(self) -> None:
        task = self.start(child(key="k"))
        self.signal(task, "go", "x" * 1000)
        run = self.take("c")
        saved = {"checkpoint": b64("half"), "followUps": [child("page")]}
        run.stream.say({"progressReports": [lease_of(run.delivery) | saved]})
        run.end(FAILED)
        self.assertEqual(self.place(task), ("dlq", "available"))
        self.start(child(key="k", payload=encode("earlier")))
        self.assertEqual(self.move()["changed"], "1")
        self.start(child(key="k", payload=encode("later")))
        self.crash()
        run = self.take("c")
        self.assertEqual(run.input, "earlier")
        run.complete()
        run = self.take("c")
        self.assertEqual({field: run.delivery[field] for field in saved}, saved)
        run.apply("wait", signal={"name": "go"})
        run.suspend("wait")
        self.assertEqual(self.take("c").results("wait"), ["x" * 1000])

    def test_a_moved_task_takes_its_unique_key(self) -> None:
        for unique in {"key": "a"}, {"key": "b", "scope": "UNIQUE_SCOPE_WAITING"}:
            self.fail_task(uniqueKey=unique)
            self.assertNotIn("warnings", self.move())
            holder = self.start(child(uniqueKey=unique))
            self.assertEqual((self.count("available"), self.get(holder)["spec"]["uniqueKey"]), (1, unique))
            self.drain()
        window = {"key": "w", "window": "3600s"}
        self.start(child(uniqueKey=window))
        self.move("q", targetQueue="dlq")
        self.drain("dlq")
        self.assertTrue(self.call("Enqueue", task=child(queue="dlq", uniqueKey=window))["result"]["duplicate"])

    def test_a_move_skips_a_task_whose_unique_key_is_taken(self) -> None:
        self.start(child(queue="dlq", payload=encode(1), uniqueKey={"key": "u"}))
        self.start(child(payload=encode(2), uniqueKey={"key": "u"}))
        self.assertEqual(self.move(targetQueue="q")["skipped"], "1")
        self.assertEqual((self.drain(), self.drain("dlq")), ([2], [1]))

    def test_a_filtered_move_keeps_the_order_of_a_key_or_warns(self) -> None:
        for rate in 0, 2:  # the rate is also the size of a page
            self.fail_task(0, key="k")
            for value in 1, 2:
                self.start(child(queue="dlq", key="k", payload=encode(value)))
            job = self.move(filter={"queue": "dlq", "type": "c"}, targetQueue="q", rate=rate)
            self.assertEqual((self.drain(), "warnings" in job), ([1, 2, 0], True) if rate else ([0, 1, 2], False))

    def test_a_rerun_keeps_the_order_of_a_key(self) -> None:
        tasks = [self.start(child(key="k", payload=encode(value), keepInput=True)) for value in range(8)]
        for task in reversed(tasks):
            self.call("CancelTask", taskId=task)
        for selection in ["--state", "cancelled"], [f"--id={task}" for task in tasks]:
            self.assertNotIn("warning", self.cli("bulk", "rerun", "--queue", "q", "--yes", *selection)[1])
            self.assertEqual(self.drain(), list(range(8)))

    def test_an_unusable_target_is_reported_until_it_is_fixed(self) -> None:
        self.call("DrainQueue", name="dlq")
        self.assertEqual(self.place(self.fail_task()), ("q", "dead"))
        self.assertIn("unusable-dead-letter-queue", self.findings())
        self.call("ResumeQueue", name="dlq")
        self.assertNotIn("unusable-dead-letter-queue", self.findings())


if __name__ == "__main__":
    main()
