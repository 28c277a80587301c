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
    parser.add_argument("--tasks", default="1000000")
    asked = parser.parse_args()
    rates = defaultdict(list)
    for _ in range(asked.rounds):
        for load in ("enqueue", "both"):
            alone, together = (
                run([load, "--tasks", asked.tasks])["tasks_per_second"] for run in (standalone, clustered)
            )
            rates[load].append((alone, together, together / alone))
            print(f"{load}: {alone:,.0f}/s standalone, {together:,.0f}/s in a cluster", flush=True)
    for load, rounds in rates.items():
        alone, together, ratio = map(statistics.median, zip(*rounds, strict=True))
        ratios = [one[2] for one in rounds]
        print(f"{load:8}{alone:10,.0f}{together:10,.0f}  {ratio:.2f} ({min(ratios):.2f} to {max(ratios):.2f})")


if __name__ == "__main__":
    main()
