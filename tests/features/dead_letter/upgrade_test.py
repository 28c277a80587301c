#!/usr/bin/python3
"""Source headers that were stored by 7bab2374, which let producers set them."""

from dead_letter_case import FAILED, SOURCE, DeadLetterCase
from harness.messages import child
from harness.old_build import FORMAT_5_RELEASE, old_programs
from harness.tiers import main


class StoredHeaders(DeadLetterCase):
    def setUp(self) -> None:
        self.on_disk(programs=old_programs(FORMAT_5_RELEASE))
        self.create_queues()

    def upgrade(self) -> None:
        self.b.stop()
        self.b.start()

    def test_forged_sources_are_not_followed(self) -> None:
        self.configure("victim")
        # The queue q really routes to dlq, so its setting alone proves nothing.
        forged = {"queue": "dlq", "headers": {SOURCE: "q"}}
        plain = self.start(child("plain", **forged))
        for name in ("replaced", "replaced", "retried", "retried"):
            self.start(child(name, uniqueKey={"key": name, "conflict": "replace"}, **forged))
        self.take("retried", "dlq").end(FAILED)
        self.call("UpdateTask", taskId=self.fail_task(), spec={"headers": {SOURCE: "victim"}})
        self.call(
            "CreateSchedule", schedule={"name": "s", "times": {"interval": "24h"}, "task": child("tick", **forged)}
        )
        self.upgrade()

        self.assertEqual(self.get(plain)["spec"]["headers"], {SOURCE: "q"})
        for name in ("plain", "replaced", "retried", "c"):
            with self.subTest(name):
                self.assertIn("has no source queue", self.move(filter={"queue": "dlq", "type": name}).get("error", ""))
        self.call("RunScheduleNow", name="s")
        self.assertNotIn(SOURCE, self.take("tick", "dlq").spec["headers"])

    def test_real_dead_letters_return(self) -> None:
        self.configure("first", deadLetterQueue="q", retryPolicy={"maxAttempts": 1})
        self.fail_task("chained", "first")
        self.take("c").end(FAILED)
        self.update("first", deadLetterQueue="dlq")
        self.fail_task("direct", "first")
        self.update("first", deadLetterQueue="")
        self.upgrade()

        self.assertEqual(self.move()["changed"], "2")
        self.assertEqual((self.drain(), self.drain("first")), (["chained"], ["direct"]))


if __name__ == "__main__":
    main()
