#!/usr/bin/env python3
"""Rates of three brokers and three members of etcd on this machine, in turns with a standalone broker."""

import argparse
import json
import statistics
import tempfile
from collections import defaultdict
from pathlib import Path

import cluster_paths  # noqa: F401 (sets the import path)

from bench_broker import Broker
from harness.paths import BIN
from local_cluster import LocalCluster

# The arguments of `penstock bench`, and the divisor of --tasks.
LOADS = {
    "enqueue": (["enqueue"], 1),
    "both": (["both"], 1),
    "one_at_a_time": (["both", "--producers=32", "--in-flight=32", "--workers=32", "--slots=1"], 30),
}


def standalone(arguments):
    with Broker(BIN) as broker:
        return broker.bench(*arguments)


def clustered(arguments):
    with tempfile.TemporaryDirectory(prefix="penstock_rates_") as folder:
        LocalCluster.create(Path(folder), BIN)
        cluster = LocalCluster(Path(folder))
        try:
            cluster.start()
            cluster.begin()
            epoch = cluster.view()["epoch"]
            ran = cluster.penstock("bench", *arguments, "-o", "json", "--fsync-dir", folder)
            if ran.returncode != 0:
                raise SystemExit(ran.stderr)
            if cluster.view()["epoch"] != epoch:
                print("there was a takeover in this run")
            return json.loads(ran.stdout)
        finally:
            cluster.end()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--tasks", type=int, default=1_000_000, help="one_at_a_time runs a thirtieth of them")
    parser.add_argument("--loads", nargs="+", choices=LOADS, default=list(LOADS))
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write every round's figures to FILE")
    asked = parser.parse_args()
    rates = defaultdict(list)
    for _ in range(asked.rounds):
        for load in asked.loads:
            arguments, divisor = LOADS[load]
            arguments = [*arguments, f"--tasks={max(1, asked.tasks // divisor)}"]
            alone, together = (run(arguments)["tasks_per_second"] for run in (standalone, clustered))
            rates[load].append((alone, together, together / alone))
            print(f"{load}: {alone:,.0f}/s standalone, {together:,.0f}/s in a cluster", flush=True)
    if asked.json:
        systems = {
            name: [{load: rates[load][number][column] for load in rates} for number in range(asked.rounds)]
            for column, name in enumerate(["standalone", "cluster"])
        }
        asked.json.write_text(json.dumps({"systems": systems}))
    for load, rounds in rates.items():
        alone, together, ratio = map(statistics.median, zip(*rounds, strict=True))
        ratios = [one[2] for one in rounds]
        print(f"{load:14}{alone:10,.0f}{together:10,.0f}  {ratio:.2f} ({min(ratios):.2f} to {max(ratios):.2f})")


if __name__ == "__main__":
    main()
