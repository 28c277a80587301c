"""Compare Penstock with Celery on Redis. See README.md."""

from __future__ import annotations

import argparse
import json
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path
from typing import Any

HERE = Path(__file__).parent
POOLS = ["--pool solo", "--pool threads --concurrency 8", "--pool prefork --concurrency 1"]
# Name, tasks of Penstock, tasks of Celery, and the variants of Celery.
ROWS: dict[str, tuple[int, int, list[str]]] = {
    "in_flight": (50_000, 3_000, ["8", "64", "1000"]),
    "many": (100_000, 2_000, [""]),
    "handlers": (50_000, 2_000, POOLS),
    "start": (550, 550, POOLS),
}


class Servers:
    def __init__(self, options: argparse.Namespace) -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="bench-", dir=options.data))
        log = (self.folder / "broker.log").open("w")
        broker = [options.bin / "penstock-broker", "--data-dir", self.folder / "data"]
        broker += ["--grpc.address", "127.0.0.1:0", "--http.address", ""]
        # By a socket in the folder, which nobody else has.
        redis_socket = self.folder / "redis.sock"
        redis = [options.redis, "--port", "0", "--unixsocket", redis_socket, "--dir", self.folder, "--save", ""]
        redis += ["--appendonly", "yes", "--appendfsync", options.appendfsync]
        self.processes = [
            subprocess.Popen(broker, stdout=log, stderr=log),
            subprocess.Popen(redis, stdout=subprocess.DEVNULL),
        ]
        while not (found := re.search(r"ready grpc=(\d+)", (self.folder / "broker.log").read_text())):
            if self.processes[0].poll() is not None:
                sys.exit((self.folder / "broker.log").read_text())
            time.sleep(0.05)
        while not redis_socket.exists():
            if self.processes[1].poll() is not None:
                self.close()
                sys.exit("Redis exited during startup")
            time.sleep(0.05)
        self.environment = {
            **os.environ,
            "PENSTOCK_ENDPOINT": f"127.0.0.1:{found[1]}",
            "BENCH_REDIS": f"redis+socket://{redis_socket}",
            "BENCH_OUT": str(self.folder / "began"),
        }

    def run(self, side: str, row: str, count: int, *variant: str) -> Any:
        command = [sys.executable, str(HERE / f"{side}_side.py"), row, str(count), *[each for each in variant if each]]
        ran = subprocess.run(command, env=self.environment, cwd=HERE, stdout=subprocess.PIPE, check=True)
        return json.loads(ran.stdout)

    def close(self) -> None:
        for process in self.processes:
            process.terminate()
            process.wait()
        shutil.rmtree(self.folder)


def measure(row: str, options: argparse.Namespace) -> None:
    ours_count, theirs_count, variants = ROWS[row]

    def run(side: str, count: int, *variant: str) -> Any:
        # Fresh ones each time, so that no backlog of one round is in the next.
        with closing(Servers(options)) as servers:
            return servers.run(side, row, round(count * options.scale), *variant)

    # The first round finds Celery's best variant.
    tried = {variant: run("celery", theirs_count, variant) for variant in variants}
    best = max(tried, key=lambda variant: -quantile(tried[variant], 0.5) if row == "start" else tried[variant])
    theirs, ours = [tried[best]], [run("penstock", ours_count)]
    for _ in range(options.rounds - 1):
        theirs.append(run("celery", theirs_count, best))
        ours.append(run("penstock", ours_count))
    if row == "start":
        for name, place in (("p50", 0.5), ("p99", 0.99)):
            value = statistics.median(quantile(round_, place) for round_ in ours)
            peer = statistics.median(quantile(round_, place) for round_ in theirs)
            print(f"start {name}: Penstock {value:.2f} ms, Celery {peer:.2f} ms ({best})", flush=True)
        return
    value = statistics.median(ours)
    peer = statistics.median(theirs)
    print(
        f"{row}: Penstock {value:,.0f}/s, Celery {peer:,.0f}/s ({best or 'one producer'}): {value / peer:.1f} x",
        flush=True,
    )


def quantile(values: list[float], place: float) -> float:
    values = values[len(values) // 11 :]  # until all is warm
    return sorted(values)[int(len(values) * place)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, required=True, help="find penstock-broker in this directory")
    parser.add_argument("--redis", default="redis-server", help="run this Redis executable (default: %(default)s)")
    parser.add_argument(
        "--appendfsync",
        default="always",
        choices=["always", "everysec"],
        help="set the fsync policy of Redis (default: %(default)s)",
    )
    parser.add_argument("--data", type=Path, default=Path(), help="store data in this directory (default: .)")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=float, default=1, help="scale the task counts; use 0.1 for a quick run")
    parser.add_argument("rows", nargs="*", help=f"run these benchmarks: {', '.join(ROWS)} (default: all)")
    options = parser.parse_args()
    options.bin, options.data = options.bin.resolve(), options.data.resolve()
    for row in options.rows or ROWS:
        measure(row, options)


if __name__ == "__main__":
    main()
