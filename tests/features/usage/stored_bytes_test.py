#!/usr/bin/python3
"""QueueStats.stored_bytes and its limit."""

from harness.broker import b64
from harness.messages import child, graph, step
from harness.scrape import scrape
from harness.tiers import main
from usage_case import HOUR, LARGE, UNIT, VALUE, UsageCase

FAILED = {"failed": {"error": {"message": "it broke"}}}


class Accounting(UsageCase):
    def test_all_data_counts_until_it_is_deleted(self) -> None:
        self.on_disk()
        tasks = self.store_ten_values()
        self.start(LARGE, queue="other")
        self.assert_values(10)
        before = self.stored()
        self.crash()
        self.assertEqual(self.stored(), before)
        self.assertEqual(scrape(self.b).values("queue_stored_bytes", queue="q"), [before])
        self.assertEqual(int(self.call("GetStatus")["totals"]["storedBytes"]), before + self.stored("other"))
        for task in tasks:
            self.call("DeleteTask", taskId=task)
        self.await_empty()
        self.assert_values(1, "other")

    def test_purged_and_expired_tasks_stop_counting(self) -> None:
        self.with_clock()
        self.store_ten_values()
        self.call("PurgeQueue", name="q")
        self.b.advance(25 * HOUR)
        self.assert_values(2)  # the dead task
        self.b.advance(30 * 24 * HOUR)
        self.await_empty()

    def test_a_recreated_queue_starts_empty(self) -> None:
        self.on_disk()
        self.store_ten_values()
        self.call("DeleteQueue", name="q", force=True)
        self.start(LARGE)
        self.assert_values(1)

    def test_bytes_follow_a_task_to_another_queue(self) -> None:
        self.on_disk()
        self.configure("failed")
        self.configure("q", deadLetterQueue="failed", retryPolicy={"maxAttempts": 1})
        task = self.handler(payloadText=VALUE).end(FAILED)
        self.assertEqual(self.stored(), 0)
        self.assert_values(2, "failed")  # the original spec remains in its block
        self.call("UpdateTask", taskId=task, spec={"queue": "third"}, updateMask="queue")
        self.assertEqual(self.stored("failed"), 0)
        self.take("h", "third").complete()
        self.assert_values(0, "third")


class Limit(UsageCase):
    def assert_full(self, method: str, **request: object) -> None:
        self.assertIn("max_stored_bytes", str(self.refused("resource_exhausted", self.call, method, **request)))

    def test_a_full_queue_rejects_only_new_data(self) -> None:
        self.on_disk()
        self.configure("q", maxStoredBytes=UNIT)
        waiting = self.start(child("w"), uniqueKey={"key": "k"})
        workflow = self.start(graph(step("a"), step("b", "a")))
        cached = self.handler(cache={"ttl": "1h"}).complete()
        first, second = self.handler(), self.handler()
        first.complete(VALUE)
        second.end({"completed": {"result": b64(f'"{VALUE}"'), "enqueue": [child("next")]}})
        self.crash()

        elsewhere = self.start(LARGE, queue="other")
        self.assert_full("Enqueue", task=child())
        self.assert_full("EnqueueMany", tasks=[child(queue="other"), child()])
        self.assert_full("Enqueue", task=graph(step("a", task=child())) | {"queue": "other"})
        self.assert_full("UpdateTask", taskId=elsewhere, spec={"queue": "q"}, updateMask="queue")
        self.assert_full("UpdateTask", taskId=waiting, spec={"payloadText": VALUE[:1000]}, updateMask="payload")
        self.assertEqual(self.count("available", "other"), 1)
        self.assertIn("queue-full", self.findings())
        self.assertEqual(scrape(self.b).values("queue_max_stored_bytes"), [UNIT])

        self.assertEqual(self.start(child("w"), uniqueKey={"key": "k"}), waiting)
        self.assertEqual(self.start({"type": "h"}, cache={"ttl": "1h"}), cached)
        self.call("UpdateTask", taskId=waiting, spec={"priority": 9}, updateMask="priority")
        for name in "a", "b", "next":
            self.take(name).complete()
        self.ends(workflow, "completed")
        for run in first, second:
            self.assertEqual(self.result(run.id), VALUE)
            self.call("DeleteTask", taskId=run.id)
        self.start(child())

    def test_a_full_dead_letter_queue_leaves_the_task_dead(self) -> None:
        self.with_clock()
        self.configure("failed", maxStoredBytes=1)
        self.configure("q", deadLetterQueue="failed", retryPolicy={"maxAttempts": 1})
        self.assertEqual(self.state(self.handler().end(FAILED)), "dead")
        self.assertIn("unusable-dead-letter-queue", self.findings())

    def test_the_broker_option_applies_to_existing_queues_without_a_setting(self) -> None:
        self.on_disk()
        self.start(LARGE)
        self.b.options += ["--limits.stored-bytes-per-queue", "64KiB"]
        self.crash()
        self.start(LARGE, queue="new")
        for queue in "q", "new":
            self.assert_full("Enqueue", task=LARGE | {"queue": queue})
        self.update(maxStoredBytes=3 * UNIT)
        self.assertNotIn("queue-full", self.findings())
        self.start(LARGE)
        self.assertEqual(self.update(maxStoredBytes=0)["maxStoredBytes"], "65536")


if __name__ == "__main__":
    main()
