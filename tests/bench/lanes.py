#!/usr/bin/env python3
"""What groups, priorities, FIFO keys and retries cost, compared with plain tasks of the same minutes.

  lanes.py                                     all loads, three rounds
  lanes.py --tasks 10000000 --runs 1 groups    one of them, with a longer backlog
"""

import argparse
import pathlib
import statistics
import sys

from bench_broker import Broker

ROOT = pathlib.Path(__file__).resolve().parents[2]
DRAIN = "drain --tasks {tasks}"
# For each load: what `penstock bench` is told for plain tasks, and what the load adds to that.
LOADS = {
    "groups": (DRAIN, "--groups 1000"),
    "skewed": (DRAIN, "--groups 1000 --skewed"),
    "priorities": (DRAIN, "--groups 1000 --priorities 10"),
    "many-groups": (DRAIN, "--groups 100000"),
    "keys": (DRAIN, "--keys 1000000"),
    "retries": ("both --tasks {tasks}", "--failing 50"),
    "mixed": ("both --tasks 300000 --payload 512B",
              "--groups 1000 --priorities 10 --keys 500 --keyed 10 --failing 5 --backoff 10ms --slow 1 --run-time 50ms"),
}


def measure(programs: pathlib.Path, call: str) -> tuple[float, float]:
    """Tasks a second, and the broker's CPU seconds for a million, on a fresh broker."""
    with Broker(programs) as broker:
        result = broker.bench(*call.split())
    print(f"{call}: {result['tasks_per_second']:,.0f}/s", file=sys.stderr)
    return result["tasks_per_second"], result["broker"]["cpu_seconds_per_million"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("loads", nargs="*", help=", ".join(LOADS))
    parser.add_argument("--tasks", type=int, default=1_000_000)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--bin", type=pathlib.Path, default=ROOT / "build/release/bin", help="folder of the programs")
    arguments = parser.parse_args()
    if unknown := set(arguments.loads) - set(LOADS):
        parser.error(f"there is no load {', '.join(sorted(unknown))}")
    plain_of: dict[str, str] = {}
    for name in arguments.loads or LOADS:
        plain, more = LOADS[name]
        plain = plain.format(tasks=arguments.tasks)
        plain_of[plain] = plain_of[f"{plain} {more}"] = plain
    rounds = [{call: measure(arguments.bin, call) for call in plain_of} for _ in range(arguments.runs)]
    print("| `penstock bench` | tasks/s | S | of plain |\n|---|---|---|---|")
    for call, plain in plain_of.items():
        rate, seconds = (statistics.median(figures) for figures in zip(*(one[call] for one in rounds)))
        ratios = [one[call][0] / one[plain][0] for one in rounds]
        ratio = "" if call == plain else f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
        print(f"| `{call}` | {rate:,.0f} | {seconds:.1f} | {ratio} |")


if __name__ == "__main__":
    main()
