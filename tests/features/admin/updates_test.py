#!/usr/bin/python3
"""The update_mask of schedules and throttles merges nested settings atomically."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from admin_case import AdminCase, rule
from harness.broker import b64
from harness.messages import Json, child, graph, step
from harness.tiers import main

TASK = child(payloadText="one", contentType="text/plain", priority=9, headers={"a": "1"}, retryPolicy={"jitter": 0})
TIMES = {"cron": "@daily", "timeZone": "Europe/Berlin", "endTime": "2095-01-01T00:00:00Z"}


class Schedules(AdminCase):
    def setUp(self) -> None:
        self.with_clock()
        self.schedule("s", times=TIMES, task=TASK)

    def update(self, mask: str, **fields: Any) -> Json:
        return dict(self.call("UpdateSchedule", name="s", updateMask=mask, **fields)["schedule"])

    def test_without_a_mask_everything_is_replaced(self) -> None:
        schedule = self.update("", times={"cron": "@daily"}, task=child())
        self.assertEqual((schedule["times"], schedule["task"]), ({"cron": "@daily", "timeZone": "UTC"}, child()))

    def test_a_nested_path_changes_only_its_field(self) -> None:
        task = self.update("task.payload,task.priority", task={"payloadText": "two", "tags": ["x"]})["task"]
        self.assertEqual((task["payload"], task["contentType"]), (b64("two"), "text/plain"))
        self.assertEqual({"priority", "tags"} & set(task), set())

    def test_stored_fields_give_way(self) -> None:
        self.update("task", task={"runTimeout": "5s", "uniqueKey": {"key": "k", "window": "60s"}})
        scope = {"scope": "UNIQUE_SCOPE_WAITING"}
        schedule = self.update("times,task", times={"interval": "60s"}, task=graph(step("a")) | {"uniqueKey": scope})
        self.assertEqual(schedule["times"], {"interval": "60s", "endTime": TIMES["endTime"]})
        self.assertEqual(set(schedule["task"]), {"queue", "workflow", "priority", "headers", "uniqueKey"})
        self.assertEqual(schedule["task"]["uniqueKey"], {"key": "k"} | scope)
        self.assertNotIn("workflow", self.update("task", task={"type": "t"})["task"])

    def test_invalid_updates_change_nothing(self) -> None:
        before = self.call("GetSchedule", name="s")
        for mask in "note", "task.colour", "task.tags.a", "times.interval.seconds", "task.type", "times.cron":
            with self.subTest(mask):
                self.refused("invalid_argument", self.update, mask, note="changed")
        self.assertEqual(self.call("GetSchedule", name="s"), before)

    def test_concurrent_merges_all_hold(self) -> None:
        names = [f"h{number}" for number in range(32)]
        with ThreadPoolExecutor(8) as pool:
            list(pool.map(lambda name: self.update("task", task={"headers": {name: "1"}}), names))
        self.assertEqual(set(self.update("task")["task"]["headers"]), {"a", *names})


class Permissions(AdminCase):
    def test_they_are_checked_for_the_merged_task(self) -> None:
        blind = {"who": ["blind"], "queues": ["q"], "rights": ["read", "administer"]}
        self.on_disk(access=[rule("root", "*"), rule("owner", "q"), blind, rule("blind", "own")])
        self.token = "root"
        self.schedule("plain", task=TASK)
        self.schedule("sends", task={"queue": "q", **graph(step("a", task={"queue": "other"}))})
        for token, name, mask, task in [
            ("owner", "sends", "task", {"payloadText": "x"}),
            ("owner", "plain", "task", {"queue": "other"}),
            ("blind", "plain", "task", {"queue": "own"}),
            ("blind", "plain", "task.payload", None),
        ]:
            with self.subTest(token=token, task=task):
                self.token = token
                self.refused("permission_denied", self.call, "UpdateSchedule", name=name, updateMask=mask, task=task)
        self.call("UpdateSchedule", name="plain", updateMask="times,task", times={"interval": "60s"})
        self.token = "owner"
        self.call("UpdateSchedule", name="plain", updateMask="task", task={"priority": 1})


class Breakers(AdminCase):
    def setUp(self) -> None:
        self.with_clock()
        self.call("CreateThrottle", throttle={"name": "t", "maxRunning": 1})

    def update(self, mask: str, **breaker: Any) -> Json:
        throttle = self.call("UpdateThrottle", name="t", updateMask=mask, circuitBreaker=breaker or None)["throttle"]
        return dict(throttle.get("circuitBreaker", {}))

    def test_a_reset_adds_no_breaker(self) -> None:
        self.assertEqual(self.update("circuitBreaker,circuitBreaker.window"), {})
        self.refused("invalid_argument", self.update, "rate")

    def test_a_mask_sets_single_fields_of_the_rate(self) -> None:
        def update(mask: str, **rate: Any) -> Json:
            return dict(self.call("UpdateThrottle", name="t", updateMask=mask, rate=rate)["throttle"]["rate"])

        self.assertIn("rate.burst: requires", self.refused("invalid_argument", update, "rate.burst", burst=1))
        self.assertIn("rate.period: is required", self.refused("invalid_argument", update, "rate.tasks", tasks=1))
        update("", tasks=1, period="60s", burst=1)
        self.assertEqual(update("rate.tasks", tasks=2, burst=9), {"tasks": 2, "period": "60s", "burst": 1})
        self.refused("invalid_argument", update, "rate.tasks")
        self.assertEqual(update("rate.burst"), {"tasks": 2, "period": "60s"})

    def test_only_a_mask_merges(self) -> None:
        self.update("circuitBreaker", window=5)
        self.assertEqual(self.update("circuitBreaker", failurePercent=80)["window"], 5)
        self.assertEqual(self.update("", failurePercent=80)["window"], 20)

    def test_stored_times_give_way(self) -> None:
        self.update("circuitBreaker", openFor="20s", maxOpenFor="30s")
        self.assertEqual(self.update("circuitBreaker", openFor="40s")["maxOpenFor"], "40s")
        self.assertEqual(self.update("circuitBreaker", maxOpenFor="2s")["openFor"], "2s")
        self.refused("invalid_argument", self.update, "circuitBreaker", openFor="9s", maxOpenFor="3s")


if __name__ == "__main__":
    main()
