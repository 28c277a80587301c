#!/usr/bin/env python3
"""The faults of faults.py and the loads of rates.py, for a quorum queue on three nodes of RabbitMQ.

It needs Go, and Debian's rabbitmq-server. All settings are the defaults, but for pause_minority, which RabbitMQ's
manual advises for three nodes.
"""

import argparse
import json
import shutil
import subprocess
import tempfile
from collections import Counter, defaultdict
from pathlib import Path

from cluster_paths import ROOT

from faults import Faults, print_gaps
from local_cluster import until
from machines import Machines, enter_own_network
from steady_load import SteadyLoad, now

PROGRAMS = "/usr/lib/rabbitmq/bin"
LOAD = ROOT / "build/rabbitmq_load"


class Nodes(Machines):
    def __init__(self, folder):
        super().__init__(folder, members=0)
        peers = [f"cluster_formation.classic_config.nodes.{i + 1} = {self.node(n)}" for i, n in enumerate(self.brokers)]
        settings = ["loopback_users = none", "cluster_partition_handling = pause_minority", "log.console = true"]
        settings += ["cluster_formation.peer_discovery_backend = classic_config", *peers]
        (folder / "rabbitmq.conf").write_text("\n".join(settings) + "\n")
        (folder / ".erlang.cookie").write_text("PENSTOCK")
        (folder / ".erlang.cookie").chmod(0o400)

    def node(self, name):
        return f"rabbit@{self.host(name)}"

    def address(self, name, offset=0):
        return f"{self.host(name)}:5672"

    def program(self, name, program, *arguments):
        settings = {
            "HOME": self.folder,
            "RUNNING_UNDER_SYSTEMD": "true",  # its script then becomes the server
            "RABBITMQ_NODENAME": self.node(name),
            "RABBITMQ_USE_LONGNAME": "true",
            "RABBITMQ_CONFIG_FILE": self.folder / "rabbitmq.conf",
            "RABBITMQ_ENABLED_PLUGINS_FILE": self.folder / "plugins",
            "RABBITMQ_MNESIA_BASE": self.data(name),
            "RABBITMQ_LOG_BASE": self.data(name),
        }
        return [*self.on(name), "env", *(f"{k}={v}" for k, v in settings.items()), f"{PROGRAMS}/{program}", *arguments]

    def command(self, name):
        return self.program(name, "rabbitmq-server")

    def await_start(self, name):
        until(f"{name} runs", lambda: "startup complete" in self.log(name).rsplit("--- start\n", 1)[-1], 300)

    def ask(self, name, *command):
        return subprocess.run(self.program(name, *command), capture_output=True, text=True, timeout=200)

    def await_well(self):
        def leader():
            ran = self.ask("a", "rabbitmq-queues", "quorum_status", "steady", "--formatter", "json")
            rows = [dict(row) for row in json.loads(ran.stdout)] if ran.returncode == 0 else []
            states = {row["Node Name"]: row["Raft State"] for row in rows}
            if sorted(states.values()) != ["follower", "follower", "leader"]:
                return None
            return next(name for name in self.brokers if states[self.node(name)] == "leader")

        return until("the queue has a leader and two followers", leader, 300)

    def hand_over(self, name):
        to = self.node(next(other for other in self.brokers if other != name))
        call = f"ra:transfer_leadership({{'%2F_steady', node()}}, {{'%2F_steady', '{to}'}})."
        self.ask(name, "rabbitmqctl", "eval", call).check_returncode()

    def start_anew(self):
        self.end()
        self.heal()
        for name in self.brokers:
            shutil.rmtree(self.data(name), ignore_errors=True)
            self.start(name)


def suffer_once(nodes, kind):
    """Each fault meets new nodes, since one that was cut off does not always find back."""
    nodes.start_anew()
    load = SteadyLoad(nodes, program=LOAD)
    leader = nodes.await_well()
    began = now()
    getattr(Faults(nodes), kind)(leader)
    load.await_flow()
    counts = load.finish()
    load.close()
    gap = load.longest_gap(began, now())
    print(f"{kind} {leader}: {gap:.2f} s, {counts}", flush=True)
    return gap, counts


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--faults", type=int, default=3, help="of each kind")
    parser.add_argument("--rounds", type=int, default=3, help="of each rate")
    asked = parser.parse_args()
    subprocess.run(["go", "build", "-C", ROOT / "tests/cluster/rabbitmq", "-o", LOAD, "."], check=True)
    enter_own_network()
    folder = Path(tempfile.mkdtemp(prefix="penstock_rabbitmq_"))
    nodes = Nodes(folder)
    if asked.rounds > 0:
        nodes.start_anew()
    for load in ("enqueue", "both") * asked.rounds:
        rate = float(subprocess.check_output([LOAD, nodes.endpoints, load, "100000"]))
        print(f"{load}: {rate:,.0f}/s", flush=True)
    gaps, sums = defaultdict(list), Counter()
    for kind in ("kill", "handover", "pause", "cut") * asked.faults:
        gap, counts = suffer_once(nodes, kind)
        gaps[kind].append(gap)
        sums.update(counts)
    print_gaps(gaps)
    print(dict(sums))
    nodes.end()
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
