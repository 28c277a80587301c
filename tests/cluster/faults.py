#!/usr/bin/env python3
"""Real faults of three machines with TLS, under a steady service and a worker.

Fails if a task is lost, stored twice or run twice, or if the cluster does not get well. The gaps between
acknowledgements are printed, and decide nothing.
"""

import argparse
import random
import shutil
import signal
import sys
import tempfile
import traceback
from collections import defaultdict
from pathlib import Path

import cluster_paths  # noqa: F401 (sets the import path)

from combined.corruption import corrupt
from harness.waiting import until
from machines import CLIENTS, Machines, enter_own_network
from steady_load import SteadyLoad, broken_promises, now


class Faults:
    """Each method breaks something about the broker that it is given, and leaves a way for tasks."""

    def __init__(self, cluster, seed=1):
        self.cluster = cluster
        self.draw = random.Random(seed)
        self.everybody = [*cluster.brokers, *cluster.members, CLIENTS]

    def kill(self, name):
        self.cluster.end(name)

    def pause(self, name):
        self.cluster.send(name, signal.SIGSTOP)

    def handover(self, name):
        self.cluster.hand_over(name)

    def stop(self, name):
        self.cluster.end(name, how=signal.SIGTERM)

    def lost_disk(self, name):
        self.cluster.lose_disk(name)

    def corrupt(self, name):
        """A bit flips in each table file of the running broker. A scrub finds that, unless a read is earlier."""
        cluster = self.cluster
        leader, repairs = cluster.await_well(), cluster.log(name).count("store repaired")
        while not corrupt("table:data", cluster.data(name), self.draw):
            # A small store gets its first table files when it is reopened.
            self.stop(name)
            cluster.start(name)
            lead = ["cluster", "lead", leader, "--partition", "0"]
            until(f"{leader} leads again", lambda lead=lead: cluster.penstock(*lead).returncode == 0)
            cluster.await_well()
        cluster.send(name, signal.SIGUSR1)
        until(f"{name} has repaired its store", lambda: cluster.log(name).count("store repaired") > repairs)

    def cut(self, name):
        self.cut_in(name)
        self.cut_out(name)

    def cut_in(self, name):
        self.cluster.cut(self.everybody, [name])

    def cut_out(self, name):
        self.cluster.cut([name], self.everybody)

    def cut_from_etcd(self, name):
        self.cluster.cut([name], self.cluster.members)

    def cut_from_brokers(self, name):
        self.cluster.cut([name], self.cluster.brokers)

    def power(self, name):
        """The machine goes with its member of etcd, and closes no connection."""
        both = [name, *(member for member in self.cluster.members if member == f"etcd-{name}")]
        self.cluster.cut(both, self.everybody)
        self.cluster.end(*both)

    def etcd_pause(self, name):
        self.cluster.send(f"etcd-{name}", signal.SIGSTOP)

    def kill_all(self, name):
        self.cluster.end()
        self.cluster.start()


KINDS = [name for name in vars(Faults) if not name.startswith("_")]


def suffer(cluster, loads, asked):
    """Yields the kind of each fault, or that it met a follower, with its longest gap."""
    draw = random.Random(asked.seed)
    faults, kinds = Faults(cluster, asked.seed), []
    ends = now() + asked.minutes * 60
    for number in range(asked.faults):
        leader = cluster.await_well()
        if now() > ends:
            break
        kinds = kinds or draw.sample(asked.kinds, len(asked.kinds))
        kind = kinds.pop()
        # The first round is the leader's: that is what a short run has time for.
        meets_leader = number < len(asked.kinds) or kind in ("handover", "kill_all") or draw.random() >= asked.followers
        name = leader if meets_leader else draw.choice([one for one in cluster.brokers if one != leader])
        began = now()
        getattr(faults, kind)(name)
        for load in loads:
            load.await_flow()
        flowed = now()
        cluster.heal()
        cluster.start()
        cluster.await_well()
        for load in loads:
            load.await_flow()
        gap = max(load.longest_gap(began, flowed) for load in loads)
        after = max(load.longest_gap(flowed, now()) for load in loads)
        print(
            f"{number + 1:4} {kind} {name}{'' if meets_leader else ' (follower)'}: {gap:.2f} s, then {after:.2f} s",
            flush=True,
        )
        yield kind if meets_leader else "any, of a follower", max(gap, after)


def print_gaps(gaps):
    print(f"\n{'longest gap, s':20}{'faults':>7}{'p50':>7}{'p99':>7}")
    for kind, times in sorted(gaps.items()):
        times.sort()
        print(f"{kind:20}{len(times):7}{times[len(times) // 2]:7.2f}{times[len(times) * 99 // 100]:7.2f}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--faults", type=int, default=len(KINDS), help="so many; default: one of each kind")
    parser.add_argument("--minutes", type=float, default=600, help="begin no fault after so long")
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=KINDS, metavar="KIND", help=", ".join(KINDS))
    parser.add_argument("--followers", type=float, default=0.2, help="the share of faults that meets a follower")
    parser.add_argument("--partitions", type=int, default=1, choices=(1, 2), help="each has a load of its own")
    parser.add_argument("--seed", type=int, default=1)
    asked = parser.parse_args()
    enter_own_network()
    folder = Path(tempfile.mkdtemp(prefix="penstock_faults_"))
    print(f"logs, kept if something fails: {folder}", flush=True)
    queues = ["steady", "apart"][: asked.partitions]
    options = ["--disk.ballast", "0", "--disk.watermark", "1MiB", "--cluster.keep-log", "4MiB"]
    cluster = Machines(folder, options + (["--cluster.partitions", "apart"] if asked.partitions > 1 else []))
    cluster.start()
    cluster.begin()
    loads = [SteadyLoad(cluster, *cluster.tls, queue_name=queue) for queue in queues]
    gaps, broken = defaultdict(list), []
    try:
        for kind, gap in suffer(cluster, loads, asked):
            gaps[kind].append(gap)
    except Exception:
        # What became of the tasks is worth knowing after a run that ends early, too.
        traceback.print_exc()
        broken.append("the run ended early")
        cluster.heal()
        cluster.start()
    print_gaps(gaps)
    print(f"handovers that were given up and asked for again: {cluster.handovers_given_up}")
    for load in loads:
        counts = load.finish()
        print(" ".join(f"{name}={count}" for name, count in counts.items()))
        broken += broken_promises(counts)
    if broken:
        return f"broken: {', '.join(broken)}"
    cluster.end()
    shutil.rmtree(folder)
    return 0


if __name__ == "__main__":
    sys.exit(main())
