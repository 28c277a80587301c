#!/usr/bin/env python3
"""What a task's life costs three brokers together with two partitions, against one, under the same two loads.

It counts CPU seconds, or with --instructions what callgrind counts.
"""

import argparse
import os
import re
import signal
import statistics
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cluster_paths  # noqa: F401 (sets the import path)

from harness.paths import BIN
from harness.waiting import until
from instructions import PLAIN_PROCESSOR
from local_cluster import LocalCluster

QUEUES = ("near", "apart")


class CountedCluster(LocalCluster):
    def command(self, name):
        counter = ["valgrind", "--tool=callgrind", "--instr-atstart=no", "--fair-sched=yes", "--dump-line=no"]
        counter = ["env", f"GLIBC_TUNABLES={PLAIN_PROCESSOR}", *counter]
        return (counter if name in self.brokers else []) + super().command(name)

    def count(self, state):
        for name in self.brokers:
            subprocess.run(["callgrind_control", "-i", state, str(self.pid(name))], check=True, capture_output=True)


def cpu_seconds(cluster):
    stats = [Path(f"/proc/{cluster.pid(name)}/stat").read_text().rsplit(")", 1)[1].split() for name in cluster.brokers]
    return sum(int(fields[11]) + int(fields[12]) for fields in stats) / os.sysconf("SC_CLK_TCK")


def load(cluster, tasks):
    def bench(queue):
        arguments = ["--queue", queue, "--tasks", str(tasks // len(QUEUES)), "--fsync-dir", str(cluster.folder)]
        ran = cluster.penstock("bench", "both", *arguments, "--timeout", "5m")
        if ran.returncode != 0:
            raise SystemExit(ran.stderr)

    with ThreadPoolExecutor() as pool:
        list(pool.map(bench, QUEUES))


def cost(partitions, asked):
    options = ["--cluster.failover-after", "1m"] + (["--cluster.partitions", "apart"] if partitions > 1 else [])
    with tempfile.TemporaryDirectory(prefix="penstock_cost_") as folder:
        LocalCluster.create(Path(folder), BIN, options=options)
        cluster = (CountedCluster if asked.instructions else LocalCluster)(Path(folder))
        try:
            cluster.start()
            cluster.begin()
            until(
                "the leaders are spread",
                lambda: len({view.get("leader") for view in cluster.partitions()}) == partitions,
            )
            cluster.await_well()
            if not asked.instructions:
                before = cpu_seconds(cluster)
                load(cluster, asked.tasks)
                return (cpu_seconds(cluster) - before) * 1e6 / asked.tasks
            cluster.count("on")
            load(cluster, asked.tasks)
            cluster.count("off")
            cluster.end(*cluster.brokers, how=signal.SIGTERM)
            counts = [int(re.search(r"Collected : (\d+)", cluster.log(name))[1]) for name in cluster.brokers]
            return sum(counts) / asked.tasks
        finally:
            cluster.end()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--instructions", action="store_true")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--tasks", type=int, default=600_000)
    asked = parser.parse_args()
    unit = "instructions a task" if asked.instructions else "CPU seconds a million tasks"
    ratios = []
    for _ in range(asked.rounds):
        one, two = cost(1, asked), cost(2, asked)
        ratios.append(two / one)
        print(f"{unit}: {one:,.1f} with one partition, {two:,.1f} with two", flush=True)
    print(f"{statistics.median(ratios):.2f} times ({min(ratios):.2f} to {max(ratios):.2f})")


if __name__ == "__main__":
    main()
