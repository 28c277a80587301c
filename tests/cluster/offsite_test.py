#!/usr/bin/env python3
"""penstock-offsite and docs/operations/disaster-recovery.md. `offsite_test.py Benchmark` times a recovery."""

import os
import re
import shlex
import shutil
import signal
import subprocess
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

from backups_test import locked
from harness.paths import BIN, ROOT
from harness.seaweedfs import seaweedfs
from harness.waiting import until
from restore_test import MAIL, PartitionedCase, corrupt

RUNBOOK = (ROOT / "docs/operations/disaster-recovery.md").read_text()


class OffsiteCase(PartitionedCase):
    def process_options(self, **variables):
        folder = self.cluster.folder
        environment = {
            "PATH": f"{folder}/bin:{ROOT}/deploy/helm/penstock/files:{BIN}:{os.environ['PATH']}",
            "HOME": str(folder),
            "TMPDIR": str(folder),
            "RCLONE_CONFIG": str(folder / "rclone.conf"),
            "AWS_EC2_METADATA_DISABLED": "true",
            "PENSTOCK_OFFSITE_KEEP": "2",
        }
        return {"env": environment | variables, "cwd": folder, "text": True, "start_new_session": True}

    def shell(self, command, code=0, **variables):
        ran = subprocess.run(
            shlex.split(command), capture_output=True, check=False, **self.process_options(**variables)
        )
        self.assertEqual(ran.returncode, code, ran.stdout + ran.stderr)
        return ran.stderr if code else ran.stdout

    def copies(self):
        return self.shell("penstock-offsite list offsite:").split()

    def start_s3(self):
        folder = self.cluster.folder
        server = seaweedfs(folder / "s3", self.cluster.port("i", 0), "my-bucket", "ACCESS_KEY", "SECRET_KEY")
        endpoint = self.enterContext(server)
        config = re.search("```ini\n(.*?)```", RUNBOOK, re.DOTALL)[1]
        config = config.replace("provider = AWS", f"provider = SeaweedFS\nendpoint = {endpoint}")
        self.assertIn(endpoint, config)
        (folder / "rclone.conf").write_text(config.replace("OBSCURED_PASSWORD", self.shell("rclone obscure secret")))
        self.assertIn("AccessDenied", self.shell("rclone mkdir --retries 1 storage:another-bucket", code=1))

    def destroy_site(self):
        self.cluster.lose_disk(*self.cluster.brokers, *self.cluster.members)
        for directory in self.cluster.folder.glob("backups-*"):
            shutil.rmtree(directory)

    def follow_runbook(self):
        restore, _, resume = re.findall(r"^\$ (.*)", RUNBOOK, re.MULTILINE)
        self.shell(restore[restore.index("penstock-offsite") :].replace("/var/lib/penstock", "b"))
        for name in (*self.cluster.members, *self.cluster.brokers):
            self.cluster.launch(name)
        self.ok(*resume.partition(" --endpoint")[0].split()[1:])


class Directory(OffsiteCase):
    PUSH = "penstock-offsite push backups offsite:"

    def setUp(self):
        options = ("--backup.dir", "backups", "--backup.offsite-max-age", "1h", "--backup.keep-logs", "1h")
        self.folder = self.make(*options, brokers=1).folder
        (self.folder / "rclone.conf").write_text(f"[offsite]\ntype = alias\nremote = {self.folder}/remote\n")
        self.start_standalone("a")

    def before_next(self, operation, action):
        """Runs a shell command once, before the next such operation of rclone."""
        wrapper = self.folder / "bin/rclone"
        wrapper.parent.mkdir(exist_ok=True)
        (self.folder / "armed").touch()
        hook = f'if [ "$1" = {operation} ] && [ -e armed ]; then rm armed; {action}; fi'
        wrapper.write_text(f'#!/bin/sh\n{hook}\nexec {shutil.which("rclone")} "$@"\n')
        wrapper.chmod(0o755)

    def await_stale(self, value):
        until(f"the metric is {value}", lambda: self.metric("a", "penstock_backup_offsite_stale") == value)

    def test_the_last_good_copy_survives(self):
        first = self.create()["name"]
        self.await_stale(1)
        self.shell(self.PUSH)
        self.await_stale(0)

        self.create()
        self.before_next("copyto", "exit 1")
        self.shell(self.PUSH, code=1, PENSTOCK_OFFSITE_KEEP="1")
        self.assertEqual(self.copies(), [first])

        self.create()
        task = self.enqueue()
        self.before_next("copy", f"penstock --endpoint {self.cluster.endpoints} backup create --keep 1")
        self.shell(self.PUSH, PENSTOCK_OFFSITE_KEEP="1")
        (copy,) = (self.folder / "remote").iterdir()

        (self.folder / "backups/.offsite").write_text("time=1\n")
        self.await_stale(1)
        self.assertIn("off-site copy is older than 1h", self.cluster.penstock("status").stdout)

        self.cluster.lose_disk("a")
        shutil.rmtree(self.folder / "backups")
        self.start_standalone("a")
        self.create()
        self.assertIn("another installation", self.shell(self.PUSH, code=1))
        self.cluster.lose_disk("a")
        self.shell("penstock-offsite restore offsite: --data-dir a")
        self.start_standalone("a")
        self.has(task)

        self.assertIn("not empty", self.shell("penstock-offsite pull offsite: backups", code=1))
        next(copy.rglob("CURRENT")).unlink()
        self.assertIn("CURRENT is missing", self.shell("penstock-offsite pull offsite: pulled", code=1))

    def test_a_broker_without_backups_has_nothing_to_push(self):
        self.assertFalse((self.folder / "backups").exists())
        self.shell(self.PUSH)
        self.assertIn("not a directory", self.shell("penstock-offsite push missing/backups offsite:", code=1))

    def test_a_push_fails_if_only_other_sets_have_backups(self):
        self.create()
        self.shell(self.PUSH)
        self.await_stale(0)
        self.create("--folder", "other")
        shutil.rmtree(self.folder / "backups/default")
        shutil.rmtree(self.folder / "remote")
        self.assertIn("has no copy", self.shell(self.PUSH, code=1))
        self.await_stale(1)

    def test_another_password_is_rejected(self):
        self.create()
        saved, other = (self.shell(f"rclone obscure {word}").strip() for word in ("saved", "other"))
        for number, (path, names) in enumerate((("", "standard"), ("site/a", "standard"), ("", "off"))):
            with self.subTest(path=path, names=names):
                config = f"type = crypt\nremote = {self.folder}/remote-{number}\nfilename_encryption = {names}"
                (self.folder / "rclone.conf").write_text(f"[offsite]\n{config}\npassword = {saved}\n")
                self.shell(self.PUSH + path)
                self.assertIn("cannot decrypt", self.shell(self.PUSH + path, code=1, RCLONE_CRYPT_PASSWORD=other))

    def test_an_abandoned_copy_is_neither_fresh_nor_restored_and_is_deleted_first(self):
        task = self.enqueue()
        good = self.create()["name"]
        self.shell(self.PUSH)
        self.ok("queue", "purge", "q", "--yes")
        purged = self.create()["name"]
        self.shell(self.PUSH)
        self.cluster.lose_disk("a")
        self.restore_into("a", "backups/default", "--backup", "1")
        with locked(self.folder / "backups/default"):
            self.start_standalone("a")
            until(
                "the copy does not count", lambda: "no backup has an off-site" in self.cluster.penstock("status").stdout
            )
            self.assertIn("rolled back", self.shell(self.PUSH, code=1))
        self.assertIn("rolled back", self.shell("penstock-offsite restore offsite: --data-dir b", code=1))
        self.shell("penstock-offsite pull offsite: pulled", PENSTOCK_OFFSITE_BACKUP=purged)

        recovered = self.create()["name"]
        self.shell(self.PUSH)
        self.assertEqual(self.copies(), [good, recovered])
        self.await_stale(0)
        self.cluster.lose_disk("a")
        self.shell("penstock-offsite restore offsite: --data-dir a")
        self.start_standalone("a")
        self.has(task)

    def test_the_erasure_steps_leave_no_copy(self):
        task = self.ok("enqueue", "q", "t", "PLANTED-MARKER", "-o", "name").strip()

        def holders():
            files = [file for place in ("backups", "remote") for file in (self.folder / place).rglob("*")]
            marked = [file for file in files if file.is_file() and b"PLANTED-MARKER" in file.read_bytes()]
            return {file.relative_to(self.folder).parts[0] for file in marked}

        self.create()
        self.shell(self.PUSH)
        self.assertEqual(holders(), {"backups", "remote"})
        self.ok("task", "delete", task)
        self.ok("storage", "compact", "--wait", "--delete-archived-logs")
        self.create("--keep", "1")
        self.shell(self.PUSH, PENSTOCK_OFFSITE_KEEP="1")
        self.assertEqual((holders(), len(self.copies())), (set(), 1))

    def test_a_corrupt_backup_is_neither_fresh_nor_pushed(self):
        self.create()
        corrupt(self.folder / "backups/default/rocksdb/private/1/CURRENT")
        self.refused(1, "is corrupt", "backup", "verify", "1")
        self.assertIn("is corrupt", self.shell(self.PUSH, code=1))
        until("no backup counts", lambda: self.metric("a", "penstock_backup_age_seconds") is None)
        name = self.create()["name"]
        self.shell(self.PUSH)
        self.assertEqual(self.copies(), [name])

    def test_a_failed_restore_tells_how_to_choose_another_copy(self):
        self.create()
        self.shell(self.PUSH)
        corrupt(next((self.folder / "remote").rglob("CURRENT")))
        self.assertIn("PENSTOCK_OFFSITE_BACKUP", self.shell("penstock-offsite restore offsite: --data-dir b", code=78))
        self.assertIn("CURRENT: FAILED", self.shell("penstock-offsite pull offsite: pulled", code=1))

    def test_a_restore_explains_that_copies_have_no_logs(self):
        self.create()
        self.shell(self.PUSH)
        self.assertIn("omit --until", self.shell("penstock-offsite restore offsite: --data-dir b --until 99", code=78))
        self.shell("penstock-offsite pull offsite: pulled")
        self.assertIn("mean pulled/default?", self.shell("penstock-broker --restore pulled --data-dir b", code=78))

    def test_a_site_restored_from_an_older_copy_supersedes_an_abandoned_one(self):
        first = self.create()["name"]
        self.shell(self.PUSH)
        created, epoch, rest = first.split("-", 2)
        remote = self.folder / "remote"
        shutil.copytree(remote / first, remote / f"{created}-{int(epoch) + 100_000}-{rest}")
        self.cluster.lose_disk("a")
        shutil.rmtree(self.folder / "backups")
        self.shell("penstock-offsite restore offsite: --data-dir a", PENSTOCK_OFFSITE_BACKUP=first)
        self.start_standalone("a")
        second = self.create()["name"]
        self.shell(self.PUSH)
        self.assertEqual(self.copies()[-1], second)

    def test_a_site_that_another_has_replaced_is_told_to_copy_elsewhere(self):
        self.create()
        self.shell(self.PUSH)
        self.cluster.end("a")
        self.cluster.data("a").rename(self.cluster.data("original"))
        self.shell("penstock-offsite restore offsite: --data-dir a")
        self.start_standalone("a", "--backup.dir", "replacement")
        self.create()
        self.shell("penstock-offsite push replacement offsite:")
        copies = self.copies()
        self.assertIn(f"already has a newer backup: {copies[-1]}", self.shell(self.PUSH))

        self.cluster.lose_disk("a")
        self.cluster.data("original").rename(self.cluster.data("a"))
        self.start_standalone("a")
        self.create()
        self.assertRegex(self.shell(self.PUSH, code=1), rf"later commits \({copies[-1]}\).*copy to another path")
        self.assertEqual(self.copies(), copies)
        self.shell(self.PUSH + "another/path")


class S3(OffsiteCase):
    def produce(self, tasks, stop):
        while not stop.is_set():
            for queue in ("q", "mail"):
                payload = "confidential" + os.urandom(2000).hex()
                tasks.append(self.ok("enqueue", queue, "t", payload, "-o", "name", "--timeout", "2m").strip())

    def interrupt_push(self, broker, files):
        command = ["penstock-offsite", "push", f"backups-{broker}", "offsite:"]
        options = self.process_options(RCLONE_LOG_LEVEL="INFO", RCLONE_TRANSFERS="1")
        with subprocess.Popen(command, stderr=subprocess.PIPE, **options) as push:
            copied = (line for line in push.stderr if "Copied" in line)
            for _ in range(files):
                next(copied)
            os.killpg(push.pid, signal.SIGKILL)

    def test_a_lost_site_is_restored_after_interrupted_copies(self):
        cluster = self.start(*MAIL)
        self.start_s3()
        tasks, stop = [], threading.Event()
        with ThreadPoolExecutor() as pool:
            load = pool.submit(self.produce, tasks, stop)
            try:
                until("both queues have tasks", lambda: len(tasks) > 2)
                for leader, files in (("a", 1), ("b", 9), ("b", 5)):
                    self.lead(leader)
                    saved = list(tasks)
                    backup = self.create("--keep", "1")["backups"][0]
                    for directory in cluster.folder.glob("backups-*"):
                        self.shell(f"penstock-offsite push {directory} offsite:")
                    self.assertEqual(self.copies()[-1], backup["name"])
                    self.interrupt_push(self.create("--keep", "1")["backups"][0]["broker"], files)
            finally:
                stop.set()
            load.result()
        until("c knows of the copy", lambda: "penstock_backup_offsite_age_seconds" in self.http("c", "/metrics")[1])
        for remote, is_readable in (("offsite:", True), ("storage:my-bucket", False)):
            content = subprocess.check_output(["rclone", "cat", remote], errors="replace", **self.process_options())
            self.assertEqual("confidential" in content, is_readable)
        self.assertIn(
            "encryption password",
            self.shell(
                "penstock-offsite pull offsite: pulled",
                code=1,
                RCLONE_CRYPT_PASSWORD=self.shell("rclone obscure wrong").strip(),
            ),
        )

        self.destroy_site()
        self.follow_runbook()
        self.has(*saved)
        self.assertNotIn(self.enqueue(), tasks)
        cluster.await_well()
        self.lead("a")
        backup = self.create()["backups"][0]
        self.shell(f"penstock-offsite push backups-{backup['broker']} offsite:")
        self.assertEqual(self.copies()[1:], [backup["name"]])


class BucketKey(OffsiteCase):
    def test_a_key_for_one_bucket_copies_prunes_and_restores(self):
        self.make("--backup.dir", "backups", brokers=1)
        self.start_standalone("a")
        self.start_s3()
        push = "penstock-offsite push backups offsite:"
        for _ in range(2):
            task = self.enqueue()
            name = self.create()["name"]
            self.shell(push, PENSTOCK_OFFSITE_KEEP="1")
            files = self.shell("rclone lsf --recursive --files-only offsite:").split()
            self.assertEqual({file.partition("/")[0] for file in files}, {name})
        other = self.shell("rclone obscure other").strip()
        self.assertIn("cannot decrypt", self.shell(push, code=1, RCLONE_CRYPT_PASSWORD=other))
        self.cluster.lose_disk("a")
        self.shell("penstock-offsite restore offsite: --data-dir a")
        self.start_standalone("a")
        self.has(task)


class Benchmark(OffsiteCase):
    def test_a_million_tasks(self):
        cluster = self.begin("--backup.dir", "backups-all")
        self.start_s3()
        self.ok("bench", "fill", "--tasks", "1000000", "--batch", "100")
        size = int(self.create()["bytes"])
        self.shell("penstock-offsite push backups-all offsite:")
        self.destroy_site()
        start = time.monotonic()
        self.follow_runbook()
        self.enqueue()
        serving = time.monotonic() - start
        cluster.await_well()
        print(f"{size / 1e6:.0f} MB: serving after {serving:.1f} s, replicated after {time.monotonic() - start:.1f} s")
        self.assertIn('"1000000"', self.ok("queue", "get", "penstock-bench", "-o", "json"))


if __name__ == "__main__":
    unittest.main(verbosity=2, defaultTest=["Directory", "S3", "BucketKey"])
