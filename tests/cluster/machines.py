"""Three machines on this one: network namespaces on a bridge, with the files of deploy/cluster configure.

Each member of etcd has a namespace of its own, so that brokers can be cut from each other and still reach it.
"""

import os
import subprocess
import sys

from harness.paths import BIN
from harness.waiting import until
from local_cluster import NAMES, LocalCluster
from machine_files import write_machines

CLIENTS = "clients"
NOBODY = "02:00:00:00:00:ff"
SKIPPED = 77


def enter_own_network():
    """Starts this program anew in a network of its own, whose processes all end with it."""
    if os.environ.get("PENSTOCK_OWN_NETWORK"):
        return
    unshare = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc", *(["-r"] if os.geteuid() else [])]
    tried = subprocess.run(
        [*unshare, "ip", "link", "add", "name", "va", "type", "veth"], capture_output=True, text=True
    )
    if tried.returncode != 0:
        print(f"skipped: this machine makes no network namespaces: {tried.stderr}")
        sys.exit(SKIPPED)
    os.environ["PENSTOCK_OWN_NETWORK"] = "1"
    os.execvp("unshare", [*unshare, sys.executable, *sys.argv])


def run(*command):
    subprocess.run(command, check=True)


class Machines(LocalCluster):
    """REQUIRES: enter_own_network came before. This program stands where the clients are."""

    def __init__(self, folder, options=(), members=3):
        LocalCluster.create(folder, BIN, port=7420, members=members, options=options)
        super().__init__(folder)
        self.holders = {}
        self.cuts = []
        self.handovers_given_up = 0
        run("ip", "link", "add", "name", "bridge", "type", "bridge")
        self.bring_up(CLIENTS, "bridge")
        for name in self.brokers + self.members:
            self.add_machine(name)
        self.files = self.folder / "machines"
        brokers = {name: self.host(name) for name in self.brokers}
        write_machines(self.files, brokers, {name: self.host(f"etcd-{name}") for name in self.brokers}, ".")
        self.tls = [str(self.files / "client" / name) for name in ("ca.pem", "client.pem", "client.key")]

    def add_machine(self, name):
        holder = self.holders[name] = subprocess.Popen(["unshare", "--net", "--uts", "sleep", "infinity"]).pid
        until("it has its namespaces", lambda: os.readlink(f"/proc/{holder}/exe").endswith("sleep"))
        run("ip", "link", "add", "name", f"to-{name}", "type", "veth", "peer", "name", "wire", "netns", str(holder))
        run("ip", "link", "set", f"to-{name}", "master", "bridge", "up")
        run(*self.on(name), "hostname", name)
        self.bring_up(name, "wire")

    def bring_up(self, name, device):
        run(*self.on(name), "ip", "address", "add", f"{self.host(name)}/24", "dev", device)
        for one in ("lo", device):
            run(*self.on(name), "ip", "link", "set", "dev", one, "up")

    def on(self, name):
        return [] if name == CLIENTS else ["nsenter", "--net", "--uts", "--target", str(self.holders[name])]

    def host(self, name):
        return "10.7.0.100" if name == CLIENTS else f"10.7.0.{1 + NAMES.index(name[-1]) + 10 * (name in self.members)}"

    def address(self, name, offset=0):
        return f"{self.host(name)}:{7420 + offset}"

    def client_options(self):
        return [word for pair in zip(("--tls-ca", "--tls-cert", "--tls-key"), self.tls, strict=True) for word in pair]

    def command(self, name):
        own = self.files / name[-1]
        there = [*self.on(name), "env", "-C", str(own)]
        if name in self.members:
            settings = (own / "etcd.env").read_text().split()
            return [*there, *settings, f"ETCD_DATA_DIR={self.data(name)}", self.setup["etcd"]]
        broker = [f"{self.setup['programs']}/penstock-broker", "--config", "broker.yaml"]
        return [*there, *broker, "--data-dir", str(self.data(name)), *self.setup["options"]]

    def hand_over(self, name):
        which = ["--partition", "0"] if "--cluster.partitions" in self.setup["options"] else []

        def handed_over():
            done = self.penstock("cluster", "lead", *which, at=name).returncode == 0
            self.handovers_given_up += not done
            return done

        # A handover is given up when etcd pauses just then, and an operator would ask again.
        until(f"{name} has handed over", handed_over)

    def cut(self, senders, receivers):
        """What they send to each other vanishes without a word, in this direction."""
        for sender in senders:
            for receiver in set(receivers) - {sender}:
                self.cuts.append((sender, receiver))
                self.neighbour(sender, receiver, "replace", "lladdr", NOBODY, "nud", "permanent")

    def heal(self):
        for sender, receiver in set(self.cuts):
            self.neighbour(sender, receiver, "delete")
        self.cuts.clear()

    def neighbour(self, sender, receiver, action, *rest):
        device = "bridge" if sender == CLIENTS else "wire"
        run(*self.on(sender), "ip", "neighbour", action, self.host(receiver), "dev", device, *rest)
