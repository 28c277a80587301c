#!/usr/bin/env python3
"""docs/operations/cluster-recovery.md with real brokers and a real etcd: corruption, rollbacks of etcd, and leaving."""

import base64
import random
import re
import shutil
import signal
import subprocess
import unittest

from harness.cluster_case import PATIENT, ClusterCase
from harness.paths import BIN
from harness.waiting import until

TASKS = 60
SHORT_LOG = ["--cluster.keep-log", "256KiB"]


class RecoveryCase(ClusterCase):
    def lead(self, name):
        until(f"{name} leads", lambda: self.cluster.penstock("cluster", "lead", name).returncode == 0)
        self.cluster.await_well(name)

    def fill(self):
        """Enqueues more than SHORT_LOG keeps, in several blocks."""
        draw = random.Random(1)
        command = [BIN / "penstock", "--broker", self.cluster.endpoints, "enqueue", "q", "t", "--stdin-lines"]
        for _ in range(6):
            lines = b"".join(base64.b64encode(draw.randbytes(12_000)) + b"\n" for _ in range(TASKS // 6))
            subprocess.run(command, input=lines, check=True, capture_output=True)

    def await_applied(self):
        """The commit after a task tells the followers that the task counts."""
        self.enqueue(queue="other")
        last = int(self.cluster.view()["commit_sequence"])
        for name in self.cluster.brokers:
            until(f"{name} has it", lambda at=name: int(self.cluster.view(at)["data"].get("last_sequence", 0)) >= last)

    def begin_with_tables(self, *options):
        """All brokers have TASKS tasks in table files and none in a cache; a leads."""
        cluster = self.begin(*options)
        self.fill()
        self.await_applied()
        cluster.end(*cluster.brokers)
        cluster.start()
        cluster.await_well()
        self.lead("a")
        cluster.await_well()
        return cluster

    def largest_table(self, name):
        return max((self.cluster.data(name) / "db").glob("*.sst"), key=lambda path: path.stat().st_size)

    def corrupt(self, name, share=0.4):
        table = self.largest_table(name)
        with open(table, "r+b") as file:
            file.seek(int(table.stat().st_size * share))
            file.write(b"XXXXXXXX")

    def scrub(self, name):
        self.cluster.send(name, signal.SIGUSR1)
        until(f"{name} finds the corruption", lambda: "store corrupt" in self.cluster.log(name))

    def start_worker(self):
        config = self.cluster.folder / "worker.yaml"
        config.write_text(
            f"{{broker: '{self.cluster.endpoints}', queues: [q], handlers: [{{type: t, command: ['true']}}]}}"
        )
        self.cluster.launch("worker", [str(BIN / "penstock-worker"), "--config", str(config)])
        self.addCleanup(self.cluster.end, "worker")

    def completed(self):
        listing = ["task", "list", "-q", "q", "--state", "completed", "--limit", "1000", "-o", "name"]
        return len(self.cluster.penstock(*listing).stdout.split())

    def run_all(self, count=TASKS):
        self.start_worker()
        until("all tasks have run", lambda: self.completed() == count)
        self.assertNotIn("may be lost", self.cluster.penstock("cluster", "status").stdout)

    def await_repair(self, name):
        notice = f"broker {name}: its corrupt store was repaired"
        until(notice, lambda: any(notice in one for one in self.cluster.view().get("notices", [])))

    def verify_all(self):
        self.cluster.await_well()
        self.cluster.end()
        for name in self.cluster.brokers:
            verified = self.offline(name, "--verify")
            self.assertEqual(verified.returncode, 0, verified.stdout + verified.stderr)


class Corruption(RecoveryCase):
    def test_a_leader_that_cannot_read_hands_over_and_is_repaired(self):
        cluster = self.begin_with_tables(*PATIENT, *SHORT_LOG)
        self.corrupt("a")
        self.run_all()
        self.await_repair("a")
        self.assertIn("penstock_cluster_repairs_total 1", self.http("a", "/metrics")[1])
        self.assertIn("checksum", (cluster.data("a") / "cluster/quarantine/CORRUPT").read_text())
        self.verify_all()

    def test_a_new_disk_does_not_inherit_the_leaders_corruption(self):
        cluster = self.begin_with_tables(*PATIENT, *SHORT_LOG)
        self.corrupt("a")
        cluster.lose_disk("c")
        cluster.start("c")
        self.await_repair("a")
        self.verify_all()


class CorruptionInDepth(RecoveryCase):
    def test_a_call_that_meets_corruption_is_answered_by_the_next_leader(self):
        self.begin_with_tables(*PATIENT, *SHORT_LOG)
        self.corrupt("a")
        self.assertEqual(len(self.ok("task", "list", "-q", "q", "--limit", "1000", "-o", "name").split()), TASKS)
        self.await_repair("a")

    def test_stores_that_do_not_open_are_repaired_and_only_the_last_is_kept(self):
        cluster = self.begin_with_tables(*PATIENT, *SHORT_LOG)
        db = cluster.data("c") / "db"
        faults = [
            lambda: self.largest_table("c").unlink(),
            lambda: self.largest_table("c").write_bytes(b"short"),
            lambda: (db / "CURRENT").write_bytes(b"\xff\xfe\n"),
            lambda: (db / "CURRENT").unlink(),
            lambda: max(db.glob("MANIFEST-*")).write_bytes(bytes(range(256))),
        ]
        for number, fault in enumerate(faults, 1):
            cluster.end("c")
            fault()
            (db / f"round-{number}").touch()
            cluster.start("c")
            cluster.send("c", signal.SIGUSR1)
            until(f"repair {number}", lambda count=number: cluster.log("c").count("store repaired") == count)
            cluster.await_well()
            self.assertEqual([path.name for path in cluster.data("c").rglob("round-*")], [f"round-{number}"])
        self.lead("c")
        self.run_all()

    def test_a_broker_without_a_store_passes_its_log_to_the_only_intact_one(self):
        cluster = self.begin_with_tables()
        cluster.end("c")
        self.enqueue()
        cluster.end("a", "b")
        cluster.lose_disk("b")
        (cluster.data("a") / "db/CURRENT").write_text("corrupt")
        cluster.start("a", "c")
        self.run_all(TASKS + 1)
        self.await_repair("a")

    def test_corrupt_brokers_wait_for_the_intact_one_also_after_a_restart(self):
        cluster = self.begin_with_tables(*SHORT_LOG)
        cluster.end("c")
        for name in "ab":
            self.corrupt(name)
        for name in "ab":
            self.scrub(name)
        self.await_problem("The cluster is unavailable until an intact broker")
        cluster.end("a", "b")
        cluster.start("a", "b")
        self.await_problem("The cluster is unavailable until an intact broker")
        self.refused(6, "may have the only intact replica", "cluster", "forget", "c")
        self.assertNotEqual(cluster.penstock("enqueue", "q", "t", "x", "--timeout", "1s").returncode, 0)
        cluster.start("c")
        self.run_all()
        self.verify_all()

    def test_salvage_goes_on_without_the_broker_that_is_away(self):
        cluster = self.begin_with_tables(*PATIENT, *SHORT_LOG)
        cluster.end("c")
        for name in "ab":
            self.corrupt(name)
        self.start_worker()

        def follow_advice():
            view = cluster.view()
            advice = re.search(r"penstock (cluster salvage \w --accept-loss)", str(view.get("problems")))
            both_know = sum(broker.get("corrupt", False) for broker in view.get("brokers", [])) == 2
            return advice and both_know and cluster.penstock(*advice[1].split(), at="ab").returncode == 0

        until("the advised salvage is accepted", follow_advice)
        self.await_problem("tasks may be lost")
        cluster.start("c")
        for name in "ab":
            self.await_repair(name)
        self.await_problem("tasks may be lost")
        self.ok("cluster", "salvage", cluster.await_well(), "--accept-loss")
        self.assertNotIn("may be lost", cluster.penstock("cluster", "status").stdout)

    def test_a_corrupt_broker_leaves_only_with_accept_loss(self):
        cluster = self.begin_with_tables(*PATIENT)
        cluster.end(*cluster.brokers)
        self.corrupt("a")
        command = [*cluster.command("a"), "--leave-cluster"]
        refused = subprocess.run(command, capture_output=True, text=True)
        self.assertEqual(refused.returncode, 78)
        self.assertRegex(refused.stderr, "the store is corrupt.*--accept-loss")
        subprocess.run([*command, "--accept-loss"], check=True, capture_output=True)
        cluster.start("b")
        self.await_problem("was dissolved: broker a left", at="b")

    def test_a_complete_log_rebuilds_the_store_if_all_are_corrupt(self):
        cluster = self.begin_with_tables(*PATIENT)
        for name in cluster.brokers:
            self.corrupt(name)
        self.run_all()
        self.verify_all()

    def test_replicas_that_are_corrupt_in_different_places_take_turns(self):
        self.begin_with_tables(*PATIENT, *SHORT_LOG)
        for name, share in (("a", 0.25), ("b", 0.58), ("c", 0.9)):
            self.corrupt(name, share)
        self.run_all()

    def test_what_no_replica_can_read_is_skipped_and_stays_reported(self):
        cluster = self.begin_with_tables(*PATIENT, *SHORT_LOG, "--backup.dir", "backups")
        for name in cluster.brokers:
            self.corrupt(name)
        self.start_worker()
        self.await_problem("tasks may be lost")
        self.ok("enqueue", "q", "t", "x", "--wait", "--timeout", "2m")
        self.assertLess(self.completed(), TASKS + 1)
        until("a load balancer finds the leader", lambda: self.http(cluster.view()["leader"], "/servingz")[0] == 200)
        self.refused(6, "the store is corrupt", "backup", "create")
        cluster.end(*cluster.brokers)
        cluster.start()
        self.await_problem("tasks may be lost")


class RollbackCase(RecoveryCase):
    def make_c_stale(self):
        """Backs etcd up at a commit that c has, and returns a later task. Only a and etcd's backup are left of it."""
        cluster = self.begin(*SHORT_LOG)
        self.lead("a")
        self.await_applied()
        cluster.end("etcd-a")
        shutil.copytree(cluster.data("etcd-a"), cluster.folder / "backup")
        cluster.end("c")
        cluster.start("etcd-a")
        task = self.enqueue()
        cluster.lose_disk("b")
        return task

    def restore_etcd(self):
        self.cluster.lose_disk("etcd-a")
        shutil.copytree(self.cluster.folder / "backup", self.cluster.data("etcd-a"))
        self.cluster.start("etcd-a")

    def await_halt(self, names="abc"):
        for name in names:
            self.await_problem("penstock cluster rebuild", at=name)

    def let_c_lead(self):
        task = self.make_c_stale()
        self.cluster.end("a")
        self.restore_etcd()
        self.cluster.start("b", "c")
        self.cluster.await_well("b", "c")
        return task


class Rollback(RollbackCase):
    def test_stale_brokers_do_not_lead_even_if_the_one_that_noticed_is_down(self):
        task = self.make_c_stale()
        self.restore_etcd()
        self.await_halt("a")
        self.cluster.start("b")
        self.await_halt("b")
        self.cluster.end("a")
        self.cluster.start("c")
        self.await_halt("c")
        for command in (["rebuild"], ["begin", "--anew"]):
            self.refused(6, "--accept-loss", "cluster", *command, at="bc")
        self.cluster.start("a")
        self.await_halt()
        self.assertIn("a is the leader", self.ok("cluster", "rebuild"))
        self.cluster.await_well()
        self.has(task)


class RollbackInDepth(RollbackCase):
    def test_a_stale_leader_that_acknowledged_nothing_is_undone(self):
        task = self.let_c_lead()
        self.cluster.start("a")
        self.await_halt()
        self.assertIn("a is the leader", self.ok("cluster", "rebuild"))
        self.cluster.await_well()
        self.lead("c")
        self.has(task)

    def test_diverged_brokers_stop_although_the_log_does_not_reach_back(self):
        task = self.let_c_lead()
        cluster = self.cluster
        self.fill()
        other = self.enqueue()
        cluster.start("a")
        self.await_halt()
        self.refused(6, "--accept-loss", "cluster", "rebuild")
        self.refused(6, "have diverged", "cluster", "rebuild", "--accept-loss")
        cluster.end("c")
        shutil.copytree(cluster.data("c"), cluster.data("d"))
        self.ok("cluster", "rebuild", "--from", "a", "--accept-loss")
        cluster.start("c")
        cluster.await_well()
        self.lead("c")
        self.has(task)
        self.assertTrue((cluster.data("c") / "cluster/quarantine/db/CURRENT").exists())
        self.assertEqual(self.offline("d", "--leave-cluster", "--ignore-etcd").returncode, 0)
        self.addCleanup(cluster.end, "d")
        self.start_standalone("d")
        self.ok("task", "get", other, at="d")

    def test_two_histories_with_the_same_epoch_are_told_apart(self):
        cluster = self.begin(*PATIENT)
        self.lead("a")
        self.await_applied()
        cluster.end()
        old = cluster.folder / "old"
        for name in ("etcd-a", "b", "c"):
            shutil.copytree(cluster.data(name), old / name)
        cluster.start()
        cluster.await_well()
        self.enqueue()
        cluster.end()
        for name in ("etcd-a", "b", "c"):
            cluster.lose_disk(name)
            (old / name).rename(cluster.data(name))
        cluster.start("etcd-a", "b", "c")
        cluster.await_well("b", "c")
        self.fill()
        cluster.start("a")
        self.await_halt()
        self.refused(6, "have diverged", "cluster", "rebuild")

    def test_brokers_with_new_disks_name_the_one_that_has_the_data(self):
        cluster = self.begin()
        self.lead("a")
        cluster.end("b")
        self.enqueue()
        cluster.end("a", "c")
        cluster.lose_disk("a", "b")
        cluster.start("a", "b")
        self.await_problem("Start c;", at="a")

    def test_an_empty_broker_cannot_begin_over_a_lost_record(self):
        task = self.make_c_stale()
        self.cluster.lose_disk("etcd-a")
        self.cluster.start()
        self.await_halt()
        self.refused(6, "penstock cluster rebuild", "cluster", "begin", at="b")
        self.ok("cluster", "rebuild", at="b")
        self.has(task)


class Leaving(RecoveryCase):
    def leave(self, name, code=0, words=""):
        left = subprocess.run([*self.cluster.command(name), "--leave-cluster"], capture_output=True, text=True)
        self.assertIn(words, left.stderr)
        self.assertEqual(left.returncode, code, left.stderr)

    def test_one_broker_leaves_with_all_commits_and_the_others_stay_out(self):
        cluster = self.begin(*PATIENT)
        self.lead("a")
        cluster.end("c")
        task = self.enqueue()
        epoch = int(cluster.view()["epoch"])
        self.leave("c", 78)
        cluster.end("a", "b")
        self.leave("c", 78, "lacks commit")
        self.assertIn("--ignore-etcd", self.offline("a", "--leave-cluster").stderr)
        self.leave("a")
        self.leave("b", 78, "broker a has already left")
        self.start_standalone("a")
        self.ok("task", "get", task, at="a")
        self.assertGreater(int(cluster.log("a").rsplit(" epoch=", 1)[1].split()[0]), epoch + 8000)
        cluster.start("b", "c")
        for name in "bc":
            self.await_problem("was dissolved: broker a left", at=name)
        for command in (["rebuild"], ["begin"], ["begin", "--anew"]):
            self.refused(6, "broker a left", "cluster", *command, at="bc")

        cluster.end("a")
        cluster.lose_disk("b", "c")
        cluster.start()
        self.await_problem("was dissolved", at="a")
        self.ok("cluster", "begin")
        self.has(task)


if __name__ == "__main__":
    unittest.main(verbosity=2)
