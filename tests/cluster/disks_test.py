#!/usr/bin/env python3
"""Clusters whose disks fill up, and followers that catch up. Small disks are tmpfs mounts in a private namespace."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import unittest

from harness.cluster_case import PATIENT
from harness.waiting import until
from status_case import StatusCase

ALWAYS_SHORT = ("--disk.watermark", "1000TiB")
SMALL_FILES = ("--cluster.keep-log", "256KiB", "--storage.memtables", "16MiB")
DISCARDS = "discarding the store"


class DisksCase(StatusCase):
    def lead(self, name):
        until(f"{name} leads", lambda: self.cluster.penstock("cluster", "lead", name).returncode == 0)
        self.cluster.await_well(name)

    def try_enqueue(self, queue="q"):
        """Enqueues 900 kB that cannot be compressed."""
        payload = self.cluster.folder / "payload"
        payload.write_bytes(os.urandom(900_000))
        return self.cluster.penstock("enqueue", queue, "t", "--file", str(payload), "-o", "name", "--timeout", "1s")

    def fill(self, tasks, queue="q"):
        """Returns the last task."""
        for _ in range(tasks):
            task = until("a task is enqueued", lambda: self.try_enqueue(queue).stdout.strip())
        return task

    def await_compaction(self, name):
        """A leader hands over before it finishes one."""
        until(f"{name} has compacted", lambda: "compaction finished" in self.cluster.log(name))

    def await_rejection(self, words):
        until(f"enqueues fail with '{words}'", lambda: words in self.try_enqueue().stderr)


class Quick(DisksCase):
    def test_the_status_waits_for_a_returning_brokers_copy(self):
        cluster = self.begin(*PATIENT, *SMALL_FILES, "--backup.rate", "4MiB")
        self.lead("a")
        self.enqueue()
        self.await_status(0)
        cluster.end("c", how=signal.SIGTERM)
        self.fill(6)
        cluster.launch("c")
        until("the status is green", lambda: cluster.penstock("cluster", "status").returncode == 0, interval=0)
        self.assertIn("a copy of the leader's store has arrived", cluster.log("c"))

    def test_enqueues_stop_while_too_few_replicas_have_room(self):
        cluster = self.begin(*PATIENT)
        self.lead("a")
        self.restart("c", *ALWAYS_SHORT)
        self.await_problem("the disk of broker c is nearly full")
        until("c is refused", lambda: "nearly full" in cluster.penstock("cluster", "lead", "c").stderr)
        self.assertIn("survives the loss of no broker", cluster.penstock("cluster", "status").stdout)
        task = self.enqueue()
        self.restart("b", *ALWAYS_SHORT)
        self.await_problem("the disk of broker b is nearly full")
        until("the status says so", lambda: "nearly full on brokers b, c" in cluster.penstock("status").stdout)
        self.await_rejection("nearly full on brokers b, c")
        self.ok("task", "cancel", task)
        cluster.end("b")
        self.await_rejection("nearly full on broker c;")
        cluster.start("b")
        self.fill(1)

    def test_an_empty_disk_does_not_replace_the_data_of_a_running_broker(self):
        cluster = self.begin()
        self.lead("a")
        task = self.enqueue()
        self.await_status(0)
        sequence = int(cluster.view()["commit_sequence"])
        until("c has it", lambda: int(cluster.view("c")["data"]["last_sequence"]) >= sequence)
        cluster.end("c")
        self.enqueue()
        cluster.end("a")
        cluster.lose_disk("b")
        cluster.start("b", "c")
        self.await_problem("begin --anew", at="b")
        self.await_etcd("b", "c")
        running = re.compile("broker c is running, and has [1-9]")
        until("the status names c", lambda: running.search(cluster.penstock("cluster", "status", at="b").stdout))
        self.refused(6, "broker c is running and has newer data", "cluster", "begin", "--anew", "--accept-loss", at="b")
        self.assertIn("c is the leader", self.ok("cluster", "begin", "--anew", "--accept-loss", at="bc"))
        self.has(task)

    def test_a_crash_during_a_discard_leaves_an_empty_store(self):
        cluster = self.begin(*PATIENT)
        self.lead("a")
        task = self.enqueue()
        self.restart("c")  # writes table files
        cluster.end("c")
        (cluster.data("c") / "cluster/log").rename(cluster.data("c") / "cluster/discarded")
        (cluster.data("c") / "db/CURRENT").unlink()
        cluster.start("c")
        self.await_status(0)
        self.assertNotIn("corrupt", cluster.log("c"))
        self.assertFalse((cluster.data("c") / "cluster/discarded").exists())
        self.lead("c")
        self.has(task)


@unittest.skipUnless("PENSTOCK_OWN_MOUNTS" in os.environ, "this machine makes no mount namespaces")
class SmallDisks(DisksCase):
    def begin_on(self, sizes, *options, brokers=3):
        cluster = self.make(*PATIENT, *SMALL_FILES, *options, brokers=brokers)
        for name, size in sizes.items():
            cluster.data(name).mkdir()
            subprocess.run(
                ["mount", "-t", "tmpfs", "-o", f"size={size},mode=700", "tmpfs", cluster.data(name)], check=True
            )
            self.addCleanup(subprocess.run, ["umount", "--lazy", cluster.data(name)], check=True)
        cluster.start()
        cluster.begin()
        self.lead("a")
        return cluster

    def test_an_outdated_store_is_discarded_only_if_enough_others_are_in_sync(self):
        cluster = self.begin_on({"c": "215m"})
        self.fill(130)
        self.await_status(0)
        cluster.end("c", how=signal.SIGTERM)
        task = self.fill(3)
        self.ok("storage", "compact")
        self.await_compaction("a")
        self.lead("a")
        cluster.end("b")
        cluster.start("c")
        self.await_status(1, "fewer than 2 other brokers are in sync", "penstock cluster copies 1")
        self.assertRegex(cluster.penstock("storage", "status").stdout, "blocked.*it is not replicating")
        self.assertNotIn(DISCARDS, cluster.log("c"))
        cluster.start("b")
        self.await_status(0)
        self.assertEqual(cluster.log("c").count(DISCARDS), 1)
        self.await_compaction("c")
        self.lead("c")
        self.has(task)

    def test_the_second_of_two_brokers_returns_when_one_store_fits(self):
        cluster = self.begin_on({"b": "215m"}, brokers=2)
        self.fill(130)
        cluster.end("b", how=signal.SIGTERM)
        until("one replica is enough", lambda: cluster.penstock("cluster", "copies", "1").returncode == 0)
        task = self.fill(3)
        cluster.start("b")
        cluster.await_well()
        self.assertIn(DISCARDS, cluster.log("b"))
        self.lead("b")
        self.has(task)

    def test_a_corrupt_store_is_repaired_when_one_store_fits(self):
        cluster = self.begin_on({"c": "215m"})
        task = self.fill(130)
        self.await_status(0)
        with open(max((cluster.data("c") / "db").glob("*.sst"), key=lambda path: path.stat().st_size), "r+b") as table:
            table.write(b"rot")
        self.assertNotIn(DISCARDS, cluster.log("c"))
        cluster.send("c", signal.SIGUSR1)
        until("c has made room", lambda: DISCARDS in cluster.log("c"))
        self.await_status(0)
        self.lead("c")
        self.has(task)

    def test_an_emptied_follower_does_not_replay_the_log_after_a_failed_copy(self):
        cluster = self.begin_on({"c": "14m"}, "--cluster.keep-log", "1GiB", "--disk.watermark", "1MiB")
        task = self.enqueue(queue="kept")
        self.await_status(0)
        cluster.end("c")
        self.fill(16)
        (cluster.data("c") / "cluster/log").rename(cluster.data("c") / "cluster/discarded")
        before = len(cluster.log("c"))
        cluster.start("c")

        def has_replayed():
            return int(cluster.view("c").get("data", {}).get("last_sequence", 0)) > 0

        until("c retries", lambda: cluster.log("c")[before:].count("fetching a copy") >= 2 or has_replayed())
        self.assertFalse(has_replayed())
        subprocess.run(["mount", "-o", "remount,size=90m", cluster.data("c")], check=True)
        self.await_status(0)
        self.lead("c")
        self.has(task)

    def test_a_full_broker_keeps_the_one_commit_that_a_rollback_dropped(self):
        cluster = self.begin_on({"a": "90m"}, "--cluster.keep-log", "1GiB", "--disk.watermark", "1MiB")
        self.fill(5)
        self.restart("a")  # writes table files, which count as room for a copy
        self.lead("a")
        self.fill(2)  # cannot be recovered from the write-ahead log on a full disk
        self.await_status(0)
        others = ("etcd-a", "b", "c")
        for name in others:
            cluster.send(name, signal.SIGSTOP)
        for name in others:
            shutil.copytree(cluster.data(name), cluster.folder / "old" / name)
        for name in others:
            cluster.send(name, signal.SIGCONT)
        self.enqueue(at="a")
        cluster.end()
        for name in others:
            cluster.lose_disk(name)
            shutil.copytree(cluster.folder / "old" / name, cluster.data(name))
        cluster.start(*others)
        cluster.await_well("b", "c")
        filler = cluster.data("a") / "filler"
        with contextlib.suppress(OSError):
            filler.write_bytes(bytes(90 << 20))
        cluster.launch("a")
        until("a decides", lambda: "the store is kept" in cluster.log("a") or DISCARDS in cluster.log("a"))
        self.assertIn("commits that the leader lacks", cluster.log("a"))
        cluster.end("a")
        filler.unlink()
        cluster.start("a")
        self.await_problem("penstock cluster rebuild", at="a")

    def test_a_full_follower_returns_after_the_backlog_is_gone(self):
        # The log has every commit, so replaying it would fill the disk again.
        cluster = self.begin_on({"c": "90m"}, "--cluster.keep-log", "1GiB", "--disk.watermark", "8MiB")
        task = self.enqueue(queue="kept")
        self.fill(110)
        self.await_status(1, "broker c has stopped replicating, because its disk is full", "store is larger than")
        self.ok("queue", "purge", "q", "--yes")
        self.await_status(0)
        self.assertIn(DISCARDS, cluster.log("c"))
        self.lead("c")
        self.has(task)


if __name__ == "__main__":
    unshare = ["unshare", "--mount", *(["-r"] if os.geteuid() else [])]
    if "PENSTOCK_OWN_MOUNTS" not in os.environ and subprocess.run([*unshare, "true"], check=False).returncode == 0:
        os.execvpe("unshare", [*unshare, sys.executable, *sys.argv], {**os.environ, "PENSTOCK_OWN_MOUNTS": "1"})
    unittest.main(verbosity=2)
