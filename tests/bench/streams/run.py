#!/usr/bin/python3
"""Compares output streams with Redis Streams (appendfsync always), and measures how writes grow with a stream.

One Go process writes and reads all streams, and fails unless each item arrives once and in order. Both writers keep
one batch in flight. Readers of Redis and of server-sent events have one connection each, and 500 gRPC readers share
one. Latency is the time from the call of emit to the reader. Needs Go and redis-server.
"""

import argparse
import json
import os
import resource
import signal
import statistics
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[3] / "deploy/lib/cluster"))
sys.path.append(str(Path(__file__).resolve().parents[2] / "support"))
sys.path.append(str(Path(__file__).resolve().parents[1] / "processes"))

from harness.launcher import BrokerProcess
from queue_servers import Server, redis

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
SYSTEMS = ("penstock-grpc", "penstock-sse", "redis")
COLUMNS = ("items", "items/s", "server cores", "load cores", "p50 ms", "p99 ms", "max ms")
Figures = dict[str, float]


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--bin", type=Path, default=ROOT / "build/dev/bin", help="the directory of penstock-broker")
    parser.add_argument("--data-dir", default=ROOT / "build", help="a directory on the disk to measure")
    parser.add_argument("--streams", type=int, default=1000, help="concurrent streams")
    parser.add_argument("--rate", type=int, default=30, help="items per second and stream")
    parser.add_argument("--seconds", type=int, default=5, help="per round, after a warm-up of 1 s")
    parser.add_argument("--rounds", type=int, default=3, help="rounds per system, each with a new server")
    parser.add_argument("--length", type=int, default=500, help="N, for the streams of N and 10 N items; 0 skips them")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write every round's figures to FILE")
    return parser.parse_args()


def start_broker(programs: Path, stack: ExitStack, directory: Path) -> Server:
    addresses = ["--grpc.address", "127.0.0.1:0", "--http.address", "", "--web.address", "127.0.0.1:0"]
    broker = BrokerProcess("--data-dir", directory / "data", *addresses, log=directory / "log", programs=programs)
    stack.callback(broker.stop, signal.SIGKILL)
    return Server(broker.pid, broker.grpc_port)


def measure(options: argparse.Namespace, load: Path, system: str, **sizes: int) -> Figures:
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=options.data_dir))).resolve()
        server = redis("always", stack, directory) if system == "redis" else start_broker(options.bin, stack, directory)
        flags = {"system": system, "address": f"127.0.0.1:{server.port}", "pid": server.pid, **sizes}
        command = [str(load), *(f"-{name}={value}" for name, value in flags.items())]
        # A single thread leaves the other cores to the server. The user's connection variables must not apply.
        environment = {"GOMAXPROCS": os.environ.get("GOMAXPROCS", "1")}
        figures: Figures = json.loads(subprocess.check_output(command, env=environment, timeout=options.seconds + 120))
        return figures


def print_row(label: str, *cells: str | float) -> None:
    texts = (cell if isinstance(cell, str) else f"{cell:,.{2 if cell < 100 else 0}f}" for cell in cells)
    print(f"{label:22}" + "".join(f"{text:>15}" for text in texts), flush=True)


def compare_latency(options: argparse.Namespace, load: Path) -> None:
    rate = options.rate
    sizes = {"streams": options.streams, "rate": rate, "warmup": rate, "items": rate * options.seconds}
    rounds: dict[str, list[Figures]] = {system: [] for system in SYSTEMS}
    print(f"{options.streams:,} streams of {rate} items/s")
    print_row("", *COLUMNS)
    for number in range(1, options.rounds + 1):
        for system in SYSTEMS:
            rounds[system].append(measure(options, load, system, **sizes))
            print_row(f"{system} {number}", *(rounds[system][-1][column] for column in COLUMNS))

    if options.json:
        options.json.write_text(json.dumps({"systems": rounds}))

    def median(system: str, column: str) -> float:
        return statistics.median(figures[column] for figures in rounds[system])

    for system in SYSTEMS:
        print_row(f"{system} median", *(median(system, column) for column in COLUMNS))
    for system in SYSTEMS[:-1]:
        print(f"p99 of {system} / redis: {median(system, 'p99 ms') / median('redis', 'p99 ms'):.2f}")


def compare_lengths(options: argparse.Namespace, load: Path) -> None:
    columns = ("items", "bytes written", "bytes to disk")
    print("\nOne stream, with one commit per item (wchar and write_bytes of the broker's /proc/PID/io)")
    print_row("", *columns)
    short, long = (measure(options, load, SYSTEMS[0], items=options.length * factor) for factor in (1, 10))
    print_row("N", *(short[column] for column in columns))
    print_row("10 N", *(long[column] for column in columns))
    print_row("ratio", *(long[column] / short[column] if short[column] else "-" for column in columns))


def main() -> None:
    options = parse_options()
    _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    load = ROOT / "client/go/build/stream_load"
    subprocess.run(["go", "build", "-C", ROOT / "client/go", "-o", load, *sorted(HERE.glob("load/*.go"))], check=True)
    compare_latency(options, load)
    if options.length:
        compare_lengths(options, load)
    print("\nEvery item arrived once and in order.")


if __name__ == "__main__":
    main()
