#!/usr/bin/env python3
"""The loads of rates.py, or with --faults that of faults.py, for a quorum queue on three nodes of RabbitMQ.

It needs Go, and Debian's rabbitmq-server. All settings are the defaults, but for pause_minority, which RabbitMQ's
manual advises for three nodes.
"""

import argparse
import contextlib
import queue
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter, defaultdict
from pathlib import Path

import cluster_paths  # noqa: F401 (sets the import path)

from faults import Faults
from harness.paths import ROOT
from harness.waiting import WaitTimeout, until
from local_cluster import ClusterError
from machines import Machines, enter_own_network
from steady_load import SteadyLoad, now

PROGRAMS = "/usr/lib/rabbitmq/bin"
LOAD = ROOT / "build/rabbitmq_load"
NO_BUSY_WAITING = "+sbwt none +sbwtdcpu none +sbwtdio none"
KINDS = ["kill", "pause", "cut", "power", "stop", "handover"]
REPEATS = ["stored_twice", "run_again", "run_again_connected"]

# Erlang that names the queue's leader if all nodes run, agree on it, and are less than 200 entries apart.
LEADER_IF_WELL = """
Nodes = rabbit_mnesia:cluster_nodes(all),
[{true, []}] = lists:usort([
    {rpc:call(N, rabbit, is_running, []), rpc:call(N, rabbit_node_monitor, partitions, [])} || N <- Nodes]),
Views = [ra:local_query({'%2F_steady', N}, fun(_) -> ok end) || N <- Nodes],
[_, _, _] = Applied = [Index || {ok, {{Index, _}, _}, _} <- Views],
true = lists:max(Applied) - lists:min(Applied) < 200,
[{_, Leader}] = lists:usort([Named || {ok, _, Named} <- Views]),
Leader.
"""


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
            "RABBITMQ_CTL_ERL_ARGS": NO_BUSY_WAITING,  # as the server has it by default
        }
        return [*self.on(name), "env", *(f"{k}={v}" for k, v in settings.items()), f"{PROGRAMS}/{program}", *arguments]

    def command(self, name):
        return self.program(name, "rabbitmq-server")

    def await_start(self, name):
        """After a power loss Erlang may hang while the node joins the others. An operator would start it again."""
        for _ in range(5):
            with contextlib.suppress(WaitTimeout):
                until(
                    f"{name} runs",
                    lambda: "startup complete" in self.log(name).rsplit("--- start\n", 1)[-1],
                    seconds=60,
                )
                return
            print(f"{name} has not started within a minute, and is started again")
            self.end(name)
            self.launch(name)
        raise ClusterError(f"{name} does not start")

    def tool(self, name, *command):
        return subprocess.run(self.program(name, *command), capture_output=True, text=True, timeout=180)

    def hand_over(self, name):
        self.tool(name, "rabbitmq-upgrade", "drain").check_returncode()

    def await_well(self):
        def leader():
            answer = self.tool("a", "rabbitmqctl", "eval", LEADER_IF_WELL).stdout.strip()
            return next((name for name in self.brokers if answer == f"'{self.node(name)}'"), None)

        return until("all nodes lead or follow", leader, seconds=180)


class Load(SteadyLoad):
    def __init__(self, nodes):
        self.gaps = []
        self.lines = queue.Queue()
        with open(nodes.folder / "load.log", "ab") as log:
            self.process = subprocess.Popen(
                [LOAD, nodes.endpoints, "steady"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True
            )
        threading.Thread(target=self.read, daemon=True).start()

    def await_whole(self):
        """Until tasks flow through all nodes. Gives the counts so far."""
        print("whole", file=self.process.stdin, flush=True)
        return {name: int(count) for name, count in (word.split("=") for word in self.expect("flows"))}


def measure_faults(nodes, asked):
    """As in faults.py, a fault lasts until tasks flow again, and its gap is the longest until all is well."""
    load, faults = Load(nodes), Faults(nodes)
    load.await_whole()
    leader, began = nodes.await_well(), now()
    time.sleep(asked.calm)
    before = load.await_whole()
    print(f"no fault for {asked.calm:g} s: {load.longest_gap(began, now()):.2f} s", flush=True)
    gaps, repeats, ends = defaultdict(list), defaultdict(Counter), now() + asked.minutes * 60
    for number, kind in enumerate(asked.kinds * asked.faults):
        if now() > ends:
            break
        name, began = leader, now()
        getattr(faults, kind)(name)
        load.await_flow()
        flowed = now()
        nodes.heal()
        nodes.start()
        if kind == "handover":
            nodes.tool(name, "rabbitmq-upgrade", "revive").check_returncode()
        load.await_whole()
        # What the node still held comes late, and has to count for this fault.
        time.sleep(2)
        leader, counts = nodes.await_well(), load.await_whole()
        gap, after = load.longest_gap(began, flowed), load.longest_gap(flowed, now())
        added = {what: counts[what] - before[what] for what in REPEATS}
        before = counts
        gaps[kind].append(max(gap, after))
        repeats[kind].update(added)
        print(f"{number + 1:4} {kind} {name}: {gap:.2f} s, then {after:.2f} s; {leader} leads;", in_words(added))
    counts = load.finish()
    print(f"\n{'longest gap, s':20}{'faults':>7}{'p50':>7}{'most':>7}")
    for kind, times in gaps.items():
        print(f"{kind:20}{len(times):7}{statistics.median_high(times):7.2f}{max(times):7.2f} ", in_words(repeats[kind]))
    print(in_words(counts))


def in_words(counts):
    return " ".join(f"{name}={count}" for name, count in counts.items())


def measure_rates(nodes, asked):
    for load in ("enqueue", "both") * asked.rounds:
        rate = float(subprocess.check_output([LOAD, nodes.address("a"), load, "100000"]))
        print(f"{load}: {rate:,.0f}/s", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, help="of the rates")
    parser.add_argument("--faults", type=int, help="in place of the rates: so many of each kind, all of the leader")
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=KINDS, metavar="KIND", help=", ".join(KINDS))
    parser.add_argument("--calm", type=float, default=30, help="seconds without a fault, which show the load's own gap")
    parser.add_argument("--minutes", type=float, default=600, help="begin no fault after so long")
    asked = parser.parse_args()
    subprocess.run(["go", "build", "-C", ROOT / "tests/cluster/rabbitmq", "-o", LOAD, "."], check=True)
    enter_own_network()
    sys.stdout.reconfigure(line_buffering=True)
    folder = Path(tempfile.mkdtemp(prefix="penstock_rabbitmq_"))
    print(f"logs, kept if something fails: {folder}")
    nodes = Nodes(folder)
    for name in nodes.brokers:
        nodes.start(name)
    (measure_rates if asked.faults is None else measure_faults)(nodes, asked)
    nodes.end()
    shutil.rmtree(folder)


if __name__ == "__main__":
    main()
