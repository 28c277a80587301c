#!/usr/bin/python3
"""Prometheus metrics in a real cluster."""

import subprocess
import unittest

from harness.cluster_case import PATIENT
from harness.paths import BIN
from harness.scrape import Scrape
from harness.waiting import until
from local_cluster import HTTP
from partitions_test import MAIL, PartitionCase


class Metrics(PartitionCase):
    def scrape(self, name: str) -> Scrape:
        return Scrape(self.cluster.address(name, HTTP))

    def test_partitions_and_forwarded_calls(self) -> None:
        cluster = self.begin(*MAIL, *PATIENT)
        until("the leaders are spread", lambda: len(set(self.leaders())) == 2)
        leaders = self.leaders()
        (follower,) = self.others(*leaders)
        self.start_worker("sms")
        self.post(follower, "Enqueue", b'{"task": {"queue": "sms", "type": "t"}}', "application/json").close()
        for name in cluster.brokers:
            self.assertEqual(self.scrape(name).values("calls_total", method="Enqueue"), [1] if name == follower else [])
        labels = {"queue": "sms", "type": "t", "outcome": "completed", "partition": "1"}
        until(
            "the task is counted", lambda: self.scrape(leaders[1]).values("type_tasks_finished_total", **labels) == [1]
        )
        per_queue = ["queue" in has for _, has, _ in self.scrape(leaders[1]).series]
        self.assertEqual(per_queue, sorted(per_queue))
        metrics = self.scrape(follower)
        for metric in ("sessions", "cooled_waiting", "scrape_incomplete", "storage_write_stalled"):
            self.assertEqual(metrics.values(metric), [0, 0])
        self.assertEqual(metrics.values("session_slots") + metrics.values("type_tasks_finished_total"), [])

    def test_a_scrape_that_times_out_omits_what_it_could_not_read(self) -> None:
        cluster = self.begin(*PATIENT)
        leader = cluster.await_well()
        self.enqueue()
        cluster.end(*self.others(leader))
        # A write that cannot be replicated blocks all later responses of the core.
        enqueue = ["enqueue", "q", "t", "x", "--endpoint", cluster.address(leader), "--timeout", "5m"]
        self.start(BIN / "penstock", *enqueue, stdout=subprocess.DEVNULL)

        def without_queues() -> Scrape | None:
            metrics = self.scrape(leader)
            return None if metrics.values("queue_tasks") else metrics

        metrics = until("a scrape times out", without_queues)
        for metric in ("sessions", "session_slots", "queues", "lanes", "cooled_waiting"):
            self.assertEqual(metrics.values(metric), [], metric)
        self.assertEqual(metrics.values("scrape_incomplete"), [1])
        self.assertTrue(metrics.values("disk_free_bytes"))
        until("the demand is unknown", lambda: self.http(leader, "/demand?queue=q")[0] == 503)
        cluster.start(*self.others(leader))
        until("the values are back", lambda: self.scrape(cluster.await_well()).values("queues") == [1])
        until("the demand is back", lambda: self.http(leader, "/demand?queue=q")[0] == 200)


if __name__ == "__main__":
    unittest.main()
