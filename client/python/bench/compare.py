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
    "in_flight": (50_000, 2_000, ["1", "8", "64"]),
    "many": (100_000, 2_000, [""]),
    "handlers": (50_000, 2_000, POOLS),
    "start": (550, 550, POOLS),
}
APPENDFSYNC = {"celery": "always", "celery-everysec": "everysec"}
Figures = dict[str, float]


class Servers:
    def __init__(self, options: argparse.Namespace, appendfsync: str = "always") -> None:
        self.folder = Path(tempfile.mkdtemp(prefix="bench-", dir=options.data))
        log = (self.folder / "broker.log").open("w")
        broker = [options.bin / "penstock-broker", "--data-dir", self.folder / "data"]
        broker += ["--grpc.address", "127.0.0.1:0", "--http.address", ""]
        # By a socket in the folder, which nobody else has.
        redis_socket = self.folder / "redis.sock"
        redis = [options.redis, "--port", "0", "--unixsocket", redis_socket, "--dir", self.folder, "--save", ""]
        redis += ["--appendonly", "yes", "--appendfsync", appendfsync, "--auto-aof-rewrite-percentage", "0"]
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


def run_once(options: argparse.Namespace, row: str, system: str, variant: str = "") -> Figures:
    side, count = ("penstock", ROWS[row][0]) if system == "penstock" else ("celery", ROWS[row][1])
    # Fresh ones each time, so that no backlog of one round is in the next.
    with closing(Servers(options, APPENDFSYNC.get(system, "always"))) as servers:
        result = servers.run(side, row, round(count * options.scale), variant)
    if row == "start":
        return {"start_p50_ms": quantile(result, 0.5), "start_p99_ms": quantile(result, 0.99)}
    return {f"{row}_per_second": result}


def best_variant(options: argparse.Namespace, row: str, system: str) -> tuple[str, Figures]:
    tried = [(variant, run_once(options, row, system, variant)) for variant in ROWS[row][2]]
    if row == "start":
        return min(tried, key=lambda each: each[1]["start_p50_ms"])
    return max(tried, key=lambda each: each[1][f"{row}_per_second"])


def measure(row: str, options: argparse.Namespace, results: dict[str, list[Figures]]) -> dict[str, str]:
    """Add the row's figures to each round of `results`, and return Celery's best variants."""
    best: dict[str, str] = {}
    order = list(results)
    for number in range(options.rounds):
        for system in order:
            if number == 0 and system != "penstock":
                best[system], figures = best_variant(options, row, system)
            else:
                figures = run_once(options, row, system, best.get(system, ""))
            results[system][number] |= figures
        order.reverse()
    for key in figures:
        for system, rounds in results.items():
            variant = f" ({best[system]})" if best.get(system) else ""
            print(f"{key}: {system} {statistics.median(each[key] for each in rounds):,.2f}{variant}", flush=True)
    return best


def quantile(values: list[float], place: float) -> float:
    values = values[len(values) // 11 :]  # until all is warm
    return sorted(values)[int(len(values) * place)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, required=True, help="find penstock-broker in this directory")
    parser.add_argument("--redis", default="redis-server", help="run this Redis executable (default: %(default)s)")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write every round's figures to FILE")
    parser.add_argument("--data", type=Path, default=Path(), help="store data in this directory (default: .)")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", type=float, default=1, help="scale the task counts; use 0.1 for a quick run")
    parser.add_argument("rows", nargs="*", help=f"run these benchmarks: {', '.join(ROWS)} (default: all)")
    options = parser.parse_args()
    options.bin, options.data = options.bin.resolve(), options.data.resolve()
    results: dict[str, list[Figures]] = {
        system: [{} for _ in range(options.rounds)] for system in ("penstock", *APPENDFSYNC)
    }
    variants = {row: measure(row, options, results) for row in options.rows or ROWS}
    if options.json:
        options.json.write_text(json.dumps({"systems": results, "variants": variants}))


if __name__ == "__main__":
    main()
