#!/usr/bin/python3
"""Statistics in a real cluster with two partitions."""

import signal
import unittest

from harness.cluster_case import PATIENT
from harness.waiting import until
from partitions_test import MAIL, PartitionCase

# StatsIntervalRecord.Type{name: "t", completed: 1, wait: ...}
SAVED = b"\n\x01t\x10\x01\x32"


class Statistics(PartitionCase):
    def assert_completed(self, count: int, brokers: list[str]) -> None:
        for name in brokers:
            until("all partitions respond", lambda at=name: self.cluster.penstock("stats", at=at).returncode == 0)
            (row,) = self.json("stats", "--by", "type", at=name)["rows"]
            self.assertEqual((int(row["stats"]["completed"]), int(row["stats"]["run_time"]["count"])), (count, count))
            self.assertFalse(row["stats"]["run_time"].get("buckets"))

    def test_any_broker_reports_all_partitions_after_a_failover(self) -> None:
        cluster = self.begin(*MAIL, *PATIENT)
        until("the leaders are spread", lambda: len(set(self.leaders())) == 2)
        for queue in ("q", "sms"):
            self.start_worker(queue)
            self.ok("enqueue", queue, "t", "x", "--wait", "--timeout", "2m")
        self.assert_completed(2, self.others())

        def stores_with_statistics() -> int:
            logs = [log for name in cluster.brokers for log in cluster.data(name).glob("**/db/*.log")]
            return len({log.parent for log in logs if SAVED in log.read_bytes()})

        until("every replica has the statistics", lambda: stores_with_statistics() == 6)
        killed = self.leaders()[1]
        cluster.end(killed)
        self.assert_completed(2, self.others(killed))

        cluster.start(killed)
        until("the leaders are spread", lambda: len(set(self.leaders())) == 2)
        self.ok("enqueue", "sms", "t", "x", "--wait", "--timeout", "2m")
        stopped = self.leaders()[1]
        cluster.end(stopped, how=signal.SIGTERM)
        self.assert_completed(3, self.others(stopped))

    def test_saving_does_not_delay_the_shutdown_of_the_last_broker(self) -> None:
        cluster = self.begin(*PATIENT)
        leader = cluster.await_well()
        self.enqueue()
        cluster.end(*self.others(leader))
        cluster.end(leader, how=signal.SIGTERM)
        self.assertIn("server: stopped", cluster.log(leader))
        self.assertNotIn("did not respond within", cluster.log(leader))


if __name__ == "__main__":
    unittest.main()
