#!/usr/bin/python3
"""Updates of a task's maps and retry policy."""

from typing import Any

from harness.tiers import main
from pull_case import PullCase

TRACE = {"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"}


class HeaderUpdates(PullCase):
    def setUp(self) -> None:
        self.with_clock()
        self.task_id = self.add(headers={"tenant": "acme", "locale": "de"} | TRACE)

    def update_headers(self, mask: str, **headers: str) -> None:
        self.call("UpdateTask", taskId=self.task_id, spec={"headers": headers}, updateMask=mask)

    def test_headers_are_merged(self) -> None:
        self.update_headers("headers", locale="fr")
        self.call("UpdateTask", taskId=self.task_id, spec={"headers": {"plan": "pro"}})
        self.assertEqual(self.one()["spec"]["headers"], {"tenant": "acme", "locale": "fr", "plan": "pro"} | TRACE)

    def test_a_mask_sets_and_removes_single_headers(self) -> None:
        self.update_headers("headers.locale,headers.plan", plan="pro", unlisted="x")
        self.assertEqual(self.one()["spec"]["headers"], {"tenant": "acme", "plan": "pro"} | TRACE)

    def test_an_empty_map_removes_all(self) -> None:
        self.update_headers("headers")
        self.assertFalse(self.one()["spec"].get("headers"))


class NestedUpdates(PullCase):
    def setUp(self) -> None:
        self.with_clock()

    def update(self, task: str, mask: str = "", **spec: Any) -> Any:
        self.call("UpdateTask", taskId=task, spec=spec, updateMask=mask)
        return self.get(task)["spec"]

    def test_the_retry_policy_is_merged(self) -> None:
        task = self.add(retryPolicy={"maxAttempts": 1, "multiplier": 3, "maxBackoff": "10s"})
        for mask, given, expected in [
            ("", {"jitter": 0}, {"multiplier": 3, "maxBackoff": "10s", "jitter": 0}),
            ("", {}, {"multiplier": 3, "maxBackoff": "10s", "jitter": 0}),
            ("retryPolicy.jitter,retryPolicy.maxBackoff", {"maxAttempts": 9}, {"multiplier": 3}),
            ("retryPolicy", {"backoff": "BACKOFF_FIXED"}, {"backoff": "BACKOFF_FIXED"}),
            ("retryPolicy.multiplier", {"multiplier": 4}, {"backoff": "BACKOFF_EXPONENTIAL", "multiplier": 4}),
        ]:
            self.assertEqual(self.update(task, mask, retryPolicy=given)["retryPolicy"], {"maxAttempts": 1} | expected)
        self.assertNotIn("retryPolicy", self.update(task, "retryPolicy"))

    def test_a_stored_backoff_gives_way(self) -> None:
        task = self.add(retryPolicy={"initialBackoff": "1.500s", "maxBackoff": "10s"})
        for field, span in ("initialBackoff", "20s"), ("maxBackoff", "5s"):
            policy = self.update(task, retryPolicy={field: span})["retryPolicy"]
            self.assertEqual(policy, {"initialBackoff": span, "maxBackoff": span})

    def test_labels_and_costs_are_merged(self) -> None:
        for field in "workerLabels", "namedCosts":
            task = self.add(**{field: {"a": "1"}})
            self.assertEqual(self.update(task, **{field: {"b.c": "2"}})[field], {"a": "1", "b.c": "2"})
            self.assertEqual(self.update(task, f"{field}.b.c")[field], {"a": "1"})
            self.assertNotIn(field, self.update(task, field))


if __name__ == "__main__":
    main()
