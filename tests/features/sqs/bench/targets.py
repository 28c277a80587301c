"""Measure small requests against their baselines on an idle machine. Exit with 1 if a median misses its target."""

import argparse
import json
import resource
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import NamedTuple

import servers
from servers import Server

from harness.paths import BIN
from harness.waiting import until
from programs import HERE, build_go, run, running

ROWS = ("elasticmq", "redis", "idle")
IDLE_POLLS = 5000
POLL_SECONDS = 20


class Sample(NamedTuple):
    rate: float
    cpu_micros: float


def summarize(samples: list[Sample]) -> str:
    rate, cpu_micros = (statistics.median(column) for column in zip(*samples, strict=True))
    return f"{rate:,.0f}/s, {cpu_micros:.0f} µs"


class Benchmarks:
    def __init__(self, options: argparse.Namespace, directory: Path) -> None:
        self.options, self.directory = options, directory
        self.generator = (build_go(HERE / "bench/load", directory), f"-invocation-ids={options.invocation_ids}")
        self.missed = False

    def report(self, *cells: str, met: bool) -> None:
        self.missed |= not met
        print("|", " | ".join([*cells, "met" if met else "MISSED"]), "|", flush=True)

    def load(self, server: Server, *arguments: str, seconds: float = 0) -> Sample:
        before = server.cpu_seconds()
        duration = f"-duration={seconds or self.options.seconds}s"
        count, elapsed = map(float, run(*self.generator, f"-port={server.port}", duration, *arguments).split())
        return Sample(count / elapsed, (server.cpu_seconds() - before) / count * 1e6)

    def compare(self, name: str, *measures: Callable[[], Sample], target: float) -> None:
        """Measures Penstock and the baseline in alternating order."""
        samples: list[list[Sample]] = [[], []]
        for number in range(self.options.runs):
            for side in (number % 2, 1 - number % 2):
                samples[side].append(measures[side]())
        ratios = [a.rate / b.rate for a, b in zip(*samples, strict=True)]
        ratio = statistics.median(ratios)
        self.report(
            name,
            *map(summarize, samples),
            f"{ratio:.2f} ({min(ratios):.2f} to {max(ratios):.2f})",
            f"{target} x the rate",
            met=ratio >= target,
        )

    def elasticmq(self) -> None:
        def measure(server: Server, batch: int, seconds: float = 0) -> Sample:
            return self.load(server, f"-queue-url={server.create_queue()}", f"-batch={batch}", "sqs", seconds=seconds)

        with servers.penstock(self.options.bin, "sqs") as (ours, _), servers.elasticmq(self.directory) as baseline:
            for batch, target in ((1, 3), (10, 5)):
                measure(baseline, batch, self.options.warm_up)
                measures = [partial(measure, server, batch) for server in (ours, baseline)]
                self.compare(f"Send, receive and delete in batches of {batch}, vs. ElasticMQ", *measures, target=target)

    def redis(self) -> None:
        def ours() -> Sample:
            tasks = round(5000 * self.options.seconds)
            arguments = f"both --tasks {tasks} --producers 32 --in-flight 32 --workers 32 --slots 1"
            with servers.penstock(self.options.bin, "web") as (_, broker):
                result = broker.bench(*arguments.split())
            return Sample(result["tasks_per_second"], result["broker"]["cpu_seconds_per_million"])

        def baseline() -> Sample:
            with servers.redis() as server:
                return self.load(server, "-connections=64", "redis")

        self.compare("32 producers and 32 workers, vs. a Redis list", ours, baseline, target=0.5)

    def idle(self) -> None:
        with servers.penstock(self.options.bin, "sqs") as (server, broker):

            def all_waiting() -> bool:
                workers = map(json.loads, broker.penstock("worker", "list", "-o", "jsonl").splitlines())
                return sum(int(worker.get("waiting_polls", 0)) for worker in workers) == IDLE_POLLS

            arguments = (f"-port={server.port}", f"-queue-url={server.create_queue()}", f"-connections={IDLE_POLLS}")
            with running(*self.generator, *arguments, "-duration=1h", "poll") as generator:
                until("all polls are waiting", all_waiting)
                # Whole periods, so that every poll expires and is renewed equally often.
                seconds = self.options.runs * POLL_SECONDS
                cpu, written = server.cpu_seconds(), broker.written()
                time.sleep(seconds)
                share, written = (server.cpu_seconds() - cpu) / seconds, broker.written() - written
                if generator.poll() is not None:
                    raise SystemExit("the load generator failed")
        cells = (f"{share:.1%} of a core, {written} bytes written", "", "", "under 2% of a core, no writes")
        self.report(f"{IDLE_POLLS:,} idle long polls", *cells, met=share < 0.02 and written == 0)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("rows", nargs="*", default=ROWS, help=f"measure only these: {', '.join(ROWS)}")
    parser.add_argument("--bin", type=Path, default=BIN, help="measure the programs in this directory")
    parser.add_argument("--runs", type=int, default=3, help="repeat each measurement this often (default: 3)")
    parser.add_argument("--seconds", type=float, default=10, help="apply load for this long (default: 10)")
    parser.add_argument("--warm-up", type=float, default=120, help="warm up ElasticMQ for this long (default: 120)")
    parser.add_argument("--invocation-ids", action="store_true", help="send amz-sdk-invocation-id, as SDKs do")
    options = parser.parse_args()
    if unknown := set(options.rows) - set(ROWS):
        parser.error(f"unknown row {min(unknown)}; expected one of {', '.join(ROWS)}")
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))

    with tempfile.TemporaryDirectory(prefix="penstock_bench_") as directory:
        benchmarks = Benchmarks(options, Path(directory))
        print("| Workload | Penstock | Baseline | Ratio (range) | Target | Result |\n|---|---|---|---|---|---|")
        for row in options.rows:
            getattr(benchmarks, row)()
    return int(benchmarks.missed)


if __name__ == "__main__":
    sys.exit(main())
