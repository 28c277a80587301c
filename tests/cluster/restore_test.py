#!/usr/bin/env python3
"""Complete and scheduled backups, their restore, and `penstock cluster resume`."""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import unittest
from datetime import UTC, datetime

from backups_test import BackupCase, locked
from harness.paths import BIN, ROOT
from harness.waiting import until

MAIL = ("--cluster.partitions", "mail", "--limits.memory", "4GiB")


def corrupt(file):
    with file.open("r+b") as stream:
        stream.seek(file.stat().st_size // 3)
        stream.write(b"bad!")


def verify_as_documented(cluster):
    command = re.search("penstock backup verify .*", (ROOT / "docs/operations/backups.md").read_text())[0]
    command = command.replace("penstock ", f"{BIN}/penstock --endpoint {cluster.endpoints} ")
    return subprocess.check_output(["sh", "-c", command], text=True)


class PartitionedCase(BackupCase):
    def lead(self, name):
        def are_apart():
            for partition, broker in enumerate((name, "c")):
                self.cluster.penstock("cluster", "lead", broker, "--partition", str(partition))
            return [view.get("leader") for view in self.cluster.partitions()] == [name, "c"]

        until(f"{name} and c are the leaders", are_apart)


class Partitions(PartitionedCase):
    def test_one_broker_has_everything(self):
        cluster = self.start(*MAIL)
        self.create()
        task = self.enqueue(queue="mail")  # partition 0 has no queue, and must survive too
        parts = self.create()["backups"]
        self.assertEqual([(part["broker"], part["name"]) for part in parts], [("a", parts[0]["name"])] * 2)
        self.assertIn("backup 2 on broker a is intact", verify_as_documented(cluster))
        cluster.lose_disk(*cluster.brokers)

        copy = shutil.copytree(cluster.folder / "backups-a", cluster.folder / "copy")
        for path in ("default/manifests/2", "default@1/rocksdb/meta/2", "default/rocksdb/private/2/CURRENT"):
            content = (copy / path).read_bytes()
            os.truncate(copy / path, len(content) // 2)
            self.assert_falls_back()
            (copy / path).unlink()
            self.assert_falls_back()
            (copy / path).write_bytes(content)
        shutil.rmtree(copy / "default@1")
        ran = self.restore("copy")
        self.assertRegex(ran.stderr, "partition 1: .*default@1.* created on broker a")
        self.assertEqual((ran.returncode, cluster.data("restored").exists()), (78, False))

        self.assertEqual(self.restore_into("b", "backups-a/default"), "")
        cluster.start()
        self.assertEqual(self.ok("cluster", "resume").count("b is the leader, with its data"), 2)
        self.has(task)
        self.refused(0, "no partition needs", "cluster", "resume")
        cluster.end("b")
        self.assertIn(
            "not empty", self.offline("b/partitions/1", "--restore", cluster.folder / parts[1]["path"]).stderr
        )

    def assert_falls_back(self):
        ran = self.restore("copy")
        self.assertIn("backup 2 is incomplete", ran.stderr)
        report = json.loads(ran.stdout)
        self.assertEqual([report["backup_id"], report["other_partitions"][0]["backup_id"]], [1, 1])


class InDepth(PartitionedCase):
    def test_resume_names_missing_partitions_and_better_backups(self):
        cluster = self.start(*MAIL)
        tasks = [self.enqueue(), self.enqueue(queue="mail")]
        self.create("--partition", "0")
        self.create("--partition", "1")
        self.lead("b")
        self.enqueue()
        self.create("--partition", "0", "--folder", "later")
        cluster.lose_disk(*cluster.brokers, *cluster.members)
        self.assertIn("partition 1 was skipped", self.restore_into("a", "backups-a/default"))
        cluster.start()
        self.refused(6, "partition 1 was not restored", "cluster", "resume")
        for command in (["resume"], ["begin"], ["begin", "--anew", "--accept-loss", "--partition", "1"]):
            self.refused(6, "broker c has backup 1 in backups-c/default@1", "cluster", *command)
        cluster.end("a")
        shutil.rmtree(cluster.data("a/partitions/1"))
        self.restore_into("a/partitions/1", "backups-c/default@1")
        cluster.start()
        self.refused(6, "broker b has backup 1 in backups-b/later", "cluster", "resume")
        self.ok("cluster", "resume", "--accept-loss")
        self.has(*tasks)

    def test_begin_does_not_start_a_skipped_partition_empty(self):
        cluster = self.start(*MAIL)
        self.enqueue()
        self.create("--partition", "0")
        cluster.lose_disk(*cluster.brokers, *cluster.members)
        self.restore_into("a", "backups-a/default")
        cluster.start()
        for command in (["resume"], ["begin"], ["begin", "--if-needed"]):
            self.refused(6, "partition 1 was not restored", "cluster", *command)

    def test_a_backup_of_one_partition_leaves_the_last_complete_one(self):
        self.start(*MAIL)
        self.create()
        self.create("--partition", "0", "--keep", "1")
        self.assertEqual(self.restore_into("restored", "backups-a/default", "--backup", "1"), "")

    def test_logs_are_replayed_in_every_partition(self):
        cluster = self.start(*MAIL)
        self.create()
        tasks = [self.enqueue(), self.enqueue(queue="mail")]
        self.create("--folder", "waits-for-the-replicas")
        cluster.end(*cluster.brokers)
        lost = cluster.data("a").rename(cluster.data("lost"))
        cluster.lose_disk("b", "c")
        self.restore_into("a", "backups-a/default", "--logs", lost / "db")
        cluster.start()
        self.ok("cluster", "resume")
        self.has(*tasks)

    def test_a_failed_backup_leaves_the_last_complete_one(self):
        cluster = self.start(*MAIL)
        self.create()
        marker = cluster.folder / "backups-a/default@1/BACKUPS"
        hidden = marker.rename(cluster.folder / "hidden")
        self.refused(6, "partition 1", "backup", "create", "--keep", "1")
        hidden.rename(marker)
        self.assertEqual(self.restore_into("restored", "backups-a/default", "--backup", "1"), "")

    def test_the_recovery_of_one_partition_is_backed_up(self):
        cluster = self.start(*MAIL)
        self.create()
        self.enqueue(queue="mail")
        self.create()
        cluster.end(*cluster.brokers)
        for name in cluster.brokers:
            shutil.rmtree(cluster.data(f"{name}/partitions/1"))
        self.restore_into("a/partitions/1", "backups-a/default@1", "--backup", "1")
        cluster.start()
        self.ok("cluster", "resume", "--accept-loss")
        until(
            "a third backup is complete",
            lambda: len(list(cluster.folder.glob("backups-?/default/manifests/*[0-9]"))) > 2,
        )
        self.lead("b")
        self.create("--keep", "1")
        self.assertEqual([len(self.listed("--partition", number)) for number in "01"], [1, 1])

    def test_the_schedule_survives_a_failover(self):
        cluster = self.start(*MAIL, "--backup.every", "1s", "--backup.keep", "2")
        cluster.end("a")

        def manifests():
            return set(cluster.folder.glob("backups-[bc]/default/manifests/*[0-9]"))

        before = manifests()
        first = until("another broker creates a backup", lambda: manifests() - before)
        until("a later backup follows", lambda: manifests() - before - first)


class RecoveryCase(BackupCase):
    def purge_after_a_backup(self):
        """The task and the time are between a good backup and a backup of the purged queue."""
        self.create()
        self.task = self.enqueue()
        self.before_purge = datetime.now(UTC).isoformat()
        self.ok("queue", "purge", "q", "--yes")
        self.create()

    def await_backup(self, directory, number):
        until(f"backup {number} is created", (self.cluster.folder / directory / f"default/manifests/{number}").exists)

    def abandoned_ids(self):
        return [int(number) for number in re.findall(r"(?m)^ *(\d+) .* abandoned ", self.ok("backup", "list"))]

    def refusal(self, *arguments):
        ran = self.restore(*arguments)
        self.assertEqual(ran.returncode, 78, ran.stdout)
        self.assertIn("rolled back", ran.stderr)
        return re.search(r"--until (\d+)", ran.stderr)[1]

    def assert_waiting(self):
        self.assertIn(self.task, self.ok("task", "list", "--queue", "q", "--state", "available", "-o", "name"))


class Recovery(RecoveryCase):
    def setUp(self):
        self.backups = self.make("--backup.dir", "backups", "--backup.keep-logs", "1h", brokers=1).folder / "backups"
        self.start_standalone("a")
        self.purge_after_a_backup()
        self.cluster.end("a")
        self.purged = self.cluster.data("a").rename(self.cluster.data("purged"))

    def recover(self):
        ran = self.offline("a", "--restore", self.backups / "default", "--until", self.before_purge, "-o", "json")
        self.assertEqual(ran.returncode, 0, ran.stderr)
        return str(json.loads(ran.stdout)["commit"]["sequence"])

    def restart_from_backup(self, *options):
        self.cluster.end("a")
        self.restored("backups", *options)
        self.cluster.lose_disk("a")
        self.cluster.data("restored").rename(self.cluster.data("a"))
        self.start_standalone("a")

    def test_the_recovered_state_is_backed_up_and_the_abandoned_one_expires_first(self):
        self.recover()
        self.start_standalone("a")
        self.await_backup("backups", 3)
        self.assertEqual(self.abandoned_ids(), [2])
        self.create("--keep", "3")
        self.assertEqual([number for _, number in self.listed()], [1, 3, 4])
        self.restart_from_backup()
        self.assert_waiting()

    def test_a_loss_before_the_first_new_backup_does_not_bring_back_the_abandoned_state(self):
        recovered = self.recover()
        with locked(self.backups / "default"):
            self.start_standalone("a")
            later = self.enqueue()
            until("the status reports it", lambda: "the last backup failed" in self.cluster.penstock("status").stdout)
            self.cluster.end("a")
        now = datetime.now(UTC).isoformat()
        for options in ((), ("--until", "latest"), ("--until", now), ("--logs", self.purged / "db")):
            self.assertEqual(self.refusal("backups", *options), recovered, options)
        self.assertIn("add --backup 2.", self.restore("backups", "--logs", self.purged / "db").stderr)
        self.assertRegex(self.restore("backups", "--until", "9999").stderr, f"--until {recovered}$")
        self.assertEqual(self.restored("backups", "--until", recovered), recovered)
        self.assertGreater(int(self.restored("backups", "--backup", "2")), int(recovered))
        self.restart_from_backup("--logs", self.cluster.data("a/db"))
        self.assert_waiting()
        self.has(later)

    def test_a_restore_that_no_broker_runs_on_abandons_nothing(self):
        newest = self.restored("backups")
        for options in (("--until", self.before_purge), ("--backup", "1")):
            self.assertLess(int(self.restored("backups", *options)), int(newest))
            self.assertEqual(self.restored("backups"), newest)

    def return_to_the_original(self):
        """Backups 3 and 4 are those of the discarded recovery, and 5 and 6 follow the return."""
        self.recover()
        self.start_standalone("a")
        self.await_backup("backups", 3)
        for _ in range(20):
            self.enqueue()
        self.create()
        self.cluster.lose_disk("a")
        self.purged.rename(self.cluster.data("a"))
        self.start_standalone("a")
        self.await_backup("backups", 5)
        self.task = self.enqueue()
        self.create()

    def test_a_discarded_recovery_is_restored_only_by_its_id(self):
        self.return_to_the_original()
        discarded = self.restored("backups", "--backup", "3")
        self.assertIn(json.loads(self.restore("backups", "--until", discarded).stdout)["backup_id"], (1, 2))
        for number in (5, 6):
            (self.backups / f"default/manifests/{number}").unlink()
        self.assertIn("backup 4 has commits that its broker has abandoned", self.restore("backups").stderr)

    def test_a_return_to_the_original_directory_makes_its_history_the_latest(self):
        self.return_to_the_original()
        self.assertEqual(self.abandoned_ids(), [3, 4])
        epoch = int(self.create("--keep", "5")["epoch"])
        self.assertEqual([number for _, number in self.listed()], [1, 2, 5, 6, 7])
        self.assertLessEqual(max(int(log.name.split("-")[0]) for log in self.backups.glob("default/log/*")), epoch)
        self.restart_from_backup()
        self.has(self.task)

    def test_the_schedule_starts_anew_after_a_restore_and_a_repair(self):
        schedule = ("--backup.every", "24h", "--backup.keep", "1")
        self.restore_into("a", "backups/default")
        self.start_standalone("a", *schedule)
        self.await_backup("backups", 3)
        self.cluster.end("a", how=signal.SIGTERM)
        self.cluster.data("a").rename(self.cluster.data("damaged"))
        self.assertEqual(self.offline("damaged", "--repair", "--to", self.cluster.data("a")).returncode, 0)
        self.start_standalone("a", *schedule)
        self.await_backup("backups", 4)
        self.assertEqual([number for _, number in self.listed()], [1, 2, 3, 4])


class Drill(RecoveryCase):
    def test_the_original_wins_over_copies_that_ran_with_its_backup_dir(self):
        cluster = self.make("--backup.dir", "backups", "--backup.keep-logs", "1h", brokers=2)
        backups = cluster.folder / "backups/default"
        mark = backups / "ABANDONED"

        def is_marked():
            manifest = max(backups.glob("manifests/*[0-9]")).read_text()
            with contextlib.suppress(FileNotFoundError):
                return any(backups.glob("FORK.*[0-9]")) and mark.read_text() in manifest

        self.start_standalone("a")
        self.purge_after_a_backup()
        for number in (3, 5):
            self.restore_into("b", "backups/default", "--until", self.before_purge)
            # The brokers take turns, so that the copy never finds the set locked.
            cluster.send("a", signal.SIGSTOP)
            self.start_standalone("b")
            self.await_backup("backups", number)
            self.ok("backup", "verify", str(number), at="b")
            cluster.send("b", signal.SIGSTOP)
            with locked(backups):
                cluster.send("a", signal.SIGCONT)
                until(
                    "the original finds the set locked",
                    lambda: "backup failed" in cluster.penstock("status", at="a").stdout,
                )
                until("it marks the copy's backup", is_marked)
                shutil.copytree(backups, cluster.folder / f"snapshot-{number}/default")
            cluster.send("b", signal.SIGCONT)
            self.assertIn("its broker has abandoned", self.restore(f"snapshot-{number}").stderr)
            self.await_backup("backups", number + 1)
            cluster.send("a", signal.SIGSTOP)
            until("the copy marks the original's backup", is_marked)
            cluster.lose_disk("b")
            cluster.send("a", signal.SIGCONT)
            until("the original removes the marks", lambda: not any(backups.glob("FORK.*[0-9]")) and not mark.exists())
            self.ok("backup", "verify", str(number + 1), at="a")
        task = self.enqueue(at="a")
        cluster.end("a")
        self.assertEqual(json.loads(self.restore("backups").stdout)["backup_id"], 6)
        self.restored("backups", "--logs", cluster.data("a/db"))
        cluster.lose_disk("a")
        cluster.data("restored").rename(cluster.data("a"))
        self.start_standalone("a")
        self.has(task)


class ClusterRecovery(RecoveryCase):
    def test_every_broker_learns_that_its_backups_are_abandoned(self):
        cluster = self.start()
        self.task = self.enqueue()
        self.create()
        self.lead("b")
        self.ok("queue", "purge", "q", "--yes")
        self.create()
        cluster.lose_disk(*cluster.brokers)
        self.restore_into("a", "backups-a/default")
        cluster.start()
        self.ok("cluster", "resume", "--accept-loss")
        self.await_backup("backups-a", 2)
        until("b marks its backup", (cluster.folder / "backups-b/default/ABANDONED").exists)
        self.refusal("backups-b")
        self.assert_waiting()
        self.create("--keep", "3")
        self.assertEqual(self.listed(), [("a", 1), ("a", 2), ("a", 3)])

    def test_the_schedule_starts_anew_after_a_rebuild_and_after_leaving(self):
        cluster = self.start("--backup.every", "24h")

        def manifests():
            return set(cluster.folder.glob("backups-?/default/manifests/*[0-9]"))

        self.create()
        before = manifests()
        cluster.lose_disk(*cluster.members)
        cluster.start(*cluster.members)
        until("the cluster is rebuilt", lambda: cluster.penstock("cluster", "rebuild").returncode == 0)
        until("a backup follows the rebuild", lambda: manifests() - before)
        self.lead("a")
        self.create()
        cluster.end(*cluster.brokers)
        before = manifests()
        self.assertEqual(self.offline("a", "--leave-cluster", "--ignore-etcd").returncode, 0)
        self.start_standalone("a")
        until("the standalone broker creates a backup", lambda: manifests() - before)


class Standalone(BackupCase):
    def setUp(self):
        self.backups = self.make("--backup.dir", "backups", brokers=1).folder / "backups"

    def test_the_schedule_reports_failures_and_rotates_backups(self):
        self.backups.touch()
        self.start_standalone("a", "--backup.every", "1s", "--backup.keep", "1")
        until("the status reports it", lambda: "the last backup failed" in self.cluster.penstock("status").stdout)
        self.backups.unlink()
        until("the first backup is replaced", lambda: (listed := self.listed()) and listed[0][1] > 1)
        self.cluster.end("a", how=signal.SIGTERM)
        self.assertEqual(len(list(self.backups.glob("default/manifests/*"))), 1)

    def test_an_unfinished_backup_does_not_displace_a_complete_one(self):
        self.start_standalone("a")
        self.create()
        self.create()
        (self.backups / "default/manifests/2").unlink()
        self.create("--keep", "2")
        self.assertIn(("", 1), self.listed())
        self.create("--keep", "2")
        self.assertEqual(self.listed(), [("", 3), ("", 4)])

    def test_a_read_only_backup_is_restored(self):
        self.start_standalone("a")
        task = self.enqueue()
        self.create()
        self.cluster.lose_disk("a")
        subprocess.run(["chmod", "-R", "a-w", self.backups], check=True)
        self.addCleanup(subprocess.run, ["chmod", "-R", "u+w", self.backups], check=True)
        limited = ["setpriv", "--bounding-set=-dac_override"] if os.getuid() == 0 else []
        command = [*limited, BIN / "penstock-broker", "--restore", "backups/default", "--data-dir", "a"]
        ran = subprocess.run(command, cwd=self.cluster.folder, capture_output=True, text=True, check=True)
        self.assertIn("is read-only", ran.stderr)
        self.start_standalone("a")
        self.has(task)

    def test_a_corrupt_shared_file_is_copied_again(self):
        self.start_standalone("a")
        task = self.enqueue()
        self.ok("storage", "compact", "--wait")  # writes the tables that later backups share
        self.create()
        shared = max(self.backups.glob("default/rocksdb/shared_checksum/*.sst"))
        content = shared.read_bytes()
        corrupt(shared)
        self.create()
        self.assertEqual(shared.read_bytes(), content)
        self.ok("backup", "verify", "1")
        self.assertEqual(list(self.backups.glob("default/CORRUPT.*")), [])

        os.truncate(shared, len(content) // 2)
        self.cluster.penstock("backup", "create")  # may only replace the file, and ask for a retry
        self.assertEqual(shared.read_bytes(), content)
        self.create()
        shared.unlink()
        self.create()
        self.assertIn("is intact", verify_as_documented(self.cluster))
        self.cluster.lose_disk("a")
        self.restored("backups")
        self.cluster.data("restored").rename(self.cluster.data("a"))
        self.start_standalone("a")
        # The restored broker repeats the compaction, and reopens its store for it.
        until("the task is there", lambda: self.cluster.penstock("task", "get", task).returncode == 0)

    def test_the_schedule_replaces_a_corrupt_backup(self):
        self.start_standalone("a")
        self.create()
        corrupt(self.backups / "default/rocksdb/private/1/CURRENT")
        self.refused(1, "is corrupt", "backup", "verify", "1")
        self.cluster.end("a")
        self.start_standalone("a", "--backup.every", "24h")
        until("another backup is created", lambda: ("", 2) in self.listed())

    def test_suspicious_directories_get_a_warning(self):
        self.backups.touch()
        for directory, pattern in (
            ("~/x", "not expanded"),
            ("${X}", "not expanded"),
            (self.backups, "not a directory"),
            (self.cluster.data("a/backups"), "inside data_dir"),
            (self.cluster.data("a-backups"), "^$"),
            ("./with:colon", "^$"),
        ):
            ran = self.offline("a", "--check-config", f"--backup.dir={directory}")
            self.assertEqual(ran.returncode, 0, ran.stderr)
            self.assertRegex("".join(re.findall("warning: backup.dir.*", ran.stderr)), pattern)

    def test_invalid_options_are_rejected(self):
        for option, words in (
            ("--backup.dir=s3://bucket", "disaster-recovery.md"),
            ("--backup.dir=offsite:penstock", "disaster-recovery.md"),
            ("--backup.every=1h", "backup.dir"),
        ):
            ran = self.offline("a", "--check-config", option)
            self.assertEqual(ran.returncode, 78)
            self.assertIn(words, ran.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
