#!/usr/bin/env python3
"""Zones and drained brokers, with real processes."""

import re
import signal
import unittest

from harness.cluster_case import PATIENT
from harness.waiting import until
from local_cluster import GRPC, LocalCluster
from status_case import StatusCase

PARTITIONS = ("--limits.memory", "4GiB", "--cluster.partitions", "mail,sms")
ZONES = {"a": 1, "b": 2, "c": 3, "d": 1, "e": 2}


class DrainCase(StatusCase):
    def leaders(self):
        return {view.get("leader") for view in self.cluster.partitions()}

    def drained(self):
        views = self.cluster.partitions()
        return [[broker["name"] for broker in view["brokers"] if broker.get("drained")] for view in views]

    def terms_of(self, name):
        return len(re.findall(r"\bleading epoch=", self.cluster.log(name)))


class Drain(DrainCase):
    def test_a_drained_broker_leads_nothing_through_a_rolling_restart(self):
        cluster = self.begin(*PATIENT, *PARTITIONS)
        self.ok("cluster", "drain", "a")
        self.await_status(0, "follows, drained", "survives the loss of any 1 broker and no etcd member")
        terms = self.terms_of("a")
        self.assertGreater(terms, 0)
        self.refused(6, "cluster undrain a", "cluster", "lead", "a", "--partition", "0")
        self.refused(3, "no broker x", "cluster", "drain", "x")
        for name in cluster.brokers:
            cluster.end(name, how=signal.SIGTERM)
            cluster.start(name)
            cluster.await_well()
            self.await_status(0)
        self.assertEqual(self.terms_of("a"), terms)
        self.assertEqual(self.drained(), [["a"]] * 3)

        self.ok("cluster", "drain", "a", "b")
        self.refused(6, "c is the only broker that is not drained", "cluster", "drain", "c")
        self.ok("cluster", "undrain", "a", "b")
        until("the balancer uses them again", lambda: self.leaders() != {"c"})


class DrainInDepth(DrainCase):
    def test_the_last_undrained_broker_cannot_be_forgotten(self):
        cluster = self.begin()
        self.ok("cluster", "drain", "a", "b")
        cluster.end("c")
        cluster.await_well("a", "b")
        self.refused(6, "c is the only broker that is not drained", "cluster", "forget", "c")
        self.ok("cluster", "undrain", "a")
        until("c is forgotten", lambda: cluster.penstock("cluster", "forget", "c").returncode == 0)

    def test_a_drained_broker_passes_on_the_only_copy_of_the_last_commit(self):
        cluster = self.begin()
        self.ok("cluster", "drain", "a")
        leader = cluster.await_well()
        (lagging,) = self.others("a", leader)
        cluster.end(lagging)
        task = self.enqueue()
        cluster.lose_disk(leader)
        self.await_problem("a is drained, but remains the leader", at="a")
        cluster.start(lagging)
        cluster.await_well(lagging)
        self.has(task, self.enqueue())

    def test_a_drain_lasts_until_the_broker_is_forgotten(self):
        cluster = self.begin()
        self.ok("cluster", "drain", "a")
        cluster.lose_disk("a")
        cluster.start("a")
        self.await_status(0, "follows, drained")

        cluster.lose_disk("etcd-a")
        cluster.start("etcd-a")
        until("the metadata is rebuilt", lambda: cluster.penstock("cluster", "rebuild").returncode == 0)
        self.await_status(0, "follows, drained")

        cluster.end(*cluster.brokers)
        cluster.setup["options"] += PARTITIONS
        cluster.start()
        until("partitions are added", lambda: cluster.penstock("cluster", "begin", "--anew").returncode == 0)
        self.await_status(0)
        self.assertEqual(self.drained(), [["a"]] * 3)

        cluster.end("a")
        until("a is forgotten", lambda: cluster.penstock("cluster", "forget", "a").returncode == 0)
        cluster.start("a")
        cluster.await_well()
        self.assertEqual(self.drained(), [[]] * 3)


class ZonedCluster(LocalCluster):
    """Each zone has its own loopback address."""

    def address(self, name, offset=GRPC):
        return f"127.0.0.{ZONES[name[-1]]}:{self.port(name, offset)}"

    def command(self, name):
        return super().command(name) + (["--cluster.zone", f"z{ZONES[name]}"] if name in ZONES else [])


class Zones(StatusCase):
    def test_two_two_one_survives_the_loss_of_each_zone(self):
        cluster = self.cluster = ZonedCluster(self.make(brokers=5, members=3).folder)
        self.addCleanup(cluster.end)
        cluster.start()
        cluster.begin()
        self.await_status(1, "zone z1 has the brokers a, d", "Set cluster.copies to 3", "but not of every zone")
        cluster.setup["options"] += ["--cluster.copies", "3"]
        for name in cluster.brokers:
            self.restart(name)
        tasks = []
        for zone, lagging in (("ad", "ce"), ("be", "ad"), ("c", "be")):
            self.await_status(0, "any 2 brokers and any 1 etcd member, or of any one zone\n")
            until("the zone leads", lambda zone=zone: cluster.penstock("cluster", "lead", zone[0]).returncode == 0)
            cluster.await_well()
            cluster.end(*lagging)
            tasks += [self.enqueue() for _ in range(5)]
            cluster.end(f"etcd-{zone[0]}", *zone)
            cluster.lose_disk(*zone)
            cluster.start(*lagging)
            tasks.append(self.enqueue())
            self.has(*tasks)
            self.await_status(1, "but not of every zone")
            cluster.start()


if __name__ == "__main__":
    unittest.main(verbosity=2)
