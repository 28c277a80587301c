"""What compare.py measures of Celery. Prints one JSON object; what starts workers waits for the file that they write."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from celery import Celery
from celery.signals import worker_ready

app = Celery("celery_side", broker=os.environ["BENCH_REDIS"])
app.conf.update(task_ignore_result=True, worker_prefetch_multiplier=64, broker_pool_limit=1_000)
app.conf.broker_transport_options = {"max_connections": 2_000}
OUT = Path(os.environ.get("BENCH_OUT", "began"))
began: list[int] = []


@worker_ready.connect
def tell_ready(**_: Any) -> None:
    OUT.with_suffix(".ready").touch()


def note(value: int, expected: int) -> None:
    began.append(value)
    if len(began) == expected:
        part = OUT.with_suffix(".part")
        part.write_text(json.dumps(began))
        part.rename(OUT)


@app.task(name="nothing")
def nothing(to: str, expected: int) -> None:
    note(time.monotonic_ns(), expected)


@app.task(name="started")
def started(at: int, expected: int) -> None:
    note(time.monotonic_ns() - at, expected)


def in_flight(count: int, threads: int) -> float:
    warm = threading.Barrier(threads + 1, timeout=60)
    per_thread = max(count // threads, 1)

    def enqueue() -> None:
        with app.producer_pool.acquire(block=True) as producer:
            for _ in range(per_thread // 10 + 1):
                nothing.apply_async(("ada@example.org", 0), producer=producer)
            warm.wait()
            for _ in range(per_thread):
                nothing.apply_async(("ada@example.org", 0), producer=producer)

    nothing.delay("ada@example.org", 0)  # connects
    with ThreadPoolExecutor(threads) as pool:
        futures = [pool.submit(enqueue) for _ in range(threads)]
        warm.wait()
        before = time.perf_counter()
        for future in futures:
            future.result()
        return per_thread * threads / (time.perf_counter() - before)


def many(count: int, expected: int = 0) -> float:
    nothing.delay("ada@example.org", expected)  # connects
    before = time.perf_counter()
    with app.producer_pool.acquire(block=True) as producer:
        for _ in range(count):
            nothing.apply_async(("ada@example.org", expected), producer=producer)
    return count / (time.perf_counter() - before)


@contextmanager
def run_worker(pool: str) -> Iterator[subprocess.Popen[bytes]]:
    options = ["--without-gossip", "--without-mingle", "--without-heartbeat", "--loglevel", "ERROR"]
    worker = subprocess.Popen(
        [sys.executable, "-m", "celery", "-A", "celery_side", "worker", *pool.split(), *options],
        env={**os.environ, "C_FORCE_ROOT": "1"},
        cwd=Path(__file__).parent,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        process_group=0,
    )
    try:
        yield worker
    finally:
        with suppress(ProcessLookupError):
            os.killpg(worker.pid, signal.SIGKILL)  # with the child of prefork
        worker.wait()


def result_of(worker: subprocess.Popen[bytes]) -> Any:
    while not OUT.exists():
        if worker.poll() is not None:
            sys.exit("the Celery worker ended")
        time.sleep(0.05)
    return json.loads(OUT.read_text())


def handlers(count: int, pool: str) -> float:
    many(count, count)
    with run_worker(pool) as worker:
        times: list[int] = result_of(worker)
    skipped = count // 10
    return (count - skipped) / ((times[-1] - times[skipped]) / 1e9)


def start(count: int, pool: str) -> list[float]:
    with run_worker(pool) as worker:
        while not OUT.with_suffix(".ready").exists() and worker.poll() is None:
            time.sleep(0.05)
        started.delay(time.monotonic_ns(), count)  # connects
        first = time.monotonic()
        for number in range(count):
            time.sleep(max(first + number / 100 - time.monotonic(), 0))
            started.delay(time.monotonic_ns(), count)
        return [nanos / 1e6 for nanos in result_of(worker)]


if __name__ == "__main__":
    arguments = [int(argument) if argument.isdigit() else argument for argument in sys.argv[2:]]
    print(json.dumps(globals()[sys.argv[1]](*arguments)))
