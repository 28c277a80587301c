#!/usr/bin/python3
"""Throttles that 8c2ac4de stored, where every rate was a token bucket."""

from cost_case import CostCase, costing
from harness.messages import lease_of
from harness.old_build import old_programs
from harness.tiers import main

RATE = {"tasks": 100, "period": "86400s"}


class StoredThrottles(CostCase):
    def test_a_rate_without_a_burst_becomes_a_window_and_keeps_its_usage(self) -> None:
        self.on_disk(programs=old_programs("8c2ac4de"))
        self.create(rate=RATE)
        self.call("CreateThrottle", throttle={"name": "bucket", "queues": ["other"], "rate": RATE | {"burst": 100}})
        self.start(costing(60))
        lease = lease_of(self.poll()[0])
        self.crash()

        self.assertEqual(self.call("GetThrottle", name="bucket")["throttle"]["rate"], RATE | {"burst": 100})
        self.assertEqual((self.throttle()["rate"], self.throttle()["meters"][0]["available"]), (RATE, "40"))
        self.running(30).complete()
        self.call("ReportCost", **lease, costs={"tokens": 0})
        self.call("Finish", queue="q", outcomes=[lease | {"completed": {}}])
        self.assertRegex(self.reason(self.start(costing(71))), "for another (23h|24h|1d)")


if __name__ == "__main__":
    main()
