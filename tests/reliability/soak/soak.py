"""Runs mixed load and faults on a cluster of three, and checks that nothing is lost and nothing leaks."""

import argparse
import csv
import logging
import shutil
import signal
import sys
import tempfile
import threading
import time
from datetime import UTC, datetime
from pathlib import Path

import leveling
from faults import PRESERVING, RESETTING, Faults
from harness.waiting import LIMIT
from ledger import Ledger
from load import Load
from monitor import ETCD_DATABASE, monitor
from soak_cluster import LONG_LIVED, VICTIMS, SoakCluster
from workloads import WORKLOADS


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/reliability/soak/run", description=__doc__)
    parser.add_argument("--minutes", type=float, default=60, help="duration of the load; default: %(default)s")
    parser.add_argument("--rate", type=float, default=1, help="factor for the pace of the load; default: %(default)s")
    parser.add_argument("--seed", type=int, default=1, help="seed of the faults and inputs; default: %(default)s")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the logs, samples and data in this directory")
    parser.add_argument("--no-leveling", action="store_true", help="use shorter faults, and do not judge resources")
    options = parser.parse_args()
    if options.minutes <= 0 or options.rate <= 0:
        parser.error("--minutes and --rate must be positive")
    if options.keep and options.keep.exists() and any(options.keep.iterdir()):
        parser.error(f"{options.keep} is not empty")
    return options


def run_load(cluster: SoakCluster, ledger: Ledger, options: argparse.Namespace) -> float:
    """Returns the time just before the final crash."""
    load = Load(cluster, ledger, options.seed, options.rate)
    faults = Faults(cluster, ledger, options.seed, seconds=1.5 if options.no_leveling else 5)
    load.start()
    start, duration = ledger.clock(), 60 * options.minutes
    if options.no_leveling:
        faults.run(RESETTING + PRESERVING, start + duration)
    else:
        faults.run(RESETTING + PRESERVING, start + duration / 4)
        faults.run(PRESERVING, start + duration)
    end = int(ledger.clock())
    faults.inject(Faults.kill_all, "servers")
    load.finish()
    print("faults:", ", ".join(f"{count} x {title}" for title, count in sorted(faults.counts.items())))
    return end


def stop_and_verify(cluster: SoakCluster, ledger: Ledger) -> None:
    for name in (*VICTIMS, *LONG_LIVED, *cluster.brokers):
        with ledger.recording_errors(f"shutdown of {name}"):
            cluster.stop_gracefully(name)
    for name in cluster.brokers:
        with ledger.recording_errors(f"verification of {name}"):
            cluster.offline(cluster.data(name), "--verify")
            print(f"the data of {name} is intact")
    with ledger.recording_errors("restore"):
        newest = max(cluster.folder.glob("backups-*/default/manifests/[0-9]*"), key=lambda path: path.stat().st_mtime)
        cluster.offline(cluster.data("restored"), "--restore", newest.parents[1])
        cluster.offline(cluster.data("restored"), "--verify")
        print("the newest backup is intact")


def judge(cluster: SoakCluster, ledger: Ledger, end: float, with_leveling: bool) -> list[str]:
    for workload in WORKLOADS:
        count, gap = ledger.progress(workload.name, end)
        print(f"{workload.name:14}{count:8} confirmed, at most {gap:.0f} s apart")
    problems = ledger.problems((workload.name for workload in WORKLOADS), end, LIMIT)
    if not with_leveling:
        return problems
    samples = list(csv.DictReader((cluster.folder / "samples.csv").read_text().splitlines()))
    table, leaks = leveling.judge(samples, [*cluster.brokers, *LONG_LIVED, ETCD_DATABASE], end / 2, end)
    print(f"medians of each third of the period from {end / 2:.0f} s to {end:.0f} s:", *table, sep="\n")
    return leaks + problems


def main() -> int:
    options = parse_arguments()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    directory = options.keep or Path(tempfile.mkdtemp(prefix="penstock_soak_"))
    cluster = SoakCluster(directory, failover_seconds=8 if options.no_leveling else 30)
    logging.basicConfig(filename=directory / "clients.log", format="%(asctime)s %(threadName)s %(message)s")
    print(f"seed {options.seed}, files in {directory}", flush=True)
    start, stop = time.monotonic(), threading.Event()
    with (directory / "ledger.log").open("w") as journal:
        ledger = Ledger(journal, lambda: time.monotonic() - start)
        ledger.note(f"start at {datetime.now(UTC).isoformat()}")
        threading.excepthook = lambda failure: ledger.error(f"{failure.thread}: {failure.exc_value!r}")
        sampler = threading.Thread(target=monitor, args=(cluster, ledger, stop))
        sampler.start()
        try:
            cluster.start()
            cluster.begin()
            cluster.heal()
            end = run_load(cluster, ledger, options)
            stop_and_verify(cluster, ledger)
        finally:
            stop.set()
            cluster.end(*cluster.processes)
            sampler.join()
        problems = judge(cluster, ledger, end, not options.no_leveling)
        for problem in problems:
            ledger.note(f"problem {problem}")
    for problem in problems[:40]:
        print(problem[:500])
    print(f"FAILED with {len(problems)} problems; see {directory}/ledger.log" if problems else "PASSED")
    if not problems and not options.keep:
        shutil.rmtree(directory)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
