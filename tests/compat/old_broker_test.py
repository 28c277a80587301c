#!/usr/bin/python3
"""The CLI, the worker and the relay refuse the broker of the previous release, alone and in a cluster."""

import json
import os
import signal
import sqlite3
import subprocess
import tempfile
from contextlib import closing
from pathlib import Path

from harness.broker import Refused
from harness.messages import child
from harness.old_build import PREVIOUS_RELEASE, old_programs
from harness.old_release import MixedCluster
from harness.paths import BIN
from harness.task_case import TaskCase
from harness.tiers import main
from harness.waiting import LIMIT, until

REFUSAL = "upgrade the broker first"
EXIT_PRECONDITION = 6


def run(*command: str | Path, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=LIMIT, check=False)


class Standalone(TaskCase):
    def setUp(self) -> None:
        self.files = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.on_disk("--backup.dir", str(self.files / "backups"), programs=old_programs(PREVIOUS_RELEASE))
        self.endpoint = f"127.0.0.1:{self.b.grpc_port}"
        self.task = self.start(child())

    def cli(self, line: str) -> subprocess.CompletedProcess[str]:
        return run(BIN / "penstock", f"--endpoint={self.endpoint}", *line.split(), stdin="x\n")

    def configure_program(self, **config: object) -> Path:
        path = self.files / "config.yaml"
        path.write_text(json.dumps({"broker": self.endpoint, **config}))
        return path

    def assert_nothing_changed(self) -> None:
        self.assertEqual((self.state(self.task), self.count("enqueuedTotal")), ("available", 1))
        self.assertEqual(self.call("ListWorkers"), {})

    def test_only_the_commands_of_an_upgrade_work(self) -> None:
        for line in (
            "enqueue q c",
            "enqueue q c --stdin-lines",
            f"enqueue q c --spool {self.files}/spool",
            f"task wait {self.task}",
            f"task cancel {self.task}",
            "queue purge q --yes",
            "status",
        ):
            with self.subTest(line):
                refused = self.cli(line)
                self.assertEqual(refused.returncode, EXIT_PRECONDITION, refused.stderr)
                self.assertIn(REFUSAL, refused.stderr)
        self.assert_nothing_changed()
        for line in ("backup create", "backup list", "backup verify 1"):
            self.assertEqual(self.cli(line).returncode, 0, line)
        self.assertNotIn("STATUS", self.cli("backup list").stdout, "this broker does not know it")

    def test_the_demo_prints_a_plain_error(self) -> None:
        (self.files / "a.xml").write_text("<testsuite/>")
        refused = run(BIN / "report_demo", "--broker", self.endpoint, "--out", self.files, self.files / "a.xml")
        self.assertRegex(refused.stderr, f"{REFUSAL}, and in a cluster all brokers\n$")

    def test_the_worker_exits(self) -> None:
        config = self.configure_program(queues=["q"], handlers=[{"type": "c", "command": ["true"]}])
        refused = run(BIN / "penstock-worker", "--config", config)
        self.assertEqual(refused.returncode, os.EX_TEMPFAIL)
        self.assertIn(REFUSAL, refused.stderr)
        self.assert_nothing_changed()

    def test_the_relay_leaves_its_source_alone(self) -> None:
        if not (BIN / "penstock-relay").exists():
            self.skipTest("needs penstock-relay")
        database = self.enterContext(closing(sqlite3.connect(self.files / "outbox.db")))
        database.executescript(run(BIN / "penstock-relay", "schema", "sqlite").stdout)
        with database:
            database.execute("INSERT INTO penstock_outbox (queue, type, payload) VALUES ('q', 'c', '{}')")
        config = self.configure_program(sources=[{"name": "shop", "sqlite": {"path": str(self.files / "outbox.db")}}])
        log = self.files / "relay.log"
        with (
            log.open("w") as file,
            subprocess.Popen([BIN / "penstock-relay", "--config", config], stderr=file) as relay,
        ):
            try:
                until("the source is down", lambda: "source is down" in log.read_text())
            finally:
                relay.terminate()
        self.assertRegex(log.read_text(), f"source is down.*{REFUSAL}")
        self.assertEqual(database.execute("SELECT count(*) FROM penstock_outbox").fetchone(), (1,))
        self.assert_nothing_changed()


class Cluster(MixedCluster):
    def protocol(self, name: str) -> int:
        self.use(name)

        def ask() -> int | None:
            try:
                return int(self.b.grpc("GetProtocol", {})["protocol"])
            except Refused as error:
                self.assertEqual(error.code, "unavailable")
                return None

        return int(until(f"{name} knows its leaders", ask))

    def leader(self, partition: int) -> str:
        return str(self.cluster.await_well(partition=partition))

    def test_new_rules_wait_for_the_last_broker(self) -> None:
        self.begin_mixed()
        cluster = self.cluster
        self.assertEqual(self.protocol("c"), 1)
        refused = cluster.penstock("enqueue", "q", "c", at="c")
        self.assertEqual(refused.returncode, EXIT_PRECONDITION)
        self.assertIn(REFUSAL, refused.stderr)

        self.upgrade("b")
        self.lead("a", "a")
        self.ok("cluster", "lead", "c", "--partition", "0")
        until("c hands back", lambda: "not upgraded yet to=a partition=0" in cluster.log("c"))
        until("a leads again", lambda: self.leader(0) == "a")
        self.assertEqual(self.protocol("b"), 1)

        cluster.end("a", how=signal.SIGTERM)
        cluster.await_well("b", "c")
        self.assertEqual(self.protocol("b"), 2)
        task = self.enqueue(at="bc")

        cluster.setup["programs"] = str(old_programs(PREVIOUS_RELEASE))
        cluster.start("a")
        cluster.await_well()
        self.use("b")
        handover = self.refused("failed_precondition", self.call, "HandOverCluster", broker="a", partition=0)
        self.assertIn("upgrade it first", handover)
        self.assertEqual(self.protocol("b"), 2)
        self.upgrade("a")
        self.has(task)

        self.use("a")
        cluster.end("b", "c")
        self.assertEqual(self.b.grpc("GetProtocol", {}), {"protocol": 2}, "it needs no leader")


if __name__ == "__main__":
    main()
