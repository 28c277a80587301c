#!/usr/bin/env python3
"""Measures a cache hit beside a plain enqueue and a Redis GET, and the memory that cached keys add.

Needs redis-server, and the Python packages penstock and redis.
"""

import argparse
import base64
import socket
import statistics
import subprocess
import time
from collections.abc import Callable

import penstock
import redis
from bench_broker import Broker

RESULT = "x" * 100
BATCH = 1000


def encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def report(name: str, call: Callable[[], object]) -> None:
    micros = []
    for _ in range(5000):
        start = time.perf_counter()
        call()
        micros.append((time.perf_counter() - start) * 1e6)
    print(f"{name:<14} median {statistics.median(micros):.0f} µs, p99 {statistics.quantiles(micros, n=100)[98]:.0f} µs")


def complete(client: penstock.Client, count: int) -> None:
    while count > 0:
        leased = client.call("WorkerService.Lease", {"queues": ["q"], "maxTasks": BATCH, "wait": "60s"})["deliveries"]
        done = {"completed": {"result": encode(RESULT)}}
        outcomes = [{"taskId": task["taskId"], "fencingToken": task["fencingToken"], **done} for task in leased]
        client.call("WorkerService.Finish", {"queue": "q", "outcomes": outcomes})
        count -= len(leased)


def measure_redis() -> None:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        try:
            if not any("Ready to accept" in line for line in server.stdout or ()):
                raise SystemExit("redis-server did not start")
            with redis.Redis("127.0.0.1", port) as client:
                client.set("k", RESULT)
                report("Redis GET", lambda: client.get("k"))
        finally:
            server.terminate()


def measure_latency(programs: str) -> None:
    with Broker(programs) as broker, penstock.Client(broker.address) as client:
        task = penstock.NewTask("q", "t", b"input", cache={"ttl": 86_400})
        client.enqueue(task)
        complete(client, 1)
        report("cache hit", lambda: client.fetch(task))
        report("plain enqueue", lambda: client.enqueue("q", "t", b"input"))


def resident_mib(programs: str, tasks: int, options: dict[str, object]) -> float:
    with Broker(programs) as broker, penstock.Client(broker.address) as client:
        for first in range(0, tasks, BATCH):
            specs = [{"queue": "q", "type": "t", "payload": encode(str(first + i)), **options} for i in range(BATCH)]
            client.call("TaskService.EnqueueMany", {"tasks": specs})
            complete(client, BATCH)
        return broker.rss() / 2**20


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", default="build/dev/bin")
    parser.add_argument("--keys", type=int, default=1_000_000)
    arguments = parser.parse_args()
    measure_latency(arguments.bin)
    measure_redis()
    plain = resident_mib(arguments.bin, arguments.keys, {})
    cached = resident_mib(arguments.bin, arguments.keys, {"cache": {"ttl": "86400s"}})
    print(f"{arguments.keys:,} completed tasks: {plain:.0f} MiB uncached, {cached:.0f} MiB cached")


if __name__ == "__main__":
    main()
