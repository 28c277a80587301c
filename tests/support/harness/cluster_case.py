"""What tests of real clusters share. With PENSTOCK_KEEP set, the folders with the logs stay."""

import os
import shutil
import subprocess
import tempfile
import unittest
import urllib.error
import urllib.request
from pathlib import Path

from harness.paths import BIN
from harness.waiting import until
from local_cluster import HTTP, LocalCluster

# A busy test machine is no reason for a takeover. Killed leaders are replaced as soon as ever.
PATIENT = ["--cluster.failover-after", "30s"]
SMALL = ["--disk.ballast", "0", "--disk.watermark", "1MiB"]


class ClusterCase(unittest.TestCase):
    def make(self, *options, brokers=3, members=1):
        folder = Path(tempfile.mkdtemp(prefix="penstock_cluster_"))
        if "PENSTOCK_KEEP" not in os.environ:
            self.addCleanup(shutil.rmtree, folder)
        LocalCluster.create(folder, BIN, brokers=brokers, members=members, options=[*SMALL, *options])
        self.cluster = LocalCluster(folder)
        self.addCleanup(self.cluster.end)
        return self.cluster

    def begin(self, *options, **sizes):
        cluster = self.make(*options, **sizes)
        cluster.start()
        cluster.begin()
        return cluster

    def ok(self, *arguments, at=""):
        ran = self.cluster.penstock(*arguments, at=at)
        self.assertEqual(ran.returncode, 0, f"{arguments}: {ran.stdout}{ran.stderr}")
        return ran.stdout

    def refused(self, code, words, *arguments, at=""):
        ran = self.cluster.penstock(*arguments, at=at)
        self.assertIn(words, ran.stderr)
        self.assertEqual(ran.returncode, code, ran.stderr)

    def enqueue(self, at="", queue="q"):
        return self.ok("enqueue", queue, "t", "x", "-o", "name", "--timeout", "2m", at=at).strip()

    def has(self, *tasks):
        self.ok("task", "get", *tasks)

    def await_problem(self, words, at=""):
        until(
            f"a problem says '{words}'", lambda: any(words in one for one in self.cluster.view(at).get("problems", []))
        )

    def await_etcd(self, *names):
        """Waits until these brokers, or all, have read the metadata of every partition. They listen before that."""

        def states():
            views = [view for name in names or self.cluster.brokers for view in self.cluster.partitions(name)]
            return {view.get("data", {}).get("state") for view in views}

        until("etcd has responded", lambda: states().isdisjoint({None, "STATE_UNSPECIFIED"}))

    def others(self, *names):
        return [name for name in self.cluster.brokers if name not in names]

    def http(self, name, path):
        try:
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                f"http://{self.cluster.address(name, HTTP)}{path}"
            ) as response:
                return response.status, response.read().decode()
        except urllib.error.HTTPError as error:
            with error:
                return error.code, error.read().decode()

    def standalone(self, name):
        """The broker's command without its cluster."""
        command = self.cluster.command(name)
        at = command.index("--cluster.etcd")
        return command[:at] + command[at + 2 :]

    def start_standalone(self, name, *options):
        self.cluster.launch(name, [*self.standalone(name), *options])
        self.cluster.await_start(name)

    def offline(self, name, *arguments):
        command = [BIN / "penstock-broker", "--data-dir", self.cluster.data(name), *arguments]
        return subprocess.run(command, capture_output=True, text=True)
