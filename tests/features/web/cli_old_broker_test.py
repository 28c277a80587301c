#!/usr/bin/python3
"""The CLI fails instead of letting a released broker ignore a unique key, a dry run or a storage limit."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from harness.launcher import BrokerProcess
from harness.old_build import FORMAT_5_RELEASE, old_programs
from harness.paths import BIN
from harness.tiers import main
from harness.waiting import LIMIT


class OldBroker(unittest.TestCase):
    def setUp(self) -> None:
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        options = [f"--{port}.address=127.0.0.1:0" for port in ("grpc", "http", "web")]
        options += [f"--data-dir={directory}/data", "--disk.ballast=0"]
        self.broker = BrokerProcess(*options, log=directory / "log", programs=old_programs(FORMAT_5_RELEASE))
        self.addCleanup(self.broker.stop)

    def cli(self, line: str) -> subprocess.CompletedProcess[str]:
        command = [str(BIN / "penstock"), f"--endpoint=127.0.0.1:{self.broker.grpc_port}", *line.split()]
        return subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)

    def test_new_options_fail_and_delete_nothing(self) -> None:
        task = self.cli("enqueue q t --unique-key other").stdout.strip()
        by_key = ("task get", "task delete", "task list", "task list --newest", "bulk delete --yes", "dead purge --yes")
        for line in (
            *(f"{command} -q q --unique-key order-1" for command in by_key),
            f"task delete {task} --dry-run",
            "bulk delete -q q --dead-letter-source mail --yes",
            "bulk delete -q q --all-states --yes",
            "queue delete q --force --yes --dry-run",
            "queue create a --max-stored-bytes 1MiB",
            "queue create b --max-retention 1h",
        ):
            with self.subTest(line):
                run = self.cli(line)
                self.assertNotEqual(run.returncode, 0)
                self.assertRegex(run.stderr, "upgrade|up-to-date|completed")
        self.assertEqual(self.cli(f"task delete {task}").stdout, f"task {task} deleted\n")


if __name__ == "__main__":
    main()
