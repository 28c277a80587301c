#!/usr/bin/env python3
"""The status of clusters that are not on loopback, in a private network namespace."""

import unittest

from harness.cluster_case import PATIENT
from machines import enter_own_network, run
from status_case import StatusCase


class Hosts(StatusCase):
    def place(self, brokers, members):
        """Each digit is the number of the host of one process."""
        cluster = self.make(*PATIENT, "--insecure-allow-plaintext", brokers=len(brokers), members=len(members))
        hosts = dict(zip(cluster.brokers + cluster.members, brokers + members, strict=True))
        cluster.address = lambda name, offset=0: f"10.7.0.{hosts[name]}:{cluster.port(name, offset)}"
        cluster.start()
        cluster.begin()

    def test_three_addresses_of_one_machine_cause_only_a_notice(self):
        self.place("123", "123")
        status = self.await_status(0, "etcd-c", "note: the brokers a, b, c run on one machine")
        self.assertEqual(status.count("note:"), 1)

    def test_a_single_etcd_member(self):
        self.place("123", "1")
        self.await_status(1, "! etcd has a single voting member")

    def test_a_quorum_or_all_copies_on_one_host(self):
        self.place("1123", "122")
        self.await_status(
            1, "! host 10.7.0.1 runs the brokers a, b", "! host 10.7.0.2 runs 2 of etcd's 3 voting members"
        )


if __name__ == "__main__":
    enter_own_network()
    run("ip", "link", "set", "dev", "lo", "up")
    for host in "123":
        run("ip", "address", "add", f"10.7.0.{host}/32", "dev", "lo")
    unittest.main(verbosity=2)
