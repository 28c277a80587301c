"""Measure the latency of a cache hit and the memory of cached keys. See README.md."""

from __future__ import annotations

import argparse
import importlib
import statistics
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

from compare import Servers, quantile

import penstock

RESULT = b"x" * 100
CACHE: penstock.CachePolicy = {"ttl": 86_400}
BATCH = 5_000


def connect(servers: Servers) -> tuple[penstock.Client, penstock.Worker]:
    endpoint = servers.environment["PENSTOCK_ENDPOINT"]
    worker = penstock.Worker(queues=["reports"], endpoint=endpoint, tls=False)
    worker.handler("report")(lambda payload: RESULT)
    return penstock.Client(endpoint, tls=False), worker


def report(number: int, cache: penstock.CachePolicy | None = CACHE) -> penstock.NewTask:
    return penstock.NewTask("reports", "report", {"number": number}, cache=cache)


def require_hit(client: penstock.Client, task: penstock.NewTask) -> None:
    lookup = client.enqueue(task).cache
    if lookup is None or lookup.status != "hit":
        raise SystemExit(f"expected a cache hit, got {lookup}")


def microseconds(call: Callable[[], object]) -> float:
    start = time.perf_counter()
    call()
    return (time.perf_counter() - start) * 1e6


def latency(options: argparse.Namespace) -> None:
    with closing(Servers(options)) as servers:
        client, worker = connect(servers)
        redis = importlib.import_module("redis").Redis(unix_socket_path=str(servers.folder / "redis.sock"))
        with client, redis:
            task = report(0)
            with worker:
                redis.set("report", client.fetch(task).value)
            require_hit(client, task)
            calls: dict[str, Callable[[], object]] = {
                "cache hit with its result": lambda: client.fetch(task),
                "plain enqueue": lambda: client.enqueue("plain", task.type, task.payload),
                "Redis GET": lambda: redis.get("report"),
            }
            rounds = [
                {name: [microseconds(call) for _ in range(options.calls)] for name, call in calls.items()}
                for _ in range(options.rounds)
            ]
    for name in calls:
        p50, p99 = (statistics.median(quantile(each[name], place) for each in rounds) for place in (0.5, 0.99))
        print(f"{name}: p50 {p50:,.0f} us, p99 {p99:,.0f} us", flush=True)


def resident_mib(pid: int) -> float:
    status = Path(f"/proc/{pid}/status").read_text()
    return int(status.partition("RssAnon:")[2].split()[0]) / 1024


def memory_after_tasks(options: argparse.Namespace, cache: penstock.CachePolicy | None) -> float:
    with closing(Servers(options)) as servers:
        client, worker = connect(servers)
        with client, worker:
            for start in range(0, options.keys, BATCH):
                numbers = range(start, min(start + BATCH, options.keys))
                client.enqueue_many(report(number, cache) for number in numbers)[-1].wait(600)
            time.sleep(options.settle)
            resident = resident_mib(servers.processes[0].pid)
            if cache is not None:
                for number in range(0, options.keys, 997):
                    require_hit(client, report(number))
            return resident


def memory(options: argparse.Namespace) -> None:
    plain, cached = (memory_after_tasks(options, cache) for cache in (None, CACHE))
    print(f"{options.keys:,} tasks: {plain:.0f} MiB plain, {cached:.0f} MiB cached ({cached - plain:+.0f} MiB)")


def main() -> None:
    benchmarks = {"latency": latency, "memory": memory}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--bin", type=Path, required=True, help="find penstock-broker in this directory")
    parser.add_argument("--redis", default="redis-server", help="run this Redis executable")
    parser.add_argument("--data", type=Path, default=Path(), help="store data in this directory")
    parser.add_argument("--rounds", type=int, default=3, help="repeat the latency benchmark this many times")
    parser.add_argument("--calls", type=int, default=5_000, help="make this many calls of each kind per round")
    parser.add_argument("--keys", type=int, default=1_000_000, help="cache this many results")
    parser.add_argument("--settle", type=float, default=30, help="idle this many seconds before reading the memory use")
    parser.add_argument("benchmark", choices=benchmarks)
    options = parser.parse_args()
    options.bin, options.data = options.bin.resolve(), options.data.resolve()
    benchmarks[options.benchmark](options)


if __name__ == "__main__":
    main()
