"""What compare.py measures of Penstock. Prints one JSON object."""

from __future__ import annotations

import json
import subprocess
import sys
import threading
import time
from collections import deque
from concurrent.futures import Future
from typing import Any

import penstock

bench = penstock.Handlers("bench")
began: list[int] = []
all_began = threading.Event()
expected = 0


@bench.task("nothing")
def nothing(to: str) -> None:
    began.append(time.monotonic_ns())
    if len(began) == expected:
        all_began.set()


@bench.task("started")
def started(at: int) -> None:
    began.append(time.monotonic_ns() - at)
    if len(began) == expected:
        all_began.set()


def in_flight(count: int) -> float:
    under_way: deque[Future[Any]] = deque()
    for future in [nothing.submit("ada@example.org") for _ in range(min(count, 1_000))]:  # warms up
        future.result()
    before = time.perf_counter()
    for _ in range(count):
        if len(under_way) == 1_000:
            under_way.popleft().result()
        under_way.append(nothing.submit("ada@example.org"))
    for future in under_way:
        future.result()
    return count / (time.perf_counter() - before)


def many(count: int) -> float:
    client = penstock.default_client()
    nothing.enqueue("ada@example.org")  # connects
    before = time.perf_counter()
    for _ in range(0, count, 1_000):
        client.enqueue_many(penstock.NewTask("bench", "nothing", {"to": "ada@example.org"}) for _ in range(1_000))
    return count / (time.perf_counter() - before)


def handlers(count: int) -> float:
    global expected
    expected = count
    many(count)
    with penstock.Worker(bench):
        all_began.wait()
    skipped = count // 10  # until all is warm
    return (count - skipped) / ((began[count - 1] - began[skipped]) / 1e9)


def pace(count: int) -> None:
    started.enqueue(time.monotonic_ns())  # connects
    first = time.monotonic()
    for number in range(count):
        time.sleep(max(first + number / 100 - time.monotonic(), 0))
        started.enqueue(time.monotonic_ns())


def start(count: int) -> list[float]:
    global expected
    expected = count
    with penstock.Worker(bench):
        # From another process, as on the other side.
        subprocess.run([sys.executable, __file__, "pace", str(count)], stdout=subprocess.DEVNULL, check=True)
        all_began.wait()
    return [nanos / 1e6 for nanos in began]


if __name__ == "__main__":
    print(json.dumps(globals()[sys.argv[1]](int(sys.argv[2]))))
