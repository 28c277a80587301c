"""Samples resource usage to a CSV file, and prints a progress line every minute."""

import csv
import os
import threading

from ledger import Ledger
from leveling import MIB, TOLERANCES
from soak_cluster import SoakCluster
from usage import disk_usage, process_usage

INTERVAL = 5
COLUMNS = ["seconds", "process", "pid", "leadership", *TOLERANCES, "cpu_ms", "delta_bytes"]
# The brokers must compact etcd's history. The rest of etcd's usage is not theirs to bound.
ETCD_DATABASE = "etcd-database"


def monitor(cluster: SoakCluster, ledger: Ledger, stop: threading.Event) -> None:
    with (cluster.folder / "samples.csv").open("w", buffering=1) as file:
        writer = csv.DictWriter(file, COLUMNS, lineterminator="\n")
        writer.writeheader()
        minute = printed_errors = 0
        while not stop.wait(INTERVAL):
            with ledger.recording_errors("sampling"):
                now, rows = int(ledger.clock()), _sample(cluster)
                for name, row in rows.items():
                    writer.writerow({"seconds": now, "process": name, "leadership": cluster.leadership, **row})
                if now // 60 > minute:
                    minute, errors = now // 60, list(ledger.errors)
                    counts = f"{ledger.confirmed} confirmed, {len(ledger.pending)} pending, {len(errors)} errors"
                    brokers = "; ".join(_describe(name, rows[name]) for name in cluster.brokers if name in rows)
                    print(f"minute {minute}: {counts}; leader {cluster.leadership}; {brokers}", flush=True)
                    for error in errors[printed_errors:][:3]:
                        print(f"  {error[:300]}", flush=True)
                    printed_errors = len(errors)


def _sample(cluster: SoakCluster) -> dict[str, dict[str, int]]:
    rows = {name: row for name in cluster.processes if (pid := cluster.pid(name)) and (row := process_usage(pid))}
    for name in rows.keys() & cluster.brokers:
        rows[name] |= disk_usage(cluster.data(name))
    rows[ETCD_DATABASE] = disk_usage(cluster.data("etcd-a") / "member/snap")
    rows["driver"] = process_usage(os.getpid())
    return rows


def _describe(name: str, row: dict[str, int]) -> str:
    sizes = f"{row['anonymous_bytes'] // MIB} MiB memory, {row['disk_bytes'] // MIB} MiB disk"
    return f"{name} {sizes}, {row['descriptors']} descriptors"
