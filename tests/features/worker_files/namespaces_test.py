#!/usr/bin/python3
"""The caller, the broker and the worker each run in a mount namespace that hides the others' directories."""

import json
import os
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path
from typing import Any

from harness.launcher import BrokerProcess
from harness.paths import BIN, BUILD, ROOT
from harness.tiers import main
from harness.waiting import LIMIT, until

PLUGIN = {"plugin": str(BUILD / "lib/penstock/plugins/penstock-report.so")}
FAILURE = f'<testcase name="fails"><failure>{"frame " * 1000}</failure></testcase>'


class Namespaces(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(dir="/var/tmp")))
        for role in ("caller", "broker", "worker"):
            (self.root / role / "tmp").mkdir(parents=True)
        options = [f"--{port}.address=127.0.0.1:0" for port in ("grpc", "http", "web")]
        options += ["--data-dir=data", "--disk.watermark=0", "--disk.ballast=0", "--log.level=info"]
        self.broker = BrokerProcess(*options, log=self.root / "broker.log", prefix=self.inside("broker"))
        self.addCleanup(self.broker.stop)
        self.endpoint = f"127.0.0.1:{self.broker.grpc_port}"

    def inside(self, role: str, setup: str = ":") -> list[str]:
        """A command prefix. The role's directory takes the place of the root, and is the working directory."""
        script = f'mount --no-mtab --bind "$0/{role}" "$0"; cd "$0"; export TMPDIR="$0/tmp"; {setup}; exec "$@"'
        return ["unshare", "--mount", "sh", "-ec", script, str(self.root)]

    def start_worker(self, handler: dict[str, Any], setup: str = ":") -> subprocess.Popen[bytes]:
        config = {"broker": self.endpoint, "queues": ["reports"], "handlers": [handler], "drain_grace": "0s"}
        (self.root / "worker/worker.yaml").write_text(json.dumps(config))
        command = [*self.inside("worker", setup), str(BIN / "penstock-worker"), "--config", "worker.yaml"]
        with (self.root / "worker.log").open("w") as log:
            worker = self.enterContext(subprocess.Popen(command, stderr=log))
        self.addCleanup(worker.terminate)
        return worker

    def call(self, program: str, *arguments: str) -> str:
        command = [*self.inside("caller"), str(BIN / program), "--broker", self.endpoint, *arguments]
        run = subprocess.run(command, capture_output=True, text=True, timeout=LIMIT, check=False)
        self.assertEqual(run.returncode, 0, run)
        return run.stdout

    def test_the_demo_needs_no_shared_directory(self) -> None:
        caller = self.root / "caller"
        shutil.copy(ROOT / "tests/testdata/junit/surefire.xml", caller)
        (caller / "large.xml").write_text(f'<testsuite name="s">{FAILURE * 400}</testsuite>')
        worker = self.start_worker(PLUGIN)
        self.assertIn("3 of 3 reports", self.call("report_demo", "--out", "reports", "surefire.xml", "large.xml"))

        pages = {page.name: page.read_text() for page in (caller / "reports").iterdir()}
        self.assertEqual(pages.keys(), {"surefire.html", "large.html", "The-whole-run.html"})
        self.assertIn("refusesNegative", pages["surefire.html"])
        self.assertIn("406 tests in", pages["The-whole-run.html"])
        self.assertGreater(len(pages["large.html"]), 2 << 20)
        for process, own in ((worker, "worker.yaml"), (self.broker, "data")):
            self.assertEqual(set(os.listdir(f"/proc/{process.pid}/root{self.root}")), {"tmp", own})
        self.assertEqual(os.listdir(self.root / "worker/tmp"), [])

    def test_files_stay_out_of_memory_and_are_removed_after_a_crash(self) -> None:
        disk = self.root / "worker/disk"
        disk.mkdir()
        # /var/tmp becomes the test's own directory, which hides the root.
        setup = (
            "mkdir -p disk/memory; mount --no-mtab --bind disk /var/tmp; "
            "mount --no-mtab -t tmpfs tmpfs /var/tmp/memory; export TMPDIR=/var/tmp/memory"
        )
        script = 'touch "$PENSTOCK_OUTPUT_DIR/started"; exec tail -f /dev/null'
        worker = self.start_worker({"type": "t", "command": ["sh", "-c", script]}, setup)
        (self.root / "caller/a").write_text("secret")
        self.call("penstock", "enqueue", "reports", "t", "--attach", "a")
        until(lambda: list(disk.glob("*/output/started")))
        worker.kill()
        worker.wait()
        self.assertEqual([file.read_text() for file in disk.glob("*/input/a")], ["secret"])
        self.start_worker(PLUGIN, setup)
        until(lambda: os.listdir(disk) == ["memory"])

    def test_without_a_disk_files_work_and_the_worker_warns(self) -> None:
        setup = "mount --no-mtab -t tmpfs tmpfs /var/tmp; export TMPDIR=/var/tmp"
        self.start_worker({"type": "t", "command": ["sh", "-c", 'cat "$PENSTOCK_INPUT_DIR/a"']}, setup)
        (self.root / "caller/a").write_text("content")
        self.assertEqual(self.call("penstock", "enqueue", "reports", "t", "--attach", "a", "--wait").strip(), "content")
        self.assertIn("task files will use memory", (self.root / "worker.log").read_text())


if __name__ == "__main__":
    main()
