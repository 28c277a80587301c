#!/usr/bin/env python3
"""What docs/operations/cluster.md tells an operator to do, with real brokers and a real etcd."""

import itertools
import json
import os
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness.cluster_case import PATIENT, ClusterCase
from harness.paths import BIN, ROOT
from harness.waiting import until
from local_cluster import LINK, ClusterError, LocalCluster
from steady_load import SteadyLoad, broken_promises


class Beginning(ClusterCase):
    def test_a_standalone_brokers_data_become_the_clusters_and_standalone_again(self):
        cluster = self.make(*PATIENT)
        # Installing the package starts every broker once.
        for name in cluster.brokers:
            self.start_standalone(name)
        self.refused(6, "standalone", "cluster", "status", at="b")
        before, foreign = self.enqueue(at="b"), self.enqueue(at="c")
        cluster.end(*cluster.brokers, how=signal.SIGTERM)
        cluster.start()
        for name in cluster.brokers:
            self.await_problem("has not been bootstrapped", at=name)
        self.refused(5, "penstock cluster begin", "status", "--timeout", "1s")
        self.refused(6, "both have queues", "cluster", "begin")
        self.assertIn("b is the leader, with its data", self.ok("cluster", "begin", at="b"))
        self.refused(6, "already been bootstrapped", "cluster", "begin", at="b")
        cluster.await_well("a", "b")
        self.await_problem("broker c: its data does not belong to the cluster")
        self.await_problem(f"{cluster.data('c')} may have the only copy of its tasks")
        self.ok("cluster", "lead", "a")
        self.has(before)
        after = self.enqueue()

        cluster.end(*cluster.brokers)
        with self.assertRaisesRegex(ClusterError, "belongs to a cluster.*--leave-cluster"):
            self.start_standalone("a")
        for name, tasks in (("a", (before, after)), ("c", (foreign,))):
            self.assertEqual(subprocess.run([*cluster.command(name), "--leave-cluster"]).returncode, 0)
            self.assertEqual(self.offline(name, "--verify").returncode, 0)
            self.start_standalone(name)
            self.ok("task", "get", *tasks, at=name)

    def test_deploy_cluster_starts_steers_and_stops_one(self):
        folder = Path(tempfile.mkdtemp(prefix="penstock cluster "))
        self.addCleanup(shutil.rmtree, folder, ignore_errors=True)

        def script(*arguments):
            command = [ROOT / "deploy/cluster", *arguments, "--dir", folder]
            return subprocess.run(command, capture_output=True, text=True)

        started = script("start", "--port", "0", "--bin", BIN)
        self.addCleanup(script, "stop")
        self.assertRegex(started.stdout, r"(?s)2 of 2 replicas.*export PENSTOCK_ENDPOINT=", started.stderr)
        self.cluster = LocalCluster(folder)
        task = self.enqueue()
        self.assertIn("unknown name 'z'", script("kill", "z").stderr)
        # The member that all brokers have talked to so far.
        script("kill", "a", "etcd-a")
        self.enqueue()
        self.has(task)
        self.assertIn("not running: a, etcd-a", script("status").stdout)
        self.assertEqual(script("stop", "--delete").returncode, 0)
        self.assertFalse(folder.exists())
        divided = script("start", "--port", "0", "--bin", BIN, "--partition", "mail.* sms", "--partition", "reports")
        self.assertIn("3 partitions, led by", divided.stdout, divided.stderr)


class Running(ClusterCase):
    def test_any_broker_leads_callers_to_the_leader_and_says_what_it_is(self):
        cluster = self.begin(*PATIENT)
        leader = cluster.await_well()
        follower = self.others(leader)[0]
        self.has(self.enqueue(at=follower))
        self.assertIn(f"CLUSTER penstock: leader {leader} for", cluster.penstock("status", at=follower).stdout)
        self.assertEqual(self.http(leader, "/readyz")[0], 200)
        until("it names the leader", lambda: cluster.address(leader) in self.http(follower, "/readyz")[1])
        self.assertEqual([self.http(follower, path)[0] for path in ("/readyz", "/healthz")], [503, 200])
        self.assertIn('penstock_cluster_role{role="follows"} 1', self.http(follower, "/metrics")[1])
        self.assertIn(f'penstock_cluster_away{{broker="{follower}"}} 0', self.http(leader, "/metrics")[1])

        self.refused(3, "has no broker z", "cluster", "lead", "z")
        self.refused(6, "is still running", "cluster", "forget", follower)
        self.refused(6, "3 brokers are in sync", "cluster", "copies", "1")
        self.refused(6, "nothing to rebuild", "cluster", "rebuild")
        self.refused(6, "is the cluster's leader", "cluster", "begin", "--anew", "--accept-loss")
        cluster.end(follower)
        self.await_problem(f"broker {follower} is down")
        self.assertIn(f"broker {follower} is down", cluster.penstock("status").stdout)
        self.refused(6, "down or lagging", "cluster", "lead", follower)
        self.ok("cluster", "forget", follower)
        self.assertNotIn(follower, [broker["name"] for broker in cluster.view(leader)["brokers"]])
        until("two local brokers are no problem", lambda: cluster.penstock("cluster", "status").returncode == 0)

        cluster.launch(follower, [*cluster.command(follower), "--cluster.broker-name", leader])
        self.await_problem(f"another broker is also named {leader}", at=follower)

    def test_a_follower_says_that_it_cannot_reach_its_leader(self):
        cluster = self.make(brokers=2)
        cluster.start("etcd-a", "b")
        cluster.launch("a", [*cluster.command("a"), "--cluster.host", "127.0.0.2"])
        until("a has begun", lambda: cluster.penstock("cluster", "begin", at="a").returncode == 0)
        self.await_problem(f"cannot reach the leader a at 127.0.0.2:{cluster.port('a', LINK)}", at="b")

    def test_brokers_are_replaced_and_restarted_under_load(self):
        cluster = self.begin(*PATIENT, "--cluster.keep-log", "256KiB")
        load = SteadyLoad(cluster)
        self.addCleanup(load.close)
        late, damaged = self.others(cluster.await_well())
        cluster.end(late)
        self.ok("bench", "enqueue", "--tasks", "4000", "--fsync-dir", str(cluster.folder))
        cluster.start(late)
        until(f"{late} has copied the store", lambda: "a copy of the leader's store has arrived" in cluster.log(late))
        cluster.await_well()

        cluster.end(damaged)
        newest = max((cluster.data(damaged) / "cluster/log").iterdir())
        newest.write_bytes(bytes(byte ^ 1 for byte in newest.read_bytes()))
        cluster.start(damaged)
        cluster.await_well()
        self.assertIn("skipped a torn or corrupt part", cluster.log(damaged))

        for name in cluster.brokers:
            self.ok("cluster", "lead", name)
            load.await_flow()
            cluster.end(name, how=signal.SIGTERM)
            self.assertIn("handing over", cluster.log(name).rsplit("signal 15", 1)[1])
            cluster.start(name)
            cluster.await_well()
        self.assertEqual(broken_promises(load.finish()), [])
        cluster.end(how=signal.SIGKILL)
        for name in cluster.brokers:
            self.assertEqual(self.offline(name, "--verify").returncode, 0)

    def test_a_leader_that_is_short_of_space_hands_over(self):
        cluster = self.begin(*PATIENT)
        leader = cluster.await_well()
        short, third = self.others(leader)
        cluster.end(short)
        cluster.launch(short, [*cluster.command(short), "--disk.watermark", "1000TiB"])
        self.await_problem(f"the disk of broker {short} is nearly full")
        cluster.await_well()
        cluster.end(third)
        until(f"{short} leads", lambda: cluster.penstock("cluster", "lead", short).returncode == 0)
        cluster.start(third)
        until("it has handed over", lambda: "handing over" in cluster.log(short).rsplit("--- start", 1)[1])
        cluster.await_well(*self.others(short))
        self.enqueue()

    def test_a_follower_with_a_full_disk_stops_confirming(self):
        cluster = self.make("--disk.watermark", "0", brokers=2)
        cluster.data("b").mkdir()
        mount = 'mount -t tmpfs -o size=256m,mode=700 tmpfs "$0" && exec "$@"'
        small_disk = ["unshare", "--mount", *(["-r"] if os.geteuid() else []), "sh", "-c", mount, cluster.data("b")]
        if subprocess.run([*small_disk, "true"]).returncode != 0:
            self.skipTest("this machine makes no mount namespaces")
        cluster.launch("b", [*small_disk, *cluster.command("b")])
        cluster.start()
        cluster.begin()
        self.ok("cluster", "lead", "a")
        cluster.await_well("a")
        filler = Path(f"/proc/{cluster.pid('b')}/root{cluster.data('b')}/filler")
        payload = cluster.folder / "payload"
        payload.write_bytes(os.urandom(900_000))
        acknowledged = []

        def enqueue():
            ran = cluster.penstock("enqueue", "q", "t", "--file", str(payload), "-o", "name", "--timeout", "2s")
            acknowledged.extend(ran.stdout.split())
            return ran.returncode

        def fill():
            # Its files have room that they took before, and give that back when they are closed.
            with open(filler, "ab", buffering=0) as file, self.assertRaisesRegex(OSError, "No space"):
                while True:
                    file.write(bytes(1 << 20))

        def is_full():
            fill()
            return enqueue() != 0 and "still no space" in cluster.log("b")

        def commits_wait():
            # An enqueue is rejected before it commits, so another write must be the one that waits.
            fill()
            cluster.penstock("queue", "create", f"waiting-{next(numbers)}", "--timeout", "1s")
            return any("commits wait for a second replica" in one for one in cluster.view("a").get("problems", []))

        numbers = itertools.count()
        until("its store does not open any more", is_full)
        self.assertIn(enqueue(), (1, 5), "rejected for disk space, or unavailable")
        until("commits wait for a second replica", commits_wait)
        self.await_problem("its disk")

        filler.unlink()
        cluster.await_well()
        acknowledged.append(self.enqueue())
        self.ok("cluster", "lead", "b")
        self.has(*acknowledged)


class Missing(ClusterCase):
    def test_the_second_copy_and_then_all_brokers_that_have_the_last_commit(self):
        cluster = self.begin()
        shared = self.enqueue()
        leader = cluster.await_well()
        cluster.end(*self.others(leader))
        self.assertNotEqual(cluster.penstock("enqueue", "q", "t", "x", "--timeout", "200ms").returncode, 0)
        self.await_problem("commits wait for a second replica")
        self.ok("cluster", "copies", "1")
        alone = self.enqueue()
        self.assertIn("a single disk failure loses tasks", cluster.penstock("status").stdout)

        cluster.end(leader)
        cluster.start(*self.others(leader))
        self.await_etcd(*self.others(leader))
        self.await_problem(f"Start {leader};")
        self.refused(5, "remove it from --endpoint", "cluster", "begin", "--anew", "--accept-loss")
        self.refused(6, "lacks commit", "cluster", "begin", "--anew", at=self.others(leader)[0])
        self.ok("cluster", "begin", "--anew", "--accept-loss", at="".join(self.others(leader)))
        cluster.await_well(*self.others(leader))
        self.has(shared)
        self.assertGreater(self.enqueue(), alone)
        self.refused(3, "", "task", "get", alone)
        cluster.start(leader)
        self.await_problem(f"broker {leader}: its data does not belong to the cluster")

    def test_etcd_for_a_while_then_its_data_then_an_old_backup_of_it(self):
        cluster = self.begin()
        etcd = cluster.members[0]
        tasks = [self.enqueue()]
        cluster.end(etcd)
        self.await_problem("etcd is not responding")
        until(
            "callers are told", lambda: "etcd is not responding" in cluster.penstock("status", "--timeout", "1s").stderr
        )
        shutil.copytree(cluster.data(etcd), cluster.folder / "old")
        cluster.start(etcd)
        tasks.append(self.enqueue())

        cluster.await_well()
        cluster.lose_disk(etcd)
        shutil.copytree(cluster.folder / "old", cluster.data(etcd))
        cluster.start(etcd)
        for name in cluster.brokers:
            self.await_problem("etcd has outdated metadata", at=name)
        self.ok("cluster", "rebuild", at="c")
        cluster.await_well()
        self.has(*tasks)

        # The last commit is on b and c only, and c stays away.
        cluster.end("a")
        tasks.append(self.enqueue())
        cluster.end()
        cluster.lose_disk(etcd)
        cluster.start(etcd, "a")
        self.await_problem("etcd has lost the metadata", at="a")
        self.refused(6, "penstock cluster rebuild", "cluster", "begin", at="a")
        self.refused(6, "penstock cluster rebuild", "cluster", "begin", "--anew", at="a")
        self.refused(6, "whose data is unavailable: b, c", "cluster", "rebuild")
        cluster.start("b")
        self.await_problem("etcd has lost the metadata", at="b")
        rebuilt = json.loads(self.ok("cluster", "rebuild", "-o", "json"))
        self.assertEqual((rebuilt["leader"], rebuilt["copies"]), ("b", 2))
        cluster.start("c")
        cluster.await_well()
        self.has(*tasks)

    def test_a_part_of_a_store_and_the_third_of_three_copies(self):
        cluster = self.begin(*PATIENT, "--cluster.copies", "3")
        task = self.enqueue()
        damaged = self.others(cluster.await_well())[0]
        cluster.end(damaged, how=signal.SIGTERM)
        self.assertNotEqual(cluster.penstock("enqueue", "q", "t", "x", "--timeout", "200ms").returncode, 0)
        # A start writes the store's log out into table files.
        cluster.start(damaged)
        cluster.await_well()
        for table in (cluster.data(damaged) / "db").glob("*.sst"):
            with open(table, "r+b") as file:
                file.write(b"rot")
        cluster.send(damaged, signal.SIGUSR1)
        until("it has repaired itself", lambda: "store repaired" in cluster.log(damaged))
        cluster.await_well()
        self.ok("cluster", "lead", damaged)
        self.has(task)

    def test_all_disks_with_a_backup_at_hand(self):
        cluster = self.make(*PATIENT, brokers=2)
        cluster.setup["options"] += ["--backup.dir", str(cluster.folder / "backups")]
        cluster.start()
        cluster.begin()
        saved = self.enqueue()
        self.ok("backup", "create")
        self.enqueue()
        cluster.lose_disk(*cluster.brokers)
        restored = self.offline("b", "--restore", cluster.folder / "backups/default")
        self.assertEqual(restored.returncode, 0, restored.stderr)
        cluster.start()
        self.await_problem("To replace the cluster's data", at="b")
        self.await_etcd()
        self.assertIn("b is the leader", self.ok("cluster", "begin", "--anew", "--accept-loss"))
        cluster.await_well()
        self.has(saved)


if __name__ == "__main__":
    unittest.main(verbosity=2)
