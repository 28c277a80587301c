#!/usr/bin/env python3
"""Backups and point-in-time recovery across failovers, store copies and replaced disks."""

import contextlib
import fcntl
import json
import os
import re
import shutil
import signal
import unittest

from harness.cluster_case import PATIENT, ClusterCase
from harness.waiting import until


@contextlib.contextmanager
def locked(backup_set):
    """Keeps brokers from creating a backup."""
    with (backup_set / "LOCK.penstock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


class BackupCase(ClusterCase):
    def start(self, *options, shared=False):
        cluster = self.make(*PATIENT, "--backup.keep-logs", "24h", "--cluster.keep-log", "256KiB", *options)
        command = cluster.command

        def with_backups(name):
            directory = "backups" if shared else f"backups-{name}"
            return [*command(name), *(["--backup.dir", directory] if name in cluster.brokers else [])]

        cluster.command = with_backups
        cluster.start()
        cluster.begin()
        self.lead("a")
        return cluster

    def lead(self, name):
        until(f"{name} leads", lambda: self.cluster.penstock("cluster", "lead", name).returncode == 0)
        self.enqueue()

    def create(self, *options):
        return json.loads(self.ok("backup", "create", "-o", "json", *options))

    def listed(self, *options, at=""):
        backups = json.loads(self.ok("backup", "list", "-o", "json", *options, at=at))["items"]
        return [(backup.get("broker"), backup["backup_id"]) for backup in backups]

    def corrupt_findings(self):
        findings = json.loads(self.cluster.penstock("status", "-o", "json").stdout).get("findings", [])
        return [finding for finding in findings if finding["code"] == "backup-corrupt"]

    def corrupt_ids(self):
        backups = json.loads(self.ok("backup", "list", "-o", "json"))["items"]
        return [backup["backup_id"] for backup in backups if backup.get("corrupt")]

    def commit(self):
        """Enqueues a task, and returns a commit that a later one follows."""
        self.enqueue()
        sequence = self.cluster.view()["commit_sequence"]
        self.enqueue()
        return sequence

    def metric(self, name, metric):
        found = re.search(rf"^{metric} (\S+)", self.http(name, "/metrics")[1], re.MULTILINE)
        return found and float(found[1])

    def restore(self, directory, *options):
        shutil.rmtree(self.cluster.data("restored"), ignore_errors=True)
        return self.offline(
            "restored", "--restore", self.cluster.folder / directory / "default", "-o", "json", *options
        )

    def restore_into(self, name, backups, *options):
        ran = self.offline(name, "--restore", self.cluster.folder / backups, *options)
        self.assertEqual(ran.returncode, 0, ran.stderr)
        return ran.stderr

    def restored(self, *arguments):
        ran = self.restore(*arguments)
        self.assertEqual(ran.returncode, 0, ran.stdout + ran.stderr)
        return str(json.loads(ran.stdout)["commit"]["sequence"])

    def commit_after(self, earlier):
        return until("the status shows a later commit", lambda: int(now := self.commit()) > int(earlier) + 8 and now)


class OwnDirectories(BackupCase):
    def test_a_corrupt_backup_stays_a_problem_until_it_verifies_or_is_deleted(self):
        cluster = self.start()
        self.create()
        file = cluster.folder / "backups-a/default/rocksdb/private/1/CURRENT"
        intact = file.read_bytes()
        file.write_bytes(intact.lower())
        self.refused(1, "is corrupt", "backup", "verify", "1")
        self.lead("b")
        cluster.end("a", how=signal.SIGTERM)
        cluster.start("a")
        until("the list marks the backup", lambda: self.corrupt_ids() == [1])
        self.assertRegex(self.ok("backup", "list"), r"(?m)^ *1 .* corrupt ")
        (finding,) = until("another leader reports it", self.corrupt_findings)
        self.assertEqual((finding["severity"], finding["subject"]), ("SEVERITY_PROBLEM", "default"))

        file.write_bytes(intact)
        self.ok("backup", "verify", "1")
        self.assertEqual(self.corrupt_ids(), [])
        until("the problem ends", lambda: not self.corrupt_findings())

        file.unlink()  # now the backup's metadata does not load
        self.refused(1, "is corrupt", "backup", "verify", "1")
        self.assertEqual(self.corrupt_ids(), [1])
        (finding,) = until("the problem returns", self.corrupt_findings)
        self.ok(*finding["command"].split()[1:], "--yes")
        self.assertEqual(self.listed(), [])
        until("the problem ends with the backup", lambda: not self.corrupt_findings())

    def test_kept_logs_survive_a_store_copy_and_then_expire(self):
        cluster = self.start()
        archived = self.commit_after(self.create()["commit_sequence"])
        cluster.end("a", how=signal.SIGTERM)
        cluster.start("a")
        self.lead("a")
        live = self.commit_after(archived)
        cluster.end("a", how=signal.SIGTERM)
        for _ in range(8):
            self.ok("enqueue", "q", "t", os.urandom(60_000).hex(), "--timeout", "2m")
        missed = self.commit()
        cluster.start("a")
        until("a fetches a copy", lambda: "copy of the" in cluster.log("a"))
        self.lead("a")

        logs = ("--logs", cluster.data("a") / "db")
        for moment in (archived, live):
            self.assertEqual(self.restored("backups-a", *logs, "--until", moment), moment)
        for moment in (missed, "latest"):
            self.assertIn("The logs have a gap from commit", self.restore("backups-a", *logs, "--until", moment).stderr)
        self.assertEqual(self.restored("backups-a", "--logs", cluster.data("b") / "db", "--until", missed), missed)

        self.assertEqual(self.create()["backup_id"], 2)
        self.assertGreater(int(self.restored("backups-a")), int(missed))
        retained = cluster.data("a") / "retained-logs"
        expired, *young = sorted(retained.iterdir())
        cluster.end("a")
        os.utime(expired, (0, 0))
        cluster.start("a")
        until("the old log is deleted", lambda: not expired.exists())
        self.assertEqual(self.restored("backups-a", "--until", live), live)
        self.assertEqual(sorted(retained.iterdir()), young)

    def test_keep_counts_the_backups_of_all_brokers_that_respond(self):
        cluster = self.start()
        self.create()
        self.create()
        self.lead("b")
        self.ok("cluster", "drain", "a")
        self.create("--keep", "2")
        self.assertEqual(self.listed(), [("a", 2), ("b", 1)])

        cluster.end("a")
        self.create("--keep", "1")
        cluster.start("a")
        until("a has kept its backup", lambda: self.listed() == [("a", 2), ("b", 2)])
        self.lead("c")
        (cluster.folder / "backups-b/default/manifests/2").unlink()
        self.create("--keep", "2")
        self.assertEqual(self.listed(), [("a", 2), ("b", 2), ("c", 1)], "an unfinished backup displaces none")
        self.create("--keep", "1")
        self.assertEqual(self.listed(), [("c", 2)])
        self.assertEqual(list(cluster.folder.glob("backups-[ab]/default/log/*")), [])

    def test_any_broker_reaches_the_backups_of_all(self):
        cluster = self.start()
        self.assertEqual(self.create().get("broker"), "a")
        self.create()
        self.lead("b")
        until("b knows the age of a's backup", lambda: self.metric("b", "penstock_backup_age_seconds"))
        self.create()
        for name in cluster.brokers:
            self.assertEqual(self.listed(at=name), [("a", 1), ("a", 2), ("b", 1)])
        self.assertEqual(self.listed("--on", "b"), [("b", 1)])
        self.refused(3, "no broker z", "backup", "list", "--on", "z")
        self.refused(3, "backup 9 not found", "backup", "verify", "9")
        self.assertEqual(re.findall(r"on broker (\w)", self.ok("backup", "verify", "1", at="c")), ["a", "b"])
        self.refused(2, "brokers a and b each have a backup 1", "backup", "delete", "1", "--yes")
        self.ok("backup", "delete", "2", "--yes", at="b")

        cluster.lose_disk("a")
        self.refused(0, "the list may be incomplete: broker a", "backup", "list")
        self.refused(6, "cannot determine which brokers", "backup", "delete", "1", "--yes")
        self.ok("backup", "delete", "1", "--on", "b", "--yes", at="c")
        cluster.start("a")
        self.lead("a")
        self.create()
        cluster.end(*cluster.members, "b")
        until("c lists them without etcd", lambda: self.listed(at="c") == [("a", 1), ("a", 2)])


class InDepth(BackupCase):
    def test_a_shared_directory_outlives_the_cluster(self):
        cluster = self.start(shared=True)
        moment = self.commit_after(self.create()["commit_sequence"])
        self.lead("b")
        self.create()
        self.assertEqual([number for _, number in self.listed(at="c")], [1, 2])
        self.assertEqual(self.restored("backups", "--until", moment), moment)
        self.ok("backup", "delete", "1", "--yes")

        cluster.lose_disk(*cluster.brokers, *cluster.members)
        self.assertEqual(self.offline("a", "--restore", cluster.folder / "backups/default").returncode, 0)
        cluster.start()
        cluster.begin()
        self.lead("c")
        self.assertEqual(self.create()["backup_id"], 3)

        # A new cluster with the same configuration must not rotate these backups away.
        cluster.lose_disk(*cluster.brokers, *cluster.members)
        cluster.start()
        cluster.begin()
        for name in cluster.brokers:
            self.await_problem(f"broker {name}: cannot create backups: backups/default contains the backups of another")
        self.refused(6, "another broker's data", "backup", "create", "--keep", "1")

    def test_the_status_names_an_unusable_directory_in_any_role(self):
        cluster = self.start()
        (cluster.folder / "backups-a").touch()
        (cluster.folder / "backups-c/default/photos").mkdir(parents=True)
        self.await_problem("broker a: cannot create backups: cannot write to backups-a")
        self.await_problem("broker c: cannot create backups: backups-c/default is not a backup directory")
        self.assertEqual(cluster.penstock("status").stdout.count("cannot create backups"), 2)
        self.refused(6, "Not a directory", "backup", "create")
        (cluster.folder / "backups-a").unlink()
        shutil.rmtree(cluster.folder / "backups-c")
        until("the problems are gone", lambda: "cannot create backups" not in str(cluster.view()))
        self.lead("b")
        self.assertEqual(self.metric("a", "penstock_backup_failed"), 1)
        until(
            "a later backup ends a's alert",
            lambda: self.create("--keep", "1") and self.metric("a", "penstock_backup_failed") == 0,
        )

    def test_a_directory_without_a_lineage_gets_one_from_its_owner(self):
        cluster = self.start(shared=True)
        self.create()
        cluster.end("a")
        file = cluster.folder / "backups/default/BACKUPS"
        file.write_text(re.sub("lineage=.*\n", "", file.read_text()))
        cluster.start("a")
        until("a records the lineage", lambda: "lineage=" in file.read_text())
        self.lead("b")
        self.assertEqual(self.create()["backup_id"], 2)


class Corruption(BackupCase):
    def setUp(self):
        self.make("--backup.dir", "backups", brokers=1)
        self.start_standalone("a")
        for _ in range(4):
            self.ok("enqueue", "q", "t", os.urandom(30_000).hex())

    def assert_backup_fails(self, pattern):
        file = max((self.cluster.data("a") / "db").glob(pattern), key=lambda path: path.stat().st_size)
        with file.open("r+b") as stream:
            stream.seek(file.stat().st_size // 3)
            stream.write(b"corrupt!")
        self.refused(1, "copied from a corrupt store", "backup", "create")
        self.assertEqual(self.listed(), [])
        self.assertIsNone(self.metric("a", "penstock_backup_age_seconds"))

    def test_a_corrupt_table_fails_the_backup(self):
        # This writes the tables, and leaves no compaction that could meet the corruption before the backup does.
        self.ok("storage", "compact", "--wait")
        self.assert_backup_fails("*.sst")
        until("a scrub confirms it", lambda: self.metric("a", "penstock_scrub_damaged_files"))

    def test_a_corrupt_log_fails_the_backup(self):
        self.assert_backup_fails("*.log")

    def test_a_backup_without_its_last_commit_is_not_restored(self):
        sequence = self.create()["commit_sequence"]
        meta = self.cluster.folder / "backups/default/rocksdb/meta/1"
        noted, later = (f"sequence={number}\n".encode().hex().upper() for number in (sequence, 9999))
        meta.write_text(meta.read_text().replace(noted, later))
        self.assertIn("should contain commit 9999", self.restore("backups").stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
