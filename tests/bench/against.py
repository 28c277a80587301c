#!/usr/bin/env python3
"""Compares the brokers of two builds, which run at the same time. The other build's `penstock bench` loads both.

  against.py ../older/build/release/bin            all rows
  against.py ../older/build/release/bin drain      one of them

Both meet the same changes of the machine's speed, so a ratio moves by a few percent, where it moves by a fifth between
runs in turns. They share the processors: the table tells what a task costs, and not how fast either is alone.
"""

import argparse
import pathlib
from concurrent.futures import ThreadPoolExecutor

from bench_broker import Broker
from lanes import ROOT, spread

ROWS = {
    "enqueue": "enqueue --tasks 500000",
    "both": "both --tasks 300000",
    "drain": "drain --tasks 300000",
    "callers": "enqueue --tasks 50000 --callers 64",
    "one-at-a-time": "both --tasks 10000 --producers 32 --in-flight 32 --workers 32 --slots 1",
    "4KiB": "both --tasks 50000 --payload 4KiB",
}


def measure(folders: list[pathlib.Path], generator: pathlib.Path, call: str) -> list[tuple[float, float]]:
    """For each folder of programs: tasks a second, and the broker's CPU seconds for a million."""
    with Broker(folders[0]) as first, Broker(folders[1]) as second, ThreadPoolExecutor(2) as pool:
        first.bin = second.bin = generator
        results = list(pool.map(lambda broker: broker.bench(*call.split()), (first, second)))
    return [(result["tasks_per_second"], result["broker"]["cpu_seconds_per_million"]) for result in results]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("other", type=pathlib.Path, help="folder of the programs to compare with")
    parser.add_argument("rows", nargs="*", help=", ".join(ROWS))
    parser.add_argument("--runs", type=int, default=8)
    parser.add_argument("--bin", type=pathlib.Path, default=ROOT / "build/release/bin", help="folder of the programs")
    arguments = parser.parse_args()
    if unknown := set(arguments.rows) - set(ROWS):
        parser.error(f"there is no row {', '.join(sorted(unknown))}")
    print("| `penstock bench` | tasks/s, of the other's | S, of the other's |\n|---|---|---|")
    for call in (ROWS[name] for name in arguments.rows or ROWS):
        rates, seconds = [], []
        for run in range(arguments.runs):
            order = -1 if run % 2 else 1  # they take turns at starting first
            ours, other = measure([arguments.bin, arguments.other][::order], arguments.other, call)[::order]
            rates.append(ours[0] / other[0])
            seconds.append(ours[1] / other[1])
        print(f"| `{call}` | {spread(rates)} | {spread(seconds)} |", flush=True)


if __name__ == "__main__":
    main()
