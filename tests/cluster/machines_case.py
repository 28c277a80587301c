"""Runs the commands of docs/operations/cluster-machines.md against test hosts. With PENSTOCK_KEEP set, the
logs are kept."""

import itertools
import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness.paths import ROOT
from harness.waiting import until
from hosts import Hosts
from steady_load import SteadyLoad, broken_promises

PAGE = (ROOT / "docs/operations/cluster-machines.md").read_text()
PORTS = {7420: "api", 7423: "api", 7422: "cluster", 2379: "cluster", 2380: "cluster"}


def commands(heading):
    section = PAGE.split(f"# {heading}\n")[1].split("\n#")[0]
    return re.search(r"(?s)```sh\n(.*?)```", section)[1].splitlines()


class MachinesCase(unittest.TestCase):
    def setUp(self):
        self.folder = Path(tempfile.mkdtemp(prefix="penstock_machines_"))
        if "PENSTOCK_KEEP" not in os.environ:
            self.addCleanup(shutil.rmtree, self.folder)
        (self.folder / "deploy").symlink_to(ROOT / "deploy")
        self.files = self.folder / "penstock-machines"
        self.hosts = Hosts(self.folder)
        self.addCleanup(self.hosts.close)
        self.addresses = {}
        self.queues = (f"steady{number}" for number in itertools.count())
        self.load = None

    # --- commands ---

    def shell(self, command):
        script = "\n".join([*commands("Connect"), command])
        environment = self.hosts.environment | {"PYTHONDONTWRITEBYTECODE": "1"}
        return subprocess.run(["sh", "-ec", script], cwd=self.folder, env=environment, capture_output=True, text=True)

    def ok(self, command):
        result = self.shell(command)
        print(f"$ {command}\n{result.stdout}", end="", flush=True)
        self.assertEqual(result.returncode, 0, f"{command}: {result.stderr}")
        return result.stdout

    def eventually(self, command, accept=lambda result: result.returncode == 0):
        results = []

        def attempt():
            results.append(self.shell(command))
            return accept(results[-1])

        try:
            until(f"'{command}' has the expected result", attempt)
        finally:
            print(f"$ {command}\n{results[-1].stdout}{results[-1].stderr}", end="", flush=True)

    def follow(self, heading, skip=0):
        for command in commands(heading)[skip:]:
            # deploy/cluster has to succeed at once. The CLI does not wait for the brokers to notice a change.
            (self.eventually if command.startswith("penstock ") else self.ok)(command)

    def refused(self, arguments, reason):
        """The command never succeeds, and changes no file. Its reason may differ until the cluster has settled."""

        def has_reason(result):
            self.assertEqual(result.returncode, 1, result.stdout + result.stderr)
            return reason in result.stderr

        before = self.contents()
        self.eventually(f"deploy/cluster {arguments} --timeout 0", has_reason)
        self.assertEqual(self.contents(), before)

    def contents(self):
        return {file: file.read_bytes() for file in self.files.glob("*/*.*")}

    # --- the cluster ---

    def provision(self, **addresses):
        self.addresses |= addresses
        for address in addresses.values():
            self.hosts.create(address)

    def configure(self):
        self.ok(commands("Create a cluster")[0])

    def create(self):
        self.provision(a="10.0.0.1", b="10.0.0.2", c="10.0.0.3")
        self.follow("Create a cluster", skip=int(self.files.exists()))

    def create_with_release(self, commit):
        """Uses the configure command and the install script of that release."""
        git = ["git", "-c", "safe.directory=*", "-C", ROOT, "archive", "--prefix=release/", commit, "deploy"]
        archive = subprocess.run(git, capture_output=True)
        if archive.returncode != 0:
            self.skipTest(f"needs the commit {commit}")
        subprocess.run(["tar", "-x", "-C", self.folder], input=archive.stdout, check=True)
        self.ok("release/" + commands("Create a cluster")[0])
        self.provision(a="10.0.0.1", b="10.0.0.2", c="10.0.0.3")
        for name, address in self.addresses.items():
            self.hosts.run(address, self.files / name / "install")
        self.follow("Create a cluster", skip=2)

    @property
    def endpoints(self):
        return ",".join(f"{address}:7420" for address in self.addresses.values())

    def restart_clients(self):
        """Starts a producer and a worker with the current files and addresses, then checks the previous ones."""
        queue = next(self.queues)
        files = shutil.copytree(self.files / "client", self.folder / queue)
        load = SteadyLoad(self, files / "ca.pem", files / "client.pem", files / "client.key", queue_name=queue)
        self.addCleanup(load.close)
        if self.load:
            self.assert_nothing_lost()
        self.load = load

    # --- assertions ---

    def assert_nothing_lost(self):
        self.load.await_flow()
        self.assertEqual(broken_promises(self.load.finish()), [])
        self.load = None

    def assert_members(self):
        members = json.loads(self.ok("deploy/cluster etcdctl member list -w json"))["members"]
        self.assertCountEqual(
            [(member.get("name"), member["peerURLs"], "isLearner" in member) for member in members],
            [(name, [f"https://{address}:2380"], False) for name, address in self.addresses.items()],
        )
        brokers = json.loads(self.shell("penstock cluster status -o json").stdout)["brokers"]
        self.assertCountEqual([broker["endpoint"] for broker in brokers], self.endpoints.split(","))
        for address in self.addresses.values():
            config = (self.folder / address / "etc/penstock/broker.yaml").read_text()
            self.assertCountEqual(re.findall(r"([\d.]+):2379", config), self.addresses.values())

    def assert_survives_without(self, name):
        self.hosts.kill(self.addresses[name])
        self.load.await_flow()
        self.hosts.start(self.addresses[name])
        self.ok(f"deploy/cluster verify {name}")

    def handshake(self, name, port, files):
        """Connects from the host itself, because the web port listens on loopback only."""
        identity = files / ("client/client" if PORTS[port] == "api" else f"{name}/cluster")
        target = f"{'127.0.0.1' if port == 7423 else self.addresses[name]}:{port}"
        command = ["openssl", "s_client", "-tls1_2", "-alpn", "h2,http/1.1", "-connect", target]
        command += ["-cert", f"{identity}.pem", "-key", f"{identity}.key"]
        return self.hosts.run(self.addresses[name], *command, check=False)

    def keep_files(self):
        return shutil.copytree(self.files, tempfile.mkdtemp(dir=self.folder), dirs_exist_ok=True)

    def assert_new_certificates(self, old_files, *names):
        for name, (port, leaf) in itertools.product(names or self.addresses, PORTS.items()):
            for file in (f"{name}/{leaf}.pem", f"{name}/{leaf}.key"):
                self.assertNotEqual((self.files / file).read_text(), Path(old_files, file).read_text())

            def is_presented(name=name, port=port, leaf=leaf):
                result = self.handshake(name, port, self.files)
                return result.returncode == 0 and (self.files / name / f"{leaf}.pem").read_text() in result.stdout

            if port == 7423:  # it reloads on its own schedule, and deploy/cluster cannot reach it
                until(f"the web port of {name} has the new certificate", is_presented)
            self.assertTrue(is_presented(), f"port {port} of {name}")
