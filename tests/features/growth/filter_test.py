#!/usr/bin/python3
"""A selective filter reads each block once, although its tasks are listed in another order."""

import json

from growth_case import MB, GrowthCase
from harness.messages import Json, lease_of
from harness.tiers import main

COUNT = 10_000  # 20 MB, more than a walk keeps in memory
CUSTOMERS = 200
READ_MAX = 60 * MB


class Filters(GrowthCase):
    def customer_task(self, number: int, **spec: object) -> Json:
        customer = number % CUSTOMERS
        payload = json.dumps({"customer": customer, "text": self.noise(1_500)})
        return {"payloadText": payload, "contentType": "application/json", "tags": [f"<{customer}>"], **spec}

    def assert_finds(self, expected: list[str], **conditions: object) -> None:
        with self.subTest(conditions), self.at_most("rchar", READ_MAX):
            found = [task["taskId"] for task in self.listed("ListTasks", queue="q", **conditions)]
            self.assertCountEqual(found, expected)

    def test_delayed_tasks(self) -> None:
        delays = self.random.sample(range(3_600, 3_600 + COUNT), COUNT)
        tasks = self.fill(self.customer_task(number, delay=f"{delay}s") for number, delay in enumerate(delays))
        expected = tasks[7::CUSTOMERS]
        for task, customer in (expected.pop(), 8), (tasks[9], 7):
            self.call("UpdateTask", taskId=task, spec=self.customer_task(customer), updateMask="tags,payload")
        expected.append(tasks[9])
        self.empty_caches()
        self.assert_finds(expected, tag="<7>")
        self.assert_finds(expected, text="<7>")
        self.assert_finds(expected, where="payload.customer == 7")
        with self.at_most("rchar", 2 * READ_MAX):
            job = self.await_bulk(self.start_bulk("BULK_ACTION_CANCEL", tag="<7>"))
        self.assertEqual(job["changed"], str(len(expected)))

    def test_retried_and_dead_tasks(self) -> None:
        tasks = self.fill(self.customer_task(number) for number in range(COUNT))
        leases: list[Json] = []
        while len(leases) < COUNT:
            leases += map(lease_of, self.call("Lease", queues=["q"], maxTasks=500, duration="3600s")["deliveries"])
        self.random.shuffle(leases)
        rare = set(tasks[9::CUSTOMERS])
        outcomes = []
        for number, lease in enumerate(leases):
            error = {"message": "refused by <7>" if lease["taskId"] in rare else "down"}
            ending = {"retryAfter": f"{3_600 + number}s"} if number % 2 else {"reject": True}
            outcomes.append(lease | {"failed": {"error": error, **ending}})
        for first in range(0, COUNT, 100):
            self.assertEqual(self.call("Finish", queue="q", outcomes=outcomes[first : first + 100]), {})
        self.assertEqual(self.count("dead"), COUNT // 2)
        self.empty_caches()
        self.assert_finds(tasks[7::CUSTOMERS], tag="<7>")
        self.assert_finds(list(rare), error="refused")
        self.assert_finds([*tasks[7::CUSTOMERS], *rare], text="<7>")


if __name__ == "__main__":
    main()
