#!/usr/bin/python3
"""QueueSettings.max_retention."""

from harness.messages import Json, child, graph, step
from harness.tiers import main
from usage_case import HOUR, UsageCase

YEAR = f"{365 * 24 * HOUR}s"
LONG: Json = {"resultRetention": YEAR}


class Retention(UsageCase):
    def assert_kept_for_an_hour(self, *tasks: str) -> None:
        self.b.advance(HOUR - 600)
        for task in tasks:
            self.get(task)
        self.b.advance(600 + 121)
        for task in tasks:
            self.refused("not_found", self.get, task)

    def test_every_request_is_capped(self) -> None:
        self.with_clock()
        earlier, cancelled = self.start(child("earlier", **LONG)), self.start(child(**LONG))
        self.update(maxRetention="3600s", resultRetention="60s")
        self.call("CancelTask", taskId=cancelled)
        updated = self.start(child("updated"))
        self.call("UpdateTask", taskId=updated, spec=LONG, updateMask="resultRetention")
        workflow = self.start(graph(step("a", task=child("a", **LONG))), **LONG)
        self.call("CreateSchedule", schedule={"name": "s", "times": {"interval": "24h"}, "task": child("tick", **LONG)})
        self.call("RunScheduleNow", name="s")
        tasks = [self.take(name).complete() for name in ("earlier", "updated", "a", "tick")]
        tasks += [self.handler(**LONG).complete(), self.complete_with_log(**LONG)]
        self.assert_kept_for_an_hour(earlier, cancelled, workflow, *tasks)
        self.await_empty()

    def test_a_cached_result_expires_with_its_task(self) -> None:
        self.with_clock("--retention.max", "1h", "--retention.completed", "1m")
        policy = {"key": "k", "ttl": "86400s", "staleIfError": "86400s"}
        task = self.handler(cache=policy).complete()
        self.assertEqual(self.start({"type": "h"}, cache=policy), task)
        self.assert_kept_for_an_hour(task)
        self.assertNotEqual(self.start({"type": "h"}, cache=policy), task)

    def test_the_broker_option_caps_queue_settings_but_not_dead_tasks(self) -> None:
        self.with_clock("--retention.max", "1h")
        self.configure("q", cancelledRetention=YEAR)
        self.configure("archive", maxRetention=YEAR)
        kept = [self.handler().reject(), self.handler(queue="archive").complete()]
        cancelled = self.start(child())
        self.call("CancelTask", taskId=cancelled)
        self.assert_kept_for_an_hour(cancelled, self.handler().complete())
        self.assertEqual([self.state(task) for task in kept], ["dead", "completed"])

    def test_the_cap_survives_a_crash_and_can_be_removed(self) -> None:
        self.on_disk()
        self.configure("q", maxRetention="86400s")
        self.crash()
        self.assertEqual(self.call("GetQueue", name="q")["queue"]["settings"]["maxRetention"], "86400s")
        self.assertNotIn("maxRetention", self.update(maxRetention="0s"))
        for invalid in "-1s", f"{366 * 24 * HOUR}s":
            self.refused("invalid_argument", self.update, maxRetention=invalid)


if __name__ == "__main__":
    main()
