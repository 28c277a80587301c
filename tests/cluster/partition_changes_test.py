#!/usr/bin/env python3
"""A change that one partition rejects is applied to none."""

import shutil
import signal
import unittest

from harness.cluster_case import PATIENT, ClusterCase
from harness.waiting import until

ANEW = ("cluster", "begin", "--anew")
CHECK = ("cluster", "check-partitions")


class ChangeCase(ClusterCase):
    def start(self, brokers=1):
        cluster = self.begin(*PATIENT, "--limits.memory", "4GiB", "--cluster.partitions", "sms", brokers=brokers)
        self.options = cluster.setup["options"][:-2]
        self.tasks = [self.enqueue(), self.enqueue(queue="sms")]
        return cluster

    def restart(self, patterns=""):
        cluster = self.cluster
        cluster.end(*cluster.brokers, how=signal.SIGTERM)
        cluster.setup["options"] = [*self.options, *(["--cluster.partitions", patterns] if patterns else [])]
        cluster.start()
        self.await_etcd()

    def states(self, name="a"):
        return [view.get("data", {}).get("state") for view in self.cluster.partitions(name)]

    def assert_serves(self):
        self.has(*self.tasks, self.enqueue(), self.enqueue(queue="sms"))


class Patterns(ChangeCase):
    def test_a_rejected_change_leaves_all_partitions_unchanged(self):
        self.start()
        self.restart("push")
        for only in ((), ("--partition", "0")):
            self.refused(6, "queue sms is in partition 1", *ANEW, *only)
            self.assertEqual(self.states(), ["STATE_OTHER_PARTITIONS"] * 2)
        self.restart("sms")
        self.assert_serves()

        self.assertIn("3 partitions", self.ok(*CHECK, "sms mail.*", "push"))
        self.refused(6, "queue sms is in partition 1, and would belong to partition 2", *CHECK, "push", "sms")
        self.refused(6, "queue q is in partition 0", *CHECK, "sms q")
        self.refused(6, "queue sms is in partition 1", *CHECK)
        self.refused(2, "contains a comma", *CHECK, "a,b")


class InDepth(ChangeCase):
    def test_missing_commits_in_one_partition_stop_the_change_of_all(self):
        cluster = self.start()
        cluster.end("a")
        shutil.rmtree(cluster.data("a") / "partitions/1")
        self.restart("sms push")
        self.refused(6, "no partition was changed: partition 1", *ANEW)
        self.assertEqual(self.states()[0], "STATE_OTHER_PARTITIONS")

    def test_an_interrupted_change_is_reverted_or_completed(self):
        self.start(brokers=2)
        for final in ("sms", "sms push"):
            self.restart("sms push")
            self.ok(*ANEW, "--partition", "0")
            self.restart(final)
            until("the command is accepted", lambda: self.cluster.penstock(*ANEW).returncode == 0)
            self.cluster.await_well()
            self.assert_serves()

    def test_only_an_empty_partition_is_removed(self):
        cluster = self.start()
        cluster.end("a")
        directory = cluster.data("a") / "partitions/1"
        aside = directory.rename(cluster.folder / "aside")
        self.restart()
        self.refused(6, "partition 1 would be removed", *ANEW)
        aside.rename(directory)
        self.restart("sms")
        self.assert_serves()
        self.ok("queue", "delete", "sms", "--force", "--yes")
        self.ok(*CHECK)
        self.restart()
        self.ok(*ANEW)
        self.has(self.tasks[0], self.enqueue(queue="sms"))

    def test_forget_and_copies_with_a_partition_that_has_no_leader(self):
        cluster = self.start(brokers=2)
        cluster.end("a", "b")
        shutil.rmtree(cluster.data("a") / "partitions/1")
        cluster.start("a")
        until("a leads partition 0", lambda: "lead_time" in cluster.partitions("a")[0])
        self.refused(5, "applied in only some partitions", "cluster", "copies", "1", at="a")
        self.enqueue("a")
        self.refused(5, "rejected because of partition 1", "cluster", "forget", "b", at="a")
        self.assertEqual(len(cluster.partitions("a")[0]["brokers"]), 2)


if __name__ == "__main__":
    unittest.main(verbosity=2)
