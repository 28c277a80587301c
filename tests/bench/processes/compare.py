"""Compare Penstock with other queues, using many processes that each have one task in flight."""

import argparse
import json
import os
import signal
import statistics
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from deployment import PACED_RATE, Deployment, Figures
from harness.paths import BUILD
from report import format_results
from systems import LANGUAGES, System, all_systems

# No disk is faster than this, so the directory is in memory or ignores syncs.
MIN_FSYNC_MS = 0.01
# Node.js needs thousands of calls in each process until its JIT compiler has optimized them.
WARMUP_TASKS = {"cpp": 200, "python": 200, "node": 3000, "go": 200}


def parse_arguments() -> tuple[argparse.Namespace, list[System]]:
    parser = argparse.ArgumentParser(prog="tests/bench/processes/run", description=__doc__)
    add = parser.add_argument
    names = ", ".join([*LANGUAGES, *(system.name for system in all_systems())])
    add("only", nargs="*", metavar="NAME", help=f"run only these languages or systems: {names}")
    add("--processes", type=int, default=32, help="start this many producers, and as many workers (default: 32)")
    add("--rounds", type=int, default=5, help="measure each system this many times (default: 5)")
    add("--seconds", type=float, default=2, help="enqueue for this long per measurement (default: 2)")
    add("--warmup", type=int, help="first run this many tasks per producer (default: 200, and 3000 for Node.js)")
    add("--baseline", type=Path, metavar="BUILD", help="also measure another build that has run this benchmark")
    add("--data-dir", type=Path, default=BUILD, help="store data below this directory (default: the build directory)")
    add("--json", type=Path, metavar="FILE", help="also write the figures of every round to FILE")
    options = parser.parse_args()
    if min(options.processes, options.rounds, options.seconds) <= 0:
        parser.error("--processes, --rounds and --seconds must be positive")
    for directory in (
        options.data_dir,
        options.json and options.json.parent,
        options.baseline and options.baseline / "bench",
    ):
        if directory not in (None, BUILD) and not directory.is_dir():
            parser.error(f"{directory} is not a directory")
    systems = all_systems(options.baseline)
    selected = set(options.only or LANGUAGES)
    if unknown := selected - {*LANGUAGES, *(system.name for system in systems)}:
        parser.error(f"unknown name {min(unknown)}; choose from {names}")
    return options, [system for system in systems if selected & {system.name, system.language}]


def measure_fsync_ms(directory: Path) -> float:
    durations = []
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        for _ in range(200):
            file.write(os.urandom(4096))
            start = time.monotonic()
            os.fdatasync(file)
            durations.append((time.monotonic() - start) * 1000)
    return statistics.median(durations)


def alternate(systems: list[System], options: argparse.Namespace) -> dict[str, list[Figures]]:
    results: dict[str, list[Figures]] = {system.name: [] for system in systems}
    with ExitStack() as stack:
        directory = Path(
            stack.enter_context(tempfile.TemporaryDirectory(prefix="bench_", dir=options.data_dir.resolve()))
        )
        deployments = []
        for system in systems:
            print(f"{system.name}: starting and warming up", file=sys.stderr)
            deployments.append(Deployment(stack, system, options.processes, directory / system.name))
            warmup = WARMUP_TASKS[system.language] if options.warmup is None else options.warmup
            with deployments[-1].turn():
                deployments[-1].warm_up(warmup, options.seconds)
        for number in range(1, options.rounds + 1):
            for each in deployments:
                with each.turn():
                    figures = each.measure_throughput(options.seconds) | each.measure_latency(options.seconds)
                print(f"{each.name}: round {number}, {figures['tasks_per_second']:,.0f} tasks/s", file=sys.stderr)
                results[each.name].append(figures)
            deployments.reverse()
    return results


def main() -> None:
    options, systems = parse_arguments()
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, exit_on_signal)
    cores, fsync_ms = len(os.sched_getaffinity(0)), measure_fsync_ms(options.data_dir)
    print(f"{options.processes} producers and {options.processes} workers share {cores} cores with the server.")
    print(f"Start latency is measured at {PACED_RATE} tasks/s.")
    print(f"A 4 KiB fdatasync takes {fsync_ms:.2f} ms.\n", flush=True)
    if fsync_ms < MIN_FSYNC_MS:
        print(f"Warning: syncs in {options.data_dir} do not reach a disk. Choose another --data-dir.\n", flush=True)

    results: dict[str, list[Figures]] = {}
    for language in LANGUAGES:
        results |= alternate([system for system in systems if system.language == language], options)
    print(format_results(systems, results))
    if options.json:
        document = {"options": vars(options), "cores": cores, "fsync_ms": fsync_ms, "systems": results}
        options.json.write_text(json.dumps(document, indent=2, default=str) + "\n")


def exit_on_signal(number: int, _frame: object) -> None:
    signal.signal(number, signal.SIG_IGN)  # a second signal must not interrupt the cleanup
    sys.exit(128 + number)


if __name__ == "__main__":
    main()
