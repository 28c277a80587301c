#!/usr/bin/env python3
"""What groups, priorities, FIFO keys and retries cost, compared with plain tasks of the same minutes.

  lanes.py                                     all loads, three rounds
  lanes.py --tasks 10000000 --runs 1 groups    one of them, with a longer backlog
  lanes.py --longer 10 priorities              what a task costs in a backlog ten times as long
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
    rate, seconds = result["tasks_per_second"], result["broker"]["cpu_seconds_per_million"]
    print(f"{call}: {rate:,.0f}/s, S {seconds:.1f}", file=sys.stderr)
    return rate, seconds


def spread(ratios: list[float]) -> str:
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"


def compare_with_plain(programs: pathlib.Path, names: list[str], tasks: int, runs: int) -> None:
    plain_of: dict[str, str] = {}
    for name in names:
        plain, more = LOADS[name]
        plain = plain.format(tasks=tasks)
        plain_of[plain] = plain_of[f"{plain} {more}"] = plain
    rounds = [{call: measure(programs, call) for call in plain_of} for _ in range(runs)]
    print("| `penstock bench` | tasks/s | S | of plain |\n|---|---|---|---|")
    for call, plain in plain_of.items():
        rate, seconds = (statistics.median(figures) for figures in zip(*(one[call] for one in rounds)))
        ratio = "" if call == plain else spread([one[call][0] / one[plain][0] for one in rounds])
        print(f"| `{call}` | {rate:,.0f} | {seconds:.1f} | {ratio} |")


def compare_lengths(programs: pathlib.Path, names: list[str], tasks: int, longer: int, runs: int) -> None:
    """The machine's speed changes within minutes, so each long run counts against two short ones before it and two after it."""
    print(f"| `penstock bench drain` | S of {tasks:,} | S of {tasks * longer:,} | ratio |\n|---|---|---|---|")
    for name in names:
        plain, more = LOADS[name]
        short_call, long_call = (f"{plain.format(tasks=count)} {more}" for count in (tasks, tasks * longer))
        short = [measure(programs, short_call)[1] for _ in range(2)]
        long, ratios = [], []
        for _ in range(runs):
            long.append(measure(programs, long_call)[1])
            short += [measure(programs, short_call)[1] for _ in range(2)]
            ratios.append(long[-1] / statistics.mean(short[-4:]))
        print(f"| `{more}` | {statistics.median(short):.1f} | {statistics.median(long):.1f} | {spread(ratios)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("loads", nargs="*", help=", ".join(LOADS))
    parser.add_argument("--tasks", type=int, default=1_000_000)
    parser.add_argument("--longer", type=int, metavar="TIMES", help="compare with a backlog so many times as long, not with plain tasks")
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--bin", type=pathlib.Path, default=ROOT / "build/release/bin", help="folder of the programs")
    arguments = parser.parse_args()
    if unknown := set(arguments.loads) - set(LOADS):
        parser.error(f"there is no load {', '.join(sorted(unknown))}")
    if arguments.longer is None:
        compare_with_plain(arguments.bin, arguments.loads or list(LOADS), arguments.tasks, arguments.runs)
        return
    backlogs = [name for name, (plain, _) in LOADS.items() if plain == DRAIN]
    if others := set(arguments.loads) - set(backlogs):
        parser.error(f"--longer is for loads that begin with a backlog, and {', '.join(sorted(others))} does not")
    compare_lengths(arguments.bin, arguments.loads or backlogs, arguments.tasks, arguments.longer, arguments.runs)


if __name__ == "__main__":
    main()
