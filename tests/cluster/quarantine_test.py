#!/usr/bin/env python3
"""Poison-task quarantine with real workers, across failovers."""

import signal
import unittest

from harness.cluster_case import PATIENT, ClusterCase
from poison import QUEUE, PoisonedQueue


class Quarantine(ClusterCase):
    def test_suspects_and_their_counts_survive_a_failover(self):
        cluster = self.begin(*PATIENT, "--sessions.grace", "100ms")
        queue = PoisonedQueue(self)
        queue.make_suspects()
        first = cluster.await_well()
        cluster.end(first)
        leader = cluster.await_well(*self.others(first))

        self.assertIn("8 tasks suspected of crashing workers", cluster.penstock("status").stdout)
        self.assertIn("suspected of crashing workers", self.ok("explain", queue.poison))
        listed = self.ok("task", "list", "--queue", QUEUE, "--type", "healthy", "-o", "name")
        self.assertCountEqual(listed.split(), queue.healthy)
        self.assertIn(f'penstock_queue_suspects{{queue="{QUEUE}"}} 8', self.http(leader, "/metrics")[1])
        cluster.start(first)
        cluster.await_well()
        cluster.end(first, how=signal.SIGTERM)
        verified = self.offline(first, "--verify")
        self.assertEqual(verified.returncode, 0, verified.stdout + verified.stderr)

        queue.assert_only_the_culprit_dies()
        self.assertIn(f'penstock_tasks_quarantined_total{{queue="{QUEUE}"}} 1', self.http(leader, "/metrics")[1])


if __name__ == "__main__":
    unittest.main()
