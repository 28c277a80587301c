#!/usr/bin/python3
"""Pull workers that have slots and prefetch, and the order of the tasks in a response."""

import json

from harness.messages import word
from harness.tiers import main
from pull_case import PullCase, ids


class Prefetch(PullCase):
    def setUp(self) -> None:
        self.with_clock()

    def throttle(self) -> None:
        self.call("CreateThrottle", throttle={"name": "api", "types": ["call"], "maxRunning": 100})

    def add_in_order(self, *types: str) -> list[str]:
        tasks = []
        for name in types:
            tasks.append(self.add(type=name))
            self.b.advance(1)
        return tasks

    def test_a_response_has_the_oldest_tasks_of_all_types(self) -> None:
        tasks = self.add_in_order(*"abaabb")
        self.assertEqual(ids(self.lease(maxTasks=4)), tasks[:4])

    def test_throttled_tasks_take_only_free_slots_and_keep_their_turn(self) -> None:
        self.throttle()
        tasks = self.add_in_order("t", "call", "call", "t")
        self.assertEqual(ids(self.lease(maxTasks=9, prefetch=7)), tasks[:2])
        self.assertEqual(self.lease(maxTasks=9, prefetch=9), [])
        self.assertEqual(ids(self.lease(maxTasks=9, prefetch=8)), tasks[2:])

    def test_a_poll_with_a_free_slot_overtakes_one_without(self) -> None:
        self.throttle()
        self.poll(prefetch=1, workerName="busy")
        tasks = self.add_in_order("call", "call")
        self.assertIn("are busy", json.dumps(self.call("ExplainTask", taskId=tasks[0])))
        self.assertEqual(ids(self.lease(workerName="idle") + self.lease(workerName="busy")), tasks)

    def test_finishing_a_task_ends_the_poll_that_had_no_free_slot(self) -> None:
        self.throttle()
        self.add_in_order("call", "call")
        delivery = self.one()
        poll = self.poll(prefetch=1)
        self.finish(delivery)
        self.assertEqual(self.received(poll), [])

    def test_a_worker_shows_its_slots_and_returns_tasks_without_a_trace(self) -> None:
        tasks = self.add_in_order(*"ttt")
        deliveries = self.lease(maxTasks=3, prefetch=2, concurrency=1)
        [worker] = self.pollers()
        self.assertEqual((worker["concurrency"], worker["started"], worker["running"]), (1, 1, 3))
        self.finish(deliveries[1], released={})
        self.finish(deliveries[0], released={}, runDuration="1s")
        outcomes = [[word(run["outcome"]) for run in self.get(task).get("attempts", [])] for task in tasks[:2]]
        self.assertEqual(outcomes, [["released"], []])
        self.assertEqual(ids(self.lease(maxTasks=3)), tasks[:2])

    def test_ordered_queues_apply_within_a_priority(self) -> None:
        low = [self.add(queue="a") for _ in range(2)]
        high = [self.add(queue="b") for _ in range(2)]
        leased = self.lease(queues=["b", "missing", "a"], orderedQueues=True, maxTasks=3)
        self.assertEqual(ids(leased), high + low[:1])
        self.add(queue="b")
        urgent = self.add(queue="a", priority=9)
        self.assertEqual(ids(self.lease(queues=["b", "missing", "a"], orderedQueues=True)), [urgent])

    def test_invalid_requests_name_their_field(self) -> None:
        for field, value in (("prefetch", 2), ("prefetch", -1), ("concurrency", -1)):
            self.assertIn(field, self.refused("invalid_argument", self.call, "Lease", **self.request(**{field: value})))


if __name__ == "__main__":
    main()
