#!/usr/bin/python3
"""A team with many queues and types leaves room in the statistics and metrics for the others."""

from harness.messages import lease_of
from harness.scrape import scrape
from harness.tiers import main
from quota_case import RULES, QuotaCase


class Statistics(QuotaCase):
    def complete(self, queues: list[str], types: str) -> None:
        self.call("EnqueueMany", tasks=[{"queue": queue, "type": name} for queue in queues for name in types])
        for queue in queues:
            leased = self.call("Lease", queues=[queue], maxTasks=len(types))["deliveries"]
            self.call("Finish", queue=queue, outcomes=[lease_of(task) | {"completed": {}} for task in leased])
        self.call("GetStats")  # takes a sample

    def test_a_second_team_has_a_reserve(self) -> None:
        self.b = self.broker(access=RULES, dev=True)
        self.complete([f"q{number}" for number in range(210)], "abc")
        self.complete(["billing"], "xy")
        stats = self.b.web("GetStats", {"window": "172800s"}, "billing")
        self.assertEqual(sorted(row["type"] for row in stats.get("rows", [])), ["x", "y"])
        self.assertNotIn("incomplete", stats)
        self.assertTrue(self.b.web("GetStats", {"window": "172800s"}, "mail")["incomplete"])

        metrics = scrape(self.b)
        self.assertEqual(len(metrics.values("queue_stored_bytes", queue="billing")), 1)
        self.assertEqual(len(metrics.values("queue_stored_bytes")), 202)  # with billing and _other
        self.assertIn(("billing", "y"), {(labels.get("queue"), labels.get("type")) for _, labels, _ in metrics.series})


if __name__ == "__main__":
    main()
